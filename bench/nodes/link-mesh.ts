import type { FrameTransport } from "../../base/api/mesh/node-api.ts";
import type { TopologyOptions } from "../../base/coordination/topology/topology.ts";
import type { TrustLevel } from "../../base/trust/lanes/trust-plan.ts";
import type { Mesh } from "../../index.ts";
import { startMesh } from "../harness/mesh.ts";

/** One of two nodes. */
export interface LinkNode {
  readonly url: string;
  readonly name: string;
  /** Default: the mesh's default. */
  readonly trust?: TrustLevel;
  readonly frames?: FrameTransport;
  /** The same on both nodes. */
  readonly topology: TopologyOptions;
}

/** Two sectors of one agent, one for each node. */
export const TWO_AGENTS: TopologyOptions = {
  sectors: 2,
  clustersPerSector: 1,
  agentsPerCluster: 1,
};

/** One of the two nodes of a bench. */
export function linkMesh(
  agent: "agents/agent-tell" | "agents/agent-count",
  { url: join, name, trust = "nodes", frames = "core", topology }: LinkNode,
): Promise<Mesh> {
  const nodes = {
    join,
    name,
    frames,
    expected: 2,
    secret: "what the nodes of the bench all share",
  };
  // The turn that sends all messages is long on purpose.
  return startMesh(agent, { workers: 1, topology, trust, nodes, watchdogMs: 120_000 });
}
