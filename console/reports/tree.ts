/** The tree of the mesh as summaries: what each sector, cluster and agent is doing. */

import { UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { ChildSummary } from "../../base/api/mesh/supervision.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { withoutTreeName } from "../../base/coordination/topology/address.ts";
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
import { freezeFinder, frozenAgentsOf } from "./barriers.ts";
import { type MemberPlaces, placesInWords, placesOf } from "./member-places.ts";
import { restartsInWords } from "./restart-counts.ts";
import { renderSilence, type Silence, silenceAmong } from "./silent-nodes.ts";

/** A node of the tree, with the health of its subtree. Only the root says which nodes were silent. */
export interface TreeNode extends Silence {
  readonly address: string;
  /** Agents below, or 1 for an agent. */
  readonly agents: number;
  /** Includes those that are frozen. */
  readonly active: number;
  /** How many of the active agents are frozen, or 1 for a frozen child; absent if none is. */
  readonly frozen?: number;
  readonly meanImpedance: number;
  /** Only for a group, cluster or role: how full its parts with `max` are; absent if it has none. */
  readonly places?: readonly MemberPlaces[];
  /** Restarts of the agents and children at or below it; absent if there are none. */
  readonly restarts?: number;
  /** Only for an agent or a child: its descendants' part of `restarts`; absent if there are none. */
  readonly childRestarts?: number;
  /** Only for an agent. */
  readonly agent?: AgentRow;
  /** Only for a spawned child. */
  readonly child?: ChildSummary;
  /** Spawned children that `below` leaves out. */
  readonly moreChildren?: number;
  readonly below: readonly TreeNode[];
}

/** The tree below an address (the whole mesh when undefined), `depth` levels deep. */
export async function treeOf(
  mesh: Mesh,
  address: string | undefined,
  depth: number,
): Promise<TreeNode> {
  const tree = topologyOf(mesh, address, depth);
  const whole = withFrozen(mesh, await withChildren(mesh, tree, depth));
  const restarts = await restartsBelow(mesh, address);
  return { ...withRestarts(whole, restarts), ...silenceAmong(restarts) };
}

/** Adds the number of frozen agents to each node. */
function withFrozen(mesh: Mesh, root: TreeNode): TreeNode {
  const sums = sumsOf(mesh, frozenAgentsOf(mesh).frozen, () => 1);
  const freezes = freezeFinder(mesh);
  const counted = (node: TreeNode): TreeNode => {
    const below = node.below.map(counted);
    const isOne = node.agent !== undefined || node.child !== undefined;
    const isFrozen = isOne && freezes(node.agent ?? { agentId: node.address }).length > 0;
    // A role or a kind has no sum, but lists all its agents.
    const ofGroup =
      sums.get(node.address) ?? below.reduce((sum, { frozen = 0 }) => sum + frozen, 0);
    const frozen = isOne ? Number(isFrozen) : ofGroup;
    // A summary is as old as its last heartbeat.
    const shown = Math.min(frozen, node.active);
    return { ...node, ...(shown > 0 && { frozen: shown }), below };
  };
  return counted(root);
}

/** Adds the spawned children that are at most `depth` levels below a node. Each parent's worker is asked. */
async function withChildren(mesh: Mesh, node: TreeNode, depth: number): Promise<TreeNode> {
  if (depth === 0 || node.child?.hasChildren === false) return node;
  const isParent = node.agent !== undefined || node.child !== undefined;
  const children = isParent ? (await mesh.inspect(node.address)).children : undefined;
  const nodes = children?.listed.map(childNode) ?? node.below;
  const below = await Promise.all(nodes.map((each) => withChildren(mesh, each, depth - 1)));
  const moreChildren = children === undefined ? 0 : children.count - below.length;
  return { ...node, below, ...(moreChildren > 0 && { moreChildren }) };
}

/** The counts of restarts, by address. */
interface Restarts extends Silence {
  /** Those at or below an agent, a cluster or a sector. */
  readonly sums: ReadonlyMap<string, number>;
  /** Those of an agent's descendants. */
  readonly ofChildren: ReadonlyMap<string, number | undefined>;
}

async function restartsBelow(mesh: Mesh, within: string | undefined): Promise<Restarts> {
  const filter = { ...defined({ within }), restarts: true, limit: mesh.topology.agents };
  const rows = await mesh.listAgents(filter);
  const sums = sumsOf(mesh, rows, ({ restarts = 0 }) => restarts);
  const ofChildren = new Map(rows.map((row) => [row.agentId, row.childRestarts]));
  return { sums, ofChildren, ...silenceAmong(rows) };
}

/** By the address of an agent, a cluster, a group or a sector: the sum over the rows at or below it. */
function sumsOf<Row extends Pick<AgentRow, "agentId" | "clusterId" | "sectorId">>(
  mesh: Mesh,
  rows: readonly Row[],
  countOf: (row: Row) => number,
): ReadonlyMap<string, number> {
  const sums = new Map<string, number>();
  const { tree } = mesh.topology;
  for (const row of rows) {
    const { agentId, clusterId, sectorId } = row;
    const group = tree?.layout[tree.groupOf[tree.clusterNamed.get(clusterId) ?? -1]]?.name;
    for (const address of new Set([
      agentId,
      clusterId,
      group ?? clusterId,
      sectorId,
      "orchestrator",
    ]))
      sums.set(address, (sums.get(address) ?? 0) + countOf(row));
  }
  return sums;
}

function withRestarts(node: TreeNode, counts: Restarts): TreeNode {
  const restarts = node.child?.restarts ?? counts.sums.get(node.address) ?? 0;
  const childRestarts = node.child?.childRestarts ?? counts.ofChildren.get(node.address);
  const below = node.below.map((each) => withRestarts(each, counts));
  return { ...node, ...(restarts > 0 && { restarts }), ...defined({ childRestarts }), below };
}

function topologyOf(mesh: Mesh, address: string | undefined, depth: number): TreeNode {
  if (address === undefined) {
    const { agents, meanImpedance } = mesh.status();
    const counts = { agents: agents.total, active: agents.active };
    const below = groupNodes(mesh, depth - 1) ?? sectorNodes(mesh, depth);
    return { address: "orchestrator", ...counts, meanImpedance, below };
  }
  const [group] = groupNodes(mesh, depth, address) ?? [];
  if (group !== undefined) return group;
  const [sector, cluster] = withoutTreeName(mesh.topology, address).split("/") as [
    string,
    string | undefined,
  ];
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

/** The agents of a role, those of a kind (`lamp:*`) that are in memory, or the one with a name, below that selection. */
export async function namedTreeOf(mesh: Mesh, address: string): Promise<TreeNode> {
  const rows = await mesh.listAgents({ within: address, limit: mesh.topology.agents });
  const root = withFrozen(mesh, withPlaces(mesh, totalOf(address, rows.map(agentNode))));
  return { ...root, ...silenceAmong(rows) };
}

/** The tree as an outline. */
export function renderTree(tree: TreeNode, style: Style): string {
  return renderSilence(outline(branchOf(tree, "", style)), tree, style);
}

/** The groups of a tree, or the `only` one with that name; undefined without a tree. A group of one cluster is that cluster. */
function groupNodes(mesh: Mesh, depth: number, only?: string): TreeNode[] | undefined {
  const { tree } = mesh.topology;
  if (tree === undefined) return undefined;
  const all = mesh.sectors().flatMap(({ sectorId }) => clusterNodes(mesh, sectorId, 1));
  const byName = new Map(all.map((node) => [node.address, node]));
  const expanded = (node: TreeNode, levels: number): TreeNode =>
    levels > 0 ? { ...node, below: agentNodes(mesh, node.address) } : node;
  return tree.layout.flatMap(({ name }, group) => {
    if (only !== undefined && name !== only) return [];
    const clusters = tree.clustersOf[group].flatMap(
      (each) => byName.get(tree.clusterNames[each]) ?? [],
    );
    if (clusters[0]?.address === name) return expanded(clusters[0], depth);
    const below = depth > 0 ? clusters.map((node) => expanded(node, depth - 1)) : [];
    return withPlaces(mesh, { ...totalOf(name, clusters), below });
  });
}

function withPlaces({ topology }: Mesh, node: TreeNode): TreeNode {
  const places = placesOf(topology, node.address);
  return places.length === 0 ? node : { ...node, places };
}

/** The node above these. */
function totalOf(address: string, below: readonly TreeNode[]): TreeNode {
  const sum = (of: (node: TreeNode) => number): number =>
    below.reduce((total, node) => total + of(node), 0);
  return {
    address,
    agents: sum(({ agents }) => agents),
    active: sum(({ active }) => active),
    meanImpedance: sum((node) => node.meanImpedance) / Math.max(1, below.length),
    below,
  };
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
  return mesh.clusters(sector).map((cluster) =>
    withPlaces(mesh, {
      address: cluster.clusterId,
      agents: cluster.agentCount,
      active: cluster.activeCount,
      meanImpedance: cluster.meanImpedance,
      below: depth > 1 ? agentNodes(mesh, cluster.clusterId) : [],
    }),
  );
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

function childNode(child: ChildSummary): TreeNode {
  const active = child.state === "active" ? 1 : 0;
  return { address: child.address, agents: 1, active, meanImpedance: 0, child, below: [] };
}

function branchOf(node: TreeNode, parent: string, style: Style): Branch {
  // Below its parent a node needs only the last part of its address.
  const inside = parent !== "" && node.address.startsWith(`${parent}/`);
  const name = inside ? node.address.slice(parent.length + 1) : node.address;
  const restarts = node.restarts === undefined ? "" : `, ${style.yellow(restartsInWords(node))}`;
  const places = node.places === undefined ? "" : `; ${node.places.map(placesInWords).join(", ")}`;
  const below = node.below.map((child) => branchOf(child, node.address, style));
  if (node.moreChildren !== undefined)
    below.push({ text: style.dim(`and ${formatNumber(node.moreChildren)} more`), below: [] });
  return { text: `${style.bold(name)}  ${summary(node, style)}${restarts}${places}`, below };
}

function summary(node: TreeNode, style: Style): string {
  const frozen = node.frozen === undefined ? undefined : style.yellow("frozen");
  if (node.child !== undefined) return frozen ?? styleState(node.child.state, style);
  return node.agent === undefined ? health(node, style) : work(node.agent, frozen, style);
}

function health(node: TreeNode, style: Style): string {
  const running = node.active - (node.frozen ?? 0);
  const frozen = node.frozen === undefined ? "" : `, ${formatNumber(node.frozen)} frozen`;
  const counts = `${formatNumber(running)}/${formatNumber(node.agents)} active${frozen}`;
  const styled = running === node.agents ? counts : style.yellow(counts);
  return `${styled}, impedance ${formatNumber(node.meanImpedance)}`;
}

function work(agent: AgentRow, frozen: string | undefined, style: Style): string {
  const state = (frozen ?? styleState(stateOf(agent), style)) + probeNote(agent);
  return [
    agent.isUnclassified ? state : `${state} ${className(agent.agentClass)}`,
    `impedance ${formatNumber(agent.impedanceScore)}`,
    `latency ${shownLatency(agent)}`,
    `processing ${shownProcessing(agent)}`,
    `queue ${formatNumber(agent.currentQueueDepth)}`,
  ].join(", ");
}
