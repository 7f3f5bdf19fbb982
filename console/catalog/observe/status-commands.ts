/** Commands that show the whole mesh: status, tree, top. They read only shared memory. */

import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { indexOfAddress, isTreeSelection } from "../../../base/coordination/topology/address.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import {
  addressArgument,
  addressOption,
  choiceOption,
  countOption,
} from "../../command/parameters.ts";
import { GROUP_OR_NAME, group, groupOrName, needsTree } from "../../command/values.ts";
import { frozenCountsOf } from "../../reports/barriers.ts";
import { childrenWithin, frozenChildrenOf } from "../../reports/child-counts.ts";
import { concernsOf } from "../../reports/concerns.ts";
import { kindsOf } from "../../reports/kind-counts.ts";
import { type NameReport, nameReport, renderNameReport } from "../../reports/name-report.ts";
import { waitingOf } from "../../reports/open-operations.ts";
import {
  type PlaceReport,
  placeReport,
  renderPlace,
  withConcerns,
} from "../../reports/place-report.ts";
import { silenceAmong } from "../../reports/silent-nodes.ts";
import { renderStatus, type StatusDocument, statusDocument } from "../../reports/status.ts";
import { showTop } from "../../reports/top.ts";
import {
  listedFrame,
  measuredFrame,
  namedFrame,
  renderFrame,
  sortsOf,
  TOP_LISTS,
  TOP_SORTS,
  topFrame,
} from "../../reports/top-frame.ts";
import { namedTreeOf, renderTree, type TreeNode, treeOf } from "../../reports/tree.ts";
import { usageError } from "../../terminal/exit.ts";

/** Without a tree, a plain word is wrong usage. The parser cannot tell, because it does not know the mesh. */
function checkPlace({ topology }: Mesh, command: string, field: string, place?: string): void {
  if (
    topology.tree === undefined &&
    place !== undefined &&
    needsTree(place) &&
    indexOfAddress(topology, place) < 0
  )
    throw usageError(command, `${field}: expected ${GROUP_OR_NAME}, got "${place}"`, field);
}

/** Whether a target names agents by themselves, and not through their sector or cluster. */
function isOfAgents({ topology }: Mesh, target: string): boolean {
  const isAgent =
    /^spawned-\d/.test(target) || (target.includes("/") && !group().safeParse(target).success);
  return target.includes(":") || isAgent || isTreeSelection(topology, target);
}

/** `status [target]`: the status box of the mesh, or a report on one sector or cluster. */
export const statusCommand: MeshCommand = meshCommand({
  name: "status",
  help: "Show the status of the mesh, a sector, a cluster or a kind: agents, impedance, conflicts, anomalies.",
  parameters: {
    target: addressArgument(
      groupOrName().optional(),
      "a sector or cluster (7 and 7/4 also work), a name of the tree, a kind such as service:*, or a named agent (default: the whole mesh)",
    ),
  },
  examples: ["status", "status --json", "status sector-7", "status 'service:*'"],
  changes: false,
  run: async ({ mesh }, { target }): Promise<StatusDocument | PlaceReport | NameReport> => {
    checkPlace(mesh, "status", "target", target);
    if (target === undefined || target === "orchestrator") {
      const [kinds, concerns] = await Promise.all([kindsOf(mesh), concernsOf(mesh)]);
      const children = await frozenChildrenOf(mesh);
      return {
        ...statusDocument(mesh.status(), kinds, concerns),
        ...frozenCountsOf(mesh),
        ...children,
        ...silenceAmong(children, concerns),
        ...waitingOf(mesh),
      };
    }
    if (isOfAgents(mesh, target)) return nameReport(mesh, target);
    const report = placeReport(mesh, target, await childrenWithin(mesh, target));
    return withConcerns(report, await concernsOf(mesh, target));
  },
  render: (data, style) => {
    if (!("target" in data)) return renderStatus(data, style);
    return "notable" in data ? renderPlace(data, style) : renderNameReport(data, style);
  },
});

/** `tree`: sectors, clusters and agents with their health. */
export const treeCommand: MeshCommand = meshCommand({
  name: "tree",
  help: "Show the tree of the mesh, or of one sector or cluster.",
  details:
    "Without an address, shows the sectors, or the groups of a tree with names. For a sector or group it shows the clusters, and for a cluster the agents, whose " +
    "spawned children are one level deeper. Each line counts the restarts at or below it, and the members of groups and roles with max.",
  parameters: {
    address: addressArgument(
      groupOrName().optional(),
      "root of the tree; 7, 7/4, a role and a kind such as lamp:* also work (default: the whole mesh)",
    ),
    depth: countOption(1, 3, "levels to show below it (default: 1)"),
  },
  examples: ["tree", "tree sector-7 --depth 2", "tree sector-7/cluster-4"],
  changes: false,
  run: ({ mesh }, { address, depth }): TreeNode | Promise<TreeNode> => {
    checkPlace(mesh, "tree", "address", address);
    const isGroup = mesh.topology.tree?.layout.some(({ name }) => name === address);
    return address !== undefined && !isGroup && isOfAgents(mesh, address)
      ? namedTreeOf(mesh, address)
      : treeOf(mesh, address === "orchestrator" ? undefined : address, depth ?? 1);
  },
  render: renderTree,
});

/** `top`: the slowest, busiest or least reliable agents, clusters or sectors, live. */
export const topCommand: MeshCommand = meshCommand({
  name: "top",
  help: "Show a live full-screen list of agents, clusters or sectors, updated every second.",
  details:
    "Keys: g switches lists (agents, clusters, sectors), space pauses, and q quits. The bottom line shows the " +
    `key that sorts by each column. Agents can be sorted by ${sortsOf("agent").join(", ")}; clusters and sectors ` +
    `by ${sortsOf("sector").join(", ")}. TOTAL is the time until a new message would be handled: latency, queued ` +
    "work and processing. Agents that have not been measured yet come last. Spawned children are listed too. CPU is " +
    "the time for which an agent's turns have occupied its worker. Restarts lists only the agents that have " +
    "restarted, with their children's restarts. Calls lists the active named " +
    "agents by their calls since they were loaded, and size all named agents by their stored bytes. With --json, or if the output is not " +
    "a terminal, prints a single frame.",
  parameters: {
    per: choiceOption(
      "what",
      TOP_LISTS,
      "one line per agent (default), cluster or sector; the last two aggregate their agents",
    ),
    sort: choiceOption(
      "key",
      TOP_SORTS,
      "column to sort by, worst first, such as queue (default: total)",
    ),
    within: addressOption(
      "an address such as sector-7 or sector-7/cluster-4",
      "only this agent, sector, cluster, role or kind (lamp:*)",
    ),
    limit: countOption(1, 1_000, "lines to list (default: what fits on the screen)"),
  },
  examples: [
    "top",
    "top --sort calls",
    "top --sort size --within room:*",
    "top --sort queue --within sector-7",
    "top --per sector --sort handled",
  ],
  changes: false,
  check: ({ per = "agent", sort }, refuse) => {
    const sorts = sortsOf(per);
    if (sort === undefined || sorts.includes(sort)) return;
    const expected = `expected, per ${per}, one of ${sorts.join(", ")}`;
    refuse(`sort: ${expected}, got ${JSON.stringify(sort)}`, "sort");
  },
  run: ({ mesh, watch }, args) =>
    namedFrame(mesh, args) ??
    listedFrame(mesh, args) ??
    (watch?.isWatch === true ? topFrame(mesh, args) : measuredFrame(mesh, args)),
  render: renderFrame,
  show: showTop,
});
