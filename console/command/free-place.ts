import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { clusterOf, kindOf, type Topology } from "../../base/coordination/topology/topology.ts";
import { hasAgentAt, isLiveCluster, isLiveRow } from "../../base/coordination/topology/tree.ts";

/** Whether a numeric address is that of a place for a member, and no member is there. */
export function isFreePlace(topology: Topology, address: string): boolean {
  const { tree } = topology;
  const row = tree?.members === undefined ? -1 : indexOfAddress(topology, address);
  if (tree === undefined || row < 0) return false;
  if (kindOf(topology, row) !== "lead") return isLiveRow(tree, row) && !hasAgentAt(tree, row);
  const cluster = clusterOf(topology, row);
  return isLiveCluster(tree, cluster) && tree.clusterNames[cluster] === "";
}
