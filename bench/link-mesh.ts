import type { FrameTransport } from "../api/mesh/node-api.ts";
import type { TopologyOptions } from "../coordination/topology.ts";
import type { Mesh } from "../index.ts";
import type { TrustLevel } from "../trust/lanes/trust-plan.ts";
import { startMesh } from "./mesh.ts";

/** A node of two. */
export interface LinkNode {
  readonly url: string;
  readonly name: string;
  /** Default: that of a mesh. */
  readonly trust?: TrustLevel;
  readonly frames?: FrameTransport;
  /** The same at both. */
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
  agent: "agent-tell" | "agent-count",
  { url: join, name, trust = "all", frames = "core", topology }: LinkNode,
): Promise<Mesh> {
  const nodes = {
    join,
    name,
    frames,
    expected: 2,
    secret: "what the nodes of the bench all share",
  };
  // A turn that tells all is long, and on purpose.
  return startMesh(agent, { workers: 1, topology, trust, nodes, watchdogMs: 120_000 });
}
