import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { clusterFails, isWidespread } from "../../base/coordination/safeguards/failing-parts.ts";
import { isAtOrBelow } from "../../base/coordination/topology/address.ts";

/**
 * The share (0 to 1) of agents still in service in a sector, a cluster or an agent's cluster. Isolating the rest takes
 * nothing out of service. Returns 1 for any other target. Reads shared memory only.
 */
export function servingPart(mesh: Mesh, place: string): number {
  const sectors = mesh.sectors();
  const sector = sectors.find(({ sectorId }) =>
    isAtOrBelow(mesh.topology, place, sectorId),
  )?.sectorId;
  if (sector === undefined) return 1;
  // A cluster that has never reported is still starting.
  const all = mesh.clusters(sector).filter(({ lastUpdatedMs }) => lastUpdatedMs > 0);
  const named = all.filter(
    ({ clusterId }) => place === sector || isAtOrBelow(mesh.topology, place, clusterId),
  );
  const total = named.reduce((sum, { agentCount }) => sum + agentCount, 0);
  if (total === 0) return 1;
  const opened = openedByMesh(mesh);
  // Use the newest report as the current time, so that a paused mesh does not look silent.
  const nowMs = Math.max(...sectors.map(({ lastUpdatedMs }) => lastUpdatedMs));
  // A frozen part is silent, but that does not mean that its sector is failing.
  const isFrozen = mesh
    .status()
    .frozen?.some(({ scope }) => isAtOrBelow(mesh.topology, scope, sector));
  const failing = isFrozen ? [] : all.filter((cluster) => clusterFails(cluster, nowMs));
  const isIsolated = place === sector && isWidespread(failing.length, all.length);
  if (opened.has(sector) || isIsolated) return 0;
  const serving = named.filter((each) => !opened.has(each.clusterId) && !failing.includes(each));
  return serving.reduce((sum, { activeCount }) => sum + activeCount, 0) / total;
}

/** Breakers that opened automatically. Excludes the global breaker, which manually opened sectors can also trip. */
function openedByMesh(mesh: Mesh): ReadonlySet<string> {
  const opened = mesh.circuits
    .list()
    .filter(({ level, state, byHand }) => level !== "global" && state === "OPEN" && !byHand);
  return new Set(opened.map(({ target }) => target));
}
