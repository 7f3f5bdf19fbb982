/** `history`: lists finished operations, across all nodes that share a store. */

import type { RecordedOperation } from "../../../api/services/trace-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { countOption } from "../../command/parameters.ts";
import { formatDuration, formatMoment, formatNumber } from "../../terminal/format.ts";
import { type Column, table } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const MAX_OPERATIONS = 10_000;
const DEFAULT = 50;
const COLUMNS: readonly Column[] = [
  { heading: "ENDED" },
  { heading: "OPERATION" },
  { heading: "VERB" },
  { heading: "STRATEGY" },
  { heading: "TOOK", align: "right" },
  { heading: "READY", align: "right" },
  { heading: "OF", align: "right" },
  { heading: "SKIPPED", align: "right" },
  { heading: "END" },
  { heading: "NODE" },
];

/** What `history --json` prints. */
interface Outcome {
  readonly operations: readonly RecordedOperation[];
}

/** `history [--limit N]`. */
export const historyCommand: MeshCommand = meshCommand({
  name: "history",
  help: "List finished operations and their results, newest first.",
  details:
    "With --store, covers all finished operations of every node that shares the store, including those from " +
    "before this process started; the NODE column names other nodes. Without a store, covers this mesh's last " +
    "60. Without a running mesh, reads the store named by MESH_STORE. Use trace to see the paths of an operation " +
    "that this mesh still has in memory.",
  parameters: {
    limit: countOption(1, MAX_OPERATIONS, "maximum number of operations to list (default: 50)"),
  },
  examples: ["history", "history --limit 500 --json"],
  changes: false,
  run: async ({ mesh }, { limit }): Promise<Outcome> => ({
    operations: await mesh.traces.history(limit),
  }),
  withoutMesh: (_dataDir, { limit = DEFAULT }, { readLog }) =>
    readLog(async (log) => ({ operations: await log.operations(limit) })),
  render: ({ operations }, style) =>
    table(COLUMNS, operations.map(cells), "no finished operations", style),
});

function cells(one: RecordedOperation): string[] {
  return [
    formatMoment(one.endedMs),
    escapeControls(one.operationId),
    one.verb,
    one.strategy,
    formatDuration(one.endedMs - one.createdMs),
    formatNumber(one.ready),
    formatNumber(one.selected),
    formatNumber(one.skipped),
    one.end,
    escapeControls(one.elsewhere ?? "–"),
  ];
}
