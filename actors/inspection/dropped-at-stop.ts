import type { DroppedMessages } from "../../base/api/services/backlog-api.ts";
import { mostAffected } from "../../base/platform/logging/repeat-limit.ts";
import { addressIn } from "../thread/addresses.ts";
import type { ThreadView } from "../thread/memory.ts";

/** The messages that the mesh's stop has dropped; undefined if there are none. Call it once the workers have ended. */
export function readDroppedAtStop(view: ThreadView): DroppedMessages | undefined {
  if (!view.droppedAtStop.some((count) => count > 0)) return undefined;
  const rows = [...view.droppedAtStop.entries()].filter(([, count]) => count > 0);
  const count = rows.reduce((sum, [, each]) => sum + each, 0);
  const agents = mostAffected(rows.map(([row, each]) => [addressIn(view, row), each]));
  const most = Object.entries(agents).map(([agent, each]) => `${agent} (${each})`);
  const text =
    `the stop dropped ${count} ${count === 1 ? "message" : "messages"}, most for ${most.join(", ")}. ` +
    "Allow more time (deadlineMs, --drain). With a dataDir, a stop keeps the accepted tells to fixed agents that are not volatile";
  return { count, agents, text };
}
