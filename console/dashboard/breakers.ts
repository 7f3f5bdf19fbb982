/** The circuit breaker view: maps the breakers that are not CLOSED onto the cells of the clusters they cover. */
import { type Circuit, layCircuits } from "./circuits.ts";
import type { MeshSize } from "./layout.ts";
import { type DashboardSession, poll } from "./session.ts";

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
