/** The circuit breaker view: maps the breakers that are not CLOSED onto the cells of the clusters they cover. */
import { clustersOf, type MeshSize } from "./layout.ts";
import { type DashboardSession, poll } from "./session.ts";

/** A circuit breaker as `circuits` lists it. */
export interface Circuit {
  readonly target: string;
  readonly state: keyof typeof CODES;
}

/** The cell byte of each state. */
const CODES = { CLOSED: 0, HALF_OPEN: 1, OPEN: 2 } as const;
const REFRESH_MS = 1_000;

/** Polls the breakers, at once and then periodically. Returns a function that stops it. */
export function watchBreakers(
  session: DashboardSession,
  size: MeshSize,
  onCells: (cells: Uint8Array) => void,
): () => void {
  const cells = new Uint8Array(size.sectors * size.clustersPerSector * size.agentsPerCluster);
  return poll(REFRESH_MS, async () => {
    const found = await session.look<{ circuits: Circuit[] }>("circuits").catch(() => undefined);
    if (found !== undefined) onCells(layCircuits(found.circuits, size, cells));
  });
}

/** Writes, for each agent, the state of the strictest breaker that covers it. */
export function layCircuits(
  circuits: readonly Circuit[],
  size: MeshSize,
  into: Uint8Array,
): Uint8Array {
  into.fill(0);
  for (const { target, state } of circuits) {
    const covered = clustersOf(size, target);
    if (covered === undefined) continue;
    const from = covered.first * size.agentsPerCluster;
    const to = from + covered.count * size.agentsPerCluster;
    for (let agent = from; agent < to; agent++) into[agent] = Math.max(into[agent], CODES[state]);
  }
  return into;
}
