/** What the console shows of restarts and spawned children. */

import type { ListedAgent } from "../../base/api/mesh/inspection-api.ts";
import type { Children, ChildSummary } from "../../base/api/mesh/supervision.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { operationalState } from "../../base/coordination/registry/agent-state.ts";
import type { Registry } from "../../base/coordination/registry/registry.ts";
import type { CellTable } from "../cell/cell-table.ts";
import { addressIn } from "../thread/addresses.ts";
import type { ThreadView } from "../thread/memory.ts";

/** Children of one parent that are listed. */
const MAX_LISTED_CHILDREN = 20;
/** Encoded bytes of a listed child at most. */
const CHILD_BYTES = 170;

/** The restarts of an actor and of all its descendants, including those that have ended. */
export function restartsOf(registry: Registry, row: number): number {
  return registry.restarts[row] + registry.childRestarts[row];
}

/** Whether an agent belongs in a list by restarts. One that has failed without a restart does. */
export function hasCrashed({
  restarts = 0,
  downReason,
  lastError,
}: Pick<ListedAgent, "restarts" | "downReason" | "lastError">): boolean {
  return restarts > 0 || (lastError !== undefined && downReason !== undefined);
}

/** The children of an actor of this thread, listing as many as fit into `maxBytes`; undefined if it has none. */
export function childrenOf(
  view: ThreadView,
  cells: CellTable,
  parent: number,
  maxBytes: number,
): Children | undefined {
  const { registry } = view;
  const rows = cells.children.youngestFirst(parent).reverse();
  if (rows.length === 0) return undefined;
  const summaryOf = (row: number): ChildSummary => ({
    address: addressIn(view, row),
    state: operationalState(registry.state[row]),
    restarts: restartsOf(registry, row),
    ...defined({ childRestarts: registry.childRestarts[row] || undefined }),
    hasChildren: cells.children.has(row),
  });
  const listed = rows
    .sort((a, b) => restartsOf(registry, b) - restartsOf(registry, a))
    .slice(0, Math.min(MAX_LISTED_CHILDREN, maxBytes / CHILD_BYTES));
  return { count: rows.length, listed: listed.map(summaryOf) };
}
