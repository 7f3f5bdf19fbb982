import type { MeshStatus } from "../../api/mesh/mesh-api.ts";
import { SLOW_SYNC_MS } from "../../api/services/journal-api.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import { formatBytes, formatMs } from "../terminal/format.ts";

/** How much the mesh writes, and whether its disk is slow. Empty without a data directory. */
export function diskLines({ journal }: MeshStatus): readonly CheckLine<"ok" | "attention">[] {
  if (journal?.bytesPerDay === undefined) return [];
  const { bytesPerDay, syncMs = 0 } = journal;
  const writes = `writes ${formatBytes(bytesPerDay)} a day at the current rate`;
  if (syncMs < SLOW_SYNC_MS) return [checkLine("disk", "ok", writes)];
  const slow = `slow: a sync takes ${formatMs(syncMs)}, so durable work waits and checkpoints fall behind`;
  return [checkLine("disk", "attention", `${slow}; ${writes}`)];
}
