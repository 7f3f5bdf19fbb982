/** Commands that show the whole mesh: status, tree, top. They read only shared memory. */
import { type MeshCommand, meshCommand } from "../command/command.ts";
import { choice, group, text, wholeNumber } from "../command/values.ts";
import { type PlaceReport, placeReport, renderPlace } from "../reports/place-report.ts";
import { renderStatus, type StatusDocument, statusDocument } from "../reports/status.ts";
import { showTop } from "../reports/top.ts";
import {
  measuredFrame,
  renderFrame,
  sortsOf,
  TOP_LISTS,
  TOP_SORTS,
  topFrame,
} from "../reports/top-frame.ts";
import { renderTree, type TreeNode, treeOf } from "../reports/tree.ts";
import { UsageError } from "../terminal/exit.ts";

/** `status [target]`: the status box of the mesh, or a report on one sector or cluster. */
export const statusCommand: MeshCommand = meshCommand({
  name: "status",
  help: "Show how the mesh is, or one sector or cluster: agents, impedance, conflicts, what stands out.",
  parameters: {
    target: {
      schema: group().optional(),
      help: "how this sector or cluster is; 7 or 7/4 will do (default: the whole mesh)",
      place: "positional",
      complete: "address",
    },
  },
  examples: ["status", "status --json", "status sector-7"],
  changes: false,
  run: ({ mesh }, { target }): StatusDocument | PlaceReport =>
    target === undefined || target === "orchestrator"
      ? statusDocument(mesh.status())
      : placeReport(mesh, target),
  render: (data, paint) =>
    "target" in data ? renderPlace(data, paint) : renderStatus(data, paint),
});

/** `tree`: sectors, clusters and agents with their health. */
export const treeCommand: MeshCommand = meshCommand({
  name: "tree",
  help: "Show the tree of the mesh, or of one sector or cluster.",
  details:
    "Without an address it shows the sectors; of a sector its clusters, of a cluster its agents.",
  parameters: {
    address: {
      schema: group().optional(),
      help: "where to start; 7 or 7/4 will do (default: the whole mesh)",
      place: "positional",
      complete: "address",
    },
    depth: {
      schema: wholeNumber(1, 3).optional(),
      help: "levels to show below it (default: 1)",
      value: "N",
    },
  },
  examples: ["tree", "tree sector-7 --depth 2", "tree sector-7/cluster-4"],
  changes: false,
  run: ({ mesh }, { address, depth }): TreeNode => {
    return treeOf(mesh, address === "orchestrator" ? undefined : address, depth ?? 1);
  },
  render: renderTree,
});

/** `top`: the slowest, busiest or least reliable agents, clusters or sectors, live. */
export const topCommand: MeshCommand = meshCommand({
  name: "top",
  help: "Watch the agents, clusters or sectors of the mesh live, full screen, once a second.",
  details:
    "Keys: g for the next list (agents, clusters, sectors), space to hold, q to leave, and a letter " +
    "for each column to sort by, which the last line names. " +
    `Agents are sorted by ${sortsOf("agent").join(", ")}; clusters and sectors by ${sortsOf("sector").join(", ")}. ` +
    "TOTAL is the time until a new message would be handled: latency, queued work and processing. " +
    "Agents that have not been measured yet come last. " +
    "Where the output is not a terminal, and with --json, it prints one picture.",
  parameters: {
    per: {
      schema: choice(TOP_LISTS).optional(),
      help: "what a line is: agent (default), cluster or sector, whose agents are added up",
      value: "what",
      complete: TOP_LISTS,
    },
    sort: {
      schema: choice(TOP_SORTS).optional(),
      help: "the column whose worst come first, such as queue (default: total)",
      value: "key",
      complete: TOP_SORTS,
    },
    within: {
      schema: text("an address such as sector-7 or sector-7/cluster-4").optional(),
      help: "only this sector or cluster",
      value: "address",
      complete: "address",
    },
    limit: {
      schema: wholeNumber(1, 1_000).optional(),
      help: "lines to list (default: what fits on the screen)",
      value: "N",
    },
  },
  examples: ["top", "top --sort queue --within sector-7", "top --per sector --sort handled"],
  changes: false,
  check: ({ per = "agent", sort }) => {
    const sorts = sortsOf(per);
    if (sort === undefined || sorts.includes(sort)) return;
    const expected = `expected, per ${per}, one of ${sorts.join(", ")}`;
    throw new UsageError(`top: sort: ${expected}, got ${JSON.stringify(sort)}`, "top", "sort");
  },
  run: ({ mesh, watch }, args) =>
    watch?.isWatch === true ? topFrame(mesh, args) : measuredFrame(mesh, args),
  render: renderFrame,
  show: showTop,
});
