import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import { SLOW_SYNC_MS } from "../../base/api/services/journal-api.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import { formatBytes, formatMs } from "../terminal/format.ts";

/** Until then the rate is that of a few seconds, in which the start or one backup dominates, ms. */
const SETTLED_MS = 60_000;

/** How much the mesh writes, and whether its disk is slow. Empty without a data directory. */
export function diskLines({
  journal,
  uptimeMs,
}: MeshStatus): readonly CheckLine<"ok" | "attention">[] {
  if (journal?.bytesPerDay === undefined) return [];
  const { bytesPerDay, syncMs = 0 } = journal;
  const caveat = uptimeMs < SETTLED_MS ? ", which says little so soon after a start" : "";
  const writes = `writes ${formatBytes(bytesPerDay)} a day at the current rate${caveat}`;
  if (syncMs < SLOW_SYNC_MS) return [checkLine("disk", "ok", writes)];
  const slow = `slow: a sync takes ${formatMs(syncMs)}, so durable work waits and checkpoints fall behind; use a faster card or an SSD`;
  return [checkLine("disk", "attention", `${slow}; ${writes}`)];
}
