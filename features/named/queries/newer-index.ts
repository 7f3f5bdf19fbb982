/** During a rolling upgrade, a query may need index fields that this node's code does not compute. */
import type { SyncIndexRequest } from "../../../actors/thread/control-requests.ts";
import { fieldFeature } from "../calls/code-features.ts";
import { requestFeature } from "../calls/request-feature.ts";
import type { WorkerParts } from "../worker-parts.ts";

/** Whether the query has to wait while the sector moves to a node whose index has the query's fields. */
export async function needsNewerIndex(
  parts: Pick<WorkerParts, "thread" | "catalog" | "callMain">,
  { kind, sector, fields }: SyncIndexRequest,
): Promise<boolean> {
  const known = parts.catalog.find(kind)?.outline.index;
  const missing = fields.filter((field) => known?.includes(field) !== true);
  for (const field of missing)
    if ((await requestFeature(parts, sector, fieldFeature(kind, field))) === "available")
      return true;
  return false;
}
