/** `diff`: compares two mesh snapshots. */

import { resolve } from "node:path";
import { type CutDiff, diffCuts } from "../../../storage/freeze/cut-diff.ts";
import { readCut } from "../../../storage/freeze/cut-file.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { countOption } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { formatMoment, formatNumber } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { table } from "../../terminal/table.ts";

/** Default number of agents and messages listed by name. */
const NAMED = 20;

/** Keyword for the running mesh, accepted in place of a file. */
const LIVE = "live";

/** Resolves a path on the client, against the user's working directory. */
function pathOf(written: string): string {
  return written === LIVE ? LIVE : resolve(written);
}

/** `diff A B`, `diff A`. */
export const diffCommand: MeshCommand = meshCommand({
  name: "diff",
  help: "Compare two frozen meshes, or one with the running mesh: agents, messages, estimates, counts.",
  details:
    "If the second file is omitted or is `live`, compares with the running mesh, which pauses for a snapshot. A " +
    "frozen mesh stays frozen. Comparing two files needs no running mesh. Over HTTP and MCP, the files must be " +
    "in the data directory.",
  parameters: {
    first: {
      schema: text("the path of a file"),
      help: "file of the earlier frozen mesh",
      place: "positional",
      file: "reads",
      fromText: pathOf,
    },
    second: {
      schema: text("the path of a file, or live").optional(),
      help: "file of the later frozen mesh, or live (default) for the running mesh",
      place: "positional",
      file: "reads",
      orWord: LIVE,
      fromText: pathOf,
    },
    limit: countOption(
      0,
      1_000_000,
      "maximum number of agents and messages to list by name (default: 20)",
    ),
  },
  examples: ["diff monday.mesh tuesday.mesh", "diff monday.mesh"],
  // Comparing with the running mesh pauses it briefly.
  changes: ({ second = LIVE }) => second === LIVE,
  changed: false,
  touches: () => "all",
  run: async ({ mesh }, { first, second = LIVE, limit }): Promise<CutDiff> =>
    second === LIVE
      ? diffCuts(await readCut(resolve(first)), (await mesh.liveCut()).cut, limit ?? NAMED)
      : diffFiles(first, second, limit),
  withoutMesh: (_dataDir, { first, second = LIVE, limit }) =>
    second === LIVE ? undefined : diffFiles(first, second, limit),
  render: renderDiff,
});

async function diffFiles(first: string, second: string, limit = NAMED): Promise<CutDiff> {
  return diffCuts(await readCut(resolve(first)), await readCut(resolve(second)), limit);
}

function signed(count: number): string {
  return count > 0 ? `+${formatNumber(count)}` : formatNumber(count);
}

function renderDiff(diff: CutDiff, style: Style): string {
  const { agents, messages, belongings, estimates, routes, counts, takenMs } = diff;
  const rows = [
    ...Object.entries(agents.counts).map(([change, count]) => [
      "agents",
      change,
      formatNumber(count),
    ]),
    ["messages", "gone", formatNumber(messages.gone)],
    ["messages", "new", formatNumber(messages.new)],
    ...Object.entries(belongings).map(([kind, count]) => ["belongings", kind, signed(count)]),
    ...Object.entries(estimates).map(([name, count]) => ["estimates", name, formatNumber(count)]),
    ["routes", "gone", routes.gone.join(", ") || "0"],
    ["routes", "new", routes.new.join(", ") || "0"],
    ...Object.entries(counts).map(([name, count]) => ["counts", name, signed(count)]),
  ].filter(([, , value]) => value !== "0");
  const columns = [
    { heading: "OF" },
    { heading: "WHAT" },
    { heading: "DIFFERENCE", align: "right" as const },
  ];
  const named = [
    ...agents.changes.map(({ address, change, from, to }) =>
      from === undefined ? `${address} ${change}` : `${address} ${change}: ${from} → ${to}`,
    ),
    ...messages.changes.map(
      ({ change, target, sender, sequence }) =>
        `message ${sequence} of ${sender ?? "outside"} to ${target} ${change}`,
    ),
  ];
  const [before, after] = takenMs.map((atMs) => formatMoment(atMs));
  return [
    `${before} → ${after}, ${formatNumber(messages.same)} messages in flight in both`,
    table(columns, rows, "no differences", style),
    ...named,
  ].join("\n");
}
