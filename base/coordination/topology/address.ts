/**
 * Human-readable addresses: `sector-7/cluster-4/agent-12`, `sector-7/cluster-4` (the lead), `sector-7` (the
 * coordinator), `orchestrator`, `spawned-3`. Addresses count from 1; indices count from 0.
 *
 * In a mesh with a tree, the address of an agent or a cluster is its name: `line-7/pump-2`, `line-7`. Its numeric address
 * is accepted too, and so is the last part of a member's name: `sensor-SN7`.
 */
import type { IndexRange } from "./placement.ts";
import { agentIndex, coordinatorOf, kindOf, leadOf, type Topology } from "./topology.ts";
import {
  agentNameAt,
  hasAgentAt,
  identityOf,
  type PlacedTree,
  roleAt,
  rowOfAgentName,
  rowsOfPart,
} from "./tree.ts";

const ADDRESS = /^sector-(\d+)(?:\/cluster-(\d+)(?:\/agent-(\d+))?)?$/;
/** What follows the slash is the name that a child was given, for people to read. */
const SPAWNED = /^spawned-(\d+)(?:\/[^/:]+)?$/;

/** Address of an index; RangeError outside the index space. */
export function addressOf(topology: Topology, index: number): string {
  if (topology.tree !== undefined && kindOf(topology, index) === "lead")
    return clusterAddress(topology, index - topology.leadBase);
  return agentNameAt(topology.tree, index) ?? numericAddressOf(topology, index);
}

/** The address of an index without the names of a tree; RangeError outside the index space. */
export function numericAddressOf(topology: Topology, index: number): string {
  switch (kindOf(topology, index)) {
    case "agent": {
      const cluster = Math.floor(index / topology.agentsPerCluster);
      return `${numericCluster(topology, cluster)}/agent-${1 + (index % topology.agentsPerCluster)}`;
    }
    case "lead":
      return numericCluster(topology, index - topology.leadBase);
    case "coordinator":
      return sectorAddress(index - topology.coordinatorBase);
    case "orchestrator":
      return "orchestrator";
    case "spawned":
      return `spawned-${1 + index - topology.spawnBase}`;
  }
}

/** Address of a sector, given its index from 0. */
export function sectorAddress(sector: number): string {
  return `sector-${1 + sector}`;
}

/** Address of a cluster, given its mesh-wide index from 0. */
export function clusterAddress(topology: Topology, cluster: number): string {
  const { tree, leadBase } = topology;
  const name = tree?.clusterNames[cluster] || tree?.members?.nameAt(leadBase + cluster);
  return name ?? numericCluster(topology, cluster);
}

function numericCluster(topology: Topology, cluster: number): string {
  const sector = Math.floor(cluster / topology.clustersPerSector);
  return `${sectorAddress(sector)}/cluster-${1 + (cluster % topology.clustersPerSector)}`;
}

/** Index of an address, or −1 if the mesh has no such address. */
export function indexOfAddress(topology: Topology, address: string): number {
  const { tree } = topology;
  const known = tree === undefined ? -1 : knownRowOf(tree, address);
  return known >= 0 ? known : parseAddress(topology, address);
}

/** The lookups that a tell by name usually needs. */
function knownRowOf({ members, foundRows }: PlacedTree, name: string): number {
  const member = members === undefined ? -1 : members.rowOfName(name);
  return member >= 0 ? member : (foundRows.get(name) ?? -1);
}

function parseAddress(topology: Topology, address: string): number {
  if (address === "orchestrator") return topology.orchestrator;
  const place = ADDRESS.exec(address);
  if (!place) return indexOfName(topology, address) ?? indexOfSpawned(topology, address);
  const sector = Number(place[1]) - 1;
  if (!within(sector, topology.sectors)) return -1;
  if (place[2] === undefined) return coordinatorOf(topology, sector);
  const cluster = Number(place[2]) - 1;
  if (!within(cluster, topology.clustersPerSector)) return -1;
  if (place[3] === undefined)
    return leadOf(topology, sector * topology.clustersPerSector + cluster);
  const agent = Number(place[3]) - 1;
  return within(agent, topology.agentsPerCluster)
    ? agentIndex(topology, sector, cluster, agent)
    : -1;
}

function indexOfName(topology: Topology, name: string): number | undefined {
  const { tree } = topology;
  if (tree === undefined || typeof name !== "string") return undefined;
  const known = knownRowOf(tree, name);
  if (known >= 0) return known;
  const cluster = tree.clusterNamed.get(name);
  const index = cluster === undefined ? rowOfAgentName(tree, name) : leadOf(topology, cluster);
  return index < 0 ? undefined : index;
}

/** The name for a numeric address of a tree, which is how the mesh reports it. Any other text stays as it is. */
export function withTreeName(topology: Topology, text: string): string {
  const index = topology.tree === undefined ? -1 : indexOfAddress(topology, text);
  return index < 0 || index >= topology.coordinatorBase ? text : addressOf(topology, index);
}

/** The numeric address for a name of a tree, which begins with its sector and cluster. Any other text stays as it is. */
export function withoutTreeName(topology: Topology, text: string): string {
  const index = indexOfName(topology, text);
  return index === undefined ? text : numericAddressOf(topology, index);
}

/** Whether `address` is `place`, or an agent or cluster below it. */
export function isAtOrBelow(topology: Topology, address: string, place: string): boolean {
  return `${withoutTreeName(topology, address)}/`.startsWith(
    `${withoutTreeName(topology, place)}/`,
  );
}

/** Whether a text names agents of the tree: one agent, a cluster, a group, a role, or a role within a cluster or group. */
export function isTreeName(topology: Topology, text: string): boolean {
  return indexOfName(topology, text) !== undefined || isTreeSelection(topology, text);
}

/** Whether a text names agents of the tree that no one supervisor has: a role, or a group of several clusters. */
export function isTreeSelection(topology: Topology, text: string): boolean {
  return indexOfName(topology, text) === undefined && rowsOfPart(topology.tree, text) !== undefined;
}

/** The row with whose agent or cluster a name ends: that of an address, or for a role within a cluster its lead's. Otherwise −1. */
export function ownerOfName(topology: Topology, name: string): number {
  return indexOfAddress(topology, isTreeSelection(topology, name) ? name.split("/")[0] : name);
}

/** Whether `address` is one of the agents that a name of the tree selects: see {@link isTreeName}. */
export function isInTreePart(topology: Topology, address: string, name: string): boolean {
  const { tree } = topology;
  const row = tree === undefined ? -1 : indexOfAddress(topology, address);
  if (tree === undefined || roleAt(tree, row) === undefined) return false;
  const { group, role } = identityOf(tree, row);
  const agent = addressOf(topology, row);
  const [cluster] = agent.split("/");
  return [agent, cluster, group, role, `${cluster}/${role}`, `${group}/${role}`].includes(name);
}

/** Whether `address` is a fixed agent of the sector or cluster that has the numeric address `place`. */
export function isInNumericPlace(topology: Topology, address: string, place: string): boolean {
  const row = place.startsWith("sector-") ? indexOfAddress(topology, address) : -1;
  return row >= 0 && `${numericAddressOf(topology, row)}/`.startsWith(`${place}/`);
}

/** What an error expects in place of a text that is no agent's address. */
export function expectedAgent(topology: Topology, given: string): string {
  const { tree } = topology;
  if (tree === undefined)
    return `sector-1/cluster-1/agent-1 to ${addressOf(topology, topology.agents - 1)}`;
  const namesakes = tree.members?.rowsOfName(String(given)) ?? [];
  if (namesakes.length > 1) return `one of ${listAgents(topology, namesakes)}`;
  const [head] = String(given).split("/");
  const cluster = tree.clusterNamed.get(head);
  const places =
    cluster === undefined
      ? rowsOfPart(tree, head)
      : tree.roles[tree.groupOf[cluster]].map(
          (_, place) => cluster * tree.agentsPerCluster + place,
        );
  const rows = places?.filter((row) => hasAgentAt(tree, row)) ?? [];
  if (rows.length > 0) {
    const part = tree.layout.some(({ name }) => name === head) ? "group" : "role";
    const of = cluster === undefined ? `the ${part} ${head}` : `the cluster ${head}`;
    return `one agent of ${of}: ${listAgents(topology, rows)}`;
  }
  if (tree.members !== undefined)
    return "the name of an agent that the tree declares, or of a member that was added and not removed";
  const groups = tree.clustersOf.map((clusters) =>
    [...new Set([clusters[0], clusters.at(-1) as number])]
      .map((each) => tree.clusterNames[each])
      .join(" to "),
  );
  const first = addressOf(topology, tree.clustersOf[0][0] * tree.agentsPerCluster);
  return `a name such as ${first}, in one of the clusters ${groups.join(", ")}`;
}

/** Agents that an error lists. */
const MAX_LISTED = 12;

/** The addresses of the first few rows, for an error. */
export function listAgents(topology: Topology, rows: readonly number[]): string {
  const listed = rows.slice(0, MAX_LISTED).map((row) => addressOf(topology, row));
  const more = rows.length - listed.length;
  return more === 0 ? listed.join(", ") : `${listed.join(", ")} and ${more} more`;
}

function indexOfSpawned(topology: Topology, address: string): number {
  const place = SPAWNED.exec(address);
  if (!place) return -1;
  const child = Number(place[1]) - 1;
  return within(child, topology.spawnCapacity) ? topology.spawnBase + child : -1;
}

function within(value: number, count: number): boolean {
  return value >= 0 && value < count;
}

/** The agents of `all`, or of a sector, a cluster or an agent by its address; undefined for any other text. */
export function agentsInScope(topology: Topology, scope: string): IndexRange | undefined {
  if (scope === "all") return { from: 0, to: topology.agents };
  const index = indexOfAddress(topology, scope);
  const kind = index < 0 ? "none" : kindOf(topology, index);
  const run = (place: number, length: number): IndexRange => ({
    from: place * length,
    to: (place + 1) * length,
  });
  if (kind === "agent") return run(index, 1);
  if (kind === "lead") return run(index - topology.leadBase, topology.agentsPerCluster);
  return kind === "coordinator"
    ? run(index - topology.coordinatorBase, topology.agentsPerSector)
    : undefined;
}
