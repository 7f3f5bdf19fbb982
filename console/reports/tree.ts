/** The tree of the mesh as summaries: what each sector, cluster and agent is doing. */
import { UnknownActorError } from "../../api/actor/errors.ts";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import { formatNumber } from "../terminal/format.ts";
import { type Branch, outline } from "../terminal/outline.ts";
import {
  type AgentRow,
  className,
  probeNote,
  shownLatency,
  shownProcessing,
  stateOf,
} from "../terminal/row.ts";
import { type Style, styleState } from "../terminal/style.ts";

/** A node of the tree, with the health of its subtree. */
export interface TreeNode {
  readonly address: string;
  /** Agents below, or 1 for an agent. */
  readonly agents: number;
  readonly active: number;
  readonly meanImpedance: number;
  /** Only for an agent. */
  readonly agent?: AgentRow;
  readonly below: readonly TreeNode[];
}

/** The tree below an address (the whole mesh when undefined), `depth` levels deep. */
export function treeOf(mesh: Mesh, address: string | undefined, depth: number): TreeNode {
  if (address === undefined) {
    const { agents, meanImpedance } = mesh.status();
    const counts = { agents: agents.total, active: agents.active };
    return { address: "orchestrator", ...counts, meanImpedance, below: sectorNodes(mesh, depth) };
  }
  const [sector, cluster] = address.split("/") as [string, string | undefined];
  // Throws the mesh's own error for a sector that does not exist.
  const clusters = clusterNodes(mesh, sector, cluster === undefined ? depth : 1);
  if (cluster === undefined) {
    // It may have no summary yet.
    const found = sectorNodes(mesh, 1).find((node) => node.address === sector);
    return { address, agents: 0, active: 0, meanImpedance: 0, ...found, below: clusters };
  }
  const found = clusters.find((node) => node.address === address);
  const last = clusters.at(-1)?.address ?? sector;
  if (found === undefined) throw new UnknownActorError(address, `${sector}/cluster-1 to ${last}`);
  return { ...found, below: agentNodes(mesh, address) };
}

/** The agents of a kind (`lamp:*`) that are in memory, or the one with a name, below that selection. */
export async function namedTreeOf(mesh: Mesh, address: string): Promise<TreeNode> {
  const rows = await mesh.listAgents({ within: address, limit: mesh.topology.agents });
  const below = rows.map(agentNode);
  const sum = (of: (node: TreeNode) => number): number =>
    below.reduce((total, node) => total + of(node), 0);
  const meanImpedance = sum((node) => node.meanImpedance) / Math.max(1, below.length);
  return {
    address,
    agents: below.length,
    active: sum(({ active }) => active),
    meanImpedance,
    below,
  };
}

/** The tree as an outline. */
export function renderTree(tree: TreeNode, style: Style): string {
  return outline(branchOf(tree, "", style));
}

function sectorNodes(mesh: Mesh, depth: number): TreeNode[] {
  return mesh.sectors().map((sector) => ({
    address: sector.sectorId,
    agents: sector.totalAgents,
    active: sector.activeAgents,
    meanImpedance: sector.meanImpedance,
    below: depth > 1 ? clusterNodes(mesh, sector.sectorId, depth - 1) : [],
  }));
}

function clusterNodes(mesh: Mesh, sector: string, depth: number): TreeNode[] {
  return mesh.clusters(sector).map((cluster) => ({
    address: cluster.clusterId,
    agents: cluster.agentCount,
    active: cluster.activeCount,
    meanImpedance: cluster.meanImpedance,
    below: depth > 1 ? agentNodes(mesh, cluster.clusterId) : [],
  }));
}

function agentNodes(mesh: Mesh, cluster: string): TreeNode[] {
  return mesh.agents({ within: cluster, limit: mesh.topology.agentsPerCluster }).map(agentNode);
}

function agentNode(agent: AgentRow): TreeNode {
  return {
    address: agent.agentId,
    agents: 1,
    active: ["active", "degraded"].includes(agent.operationalState) ? 1 : 0,
    meanImpedance: agent.impedanceScore,
    agent,
    below: [],
  };
}

function branchOf(node: TreeNode, parent: string, style: Style): Branch {
  // Below its parent a node needs only the last part of its address.
  const inside = parent !== "" && node.address.startsWith(`${parent}/`);
  const name = inside ? node.address.slice(parent.length + 1) : node.address;
  return {
    text: `${style.bold(name)}  ${node.agent === undefined ? health(node, style) : work(node.agent, style)}`,
    below: node.below.map((child) => branchOf(child, node.address, style)),
  };
}

function health(node: TreeNode, style: Style): string {
  const counts = `${formatNumber(node.active)}/${formatNumber(node.agents)} active`;
  const styled = node.active === node.agents ? counts : style.yellow(counts);
  return `${styled}, impedance ${formatNumber(node.meanImpedance)}`;
}

function work(agent: AgentRow, style: Style): string {
  const state = styleState(stateOf(agent), style) + probeNote(agent);
  return [
    agent.isUnclassified ? state : `${state} ${className(agent.agentClass)}`,
    `impedance ${formatNumber(agent.impedanceScore)}`,
    `latency ${shownLatency(agent)}`,
    `processing ${shownProcessing(agent)}`,
    `queue ${formatNumber(agent.currentQueueDepth)}`,
  ].join(", ");
}
