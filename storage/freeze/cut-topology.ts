import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { TopologyOptions } from "../../base/coordination/topology/topology.ts";

/** The topology from the options, or else from the cut that the mesh starts from. */
export function topologyFrom({ topology, from }: MeshOptions): TopologyOptions {
  return topology ?? from?.topology ?? {};
}
