/** Reads the recent log lines of other nodes. */

import { checkType } from "../../../../base/api/actor/known-options.ts";
import type { Nodes } from "../../../../base/api/mesh/node-api.ts";
import type { RecentLog } from "../../../../base/platform/logging/recent-log.ts";
import type { NodeClient } from "./node-client.ts";

/** How long a node has to answer, ms. */
const ANSWER_MS = 2_000;

/** Serves this node's log to the others, and returns `Nodes.logsOf`. */
export function nodeLogs(own: RecentLog, nodes: NodeClient): Nodes["logsOf"] {
  nodes.handle({ logs: () => own.read() });
  return async (node) => nodes.askOwner(checkType("node", node, "string"), "logs", [], ANSWER_MS);
}
