/** `history`: lists finished operations, across all nodes that share a store. */

import type { RecordedOperation } from "../../../base/api/services/trace-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { countOption } from "../../command/parameters.ts";
import { formatDuration, formatMoment, formatNumber } from "../../terminal/format.ts";
import { tableOf } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const MAX_OPERATIONS = 10_000;
const DEFAULT = 50;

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
  run: async ({ mesh }, { limit }): Promise<{ operations: readonly RecordedOperation[] }> => ({
    operations: await mesh.traces.history(limit),
  }),
  withoutMesh: (_dataDir, { limit = DEFAULT }, { readLog }) =>
    readLog(async (log) => ({ operations: await log.operations(limit) })),
  render: ({ operations }, style) =>
    tableOf(operations, "no finished operations", style, {
      ENDED: (one) => formatMoment(one.endedMs),
      OPERATION: (one) => escapeControls(one.operationId),
      VERB: (one) => one.verb,
      STRATEGY: (one) => one.strategy,
      TOOK: { right: (one) => formatDuration(one.endedMs - one.createdMs) },
      READY: { right: (one) => formatNumber(one.ready) },
      OF: { right: (one) => formatNumber(one.selected) },
      SKIPPED: { right: (one) => formatNumber(one.skipped) },
      END: (one) => one.end,
      NODE: (one) => escapeControls(one.elsewhere ?? "–"),
    }),
});
