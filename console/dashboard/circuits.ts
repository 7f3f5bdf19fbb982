/** Circuit breaker states as cell bytes: 0 closed, 1 half-open, 2 open. */
import { clustersOf, type MeshSize } from "./layout.ts";

/** A circuit breaker as `circuits` lists it. */
export interface Circuit {
  readonly target: string;
  readonly state: keyof typeof CODES;
}

const CODES = { CLOSED: 0, HALF_OPEN: 1, OPEN: 2 } as const;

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
