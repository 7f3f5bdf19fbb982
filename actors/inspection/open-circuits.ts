import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import type { Circuits } from "../../base/api/services/circuit-api.ts";

/** Adds to a status the counts of circuit breakers that are not CLOSED, if there are any. */
export function withOpenCircuits(status: MeshStatus, circuits: Circuits): MeshStatus {
  const open = circuits.list();
  if (open.length === 0) return status;
  const openCircuits = { cluster: 0, sector: 0, global: 0 };
  for (const { level } of open) openCircuits[level]++;
  // There is only one mesh-wide breaker, but every node reports it.
  openCircuits.global = Math.min(1, openCircuits.global);
  return { ...status, openCircuits };
}
