/** Reads the recent log lines of other nodes. */

import type { Nodes } from "../../../../base/api/mesh/node-api.ts";
import type { LogEntry } from "../../../../base/api/services/log-api.ts";
import type { LogPage, RecentLog } from "../../../../base/platform/logging/recent-log.ts";
import type { NodeClient } from "./node-client.ts";

/** How long a node has for each page, ms. */
const PAGE_MS = 2_000;
/** Encoded for another node, a line is up to this many times as long as its JSON, as a list of digits is. */
const GROWTH = 5;

/** Serves this node's log to the others, and returns `Nodes.logsOf`. */
export function nodeLogs(own: RecentLog, nodes: NodeClient): Nodes["logsOf"] {
  nodes.handle({ "logs.page": (before) => own.page(before, nodes.pieceBytes / GROWTH) });

  return async (node) => {
    const entries: LogEntry[] = [];
    let before: LogPage["before"] = null;
    do {
      const page: LogPage = await nodes.askOwner(node, "logs.page", [before], PAGE_MS);
      entries.unshift(...page.entries);
      before = page.before;
    } while (before !== null);
    return entries;
  };
}
