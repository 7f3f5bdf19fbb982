/** Shows an agent's own restarts apart from those of its children. */
import type { ListedAgent } from "../../base/api/mesh/inspection-api.ts";
import { formatCount } from "../terminal/format.ts";

/** The restarts at or below an agent, and its spawned descendants' part of them. */
export type RestartCounts = Pick<ListedAgent, "restarts" | "childRestarts">;

/** How often the agent itself was restarted. */
export function ownRestarts({ restarts = 0, childRestarts = 0 }: RestartCounts): number {
  return restarts - childRestarts;
}

/** Such as `1 restart, 2 restarts of children`. */
export function restartsInWords(counts: RestartCounts): string {
  const own = formatCount(ownRestarts(counts), "restart");
  if (counts.childRestarts === undefined) return own;
  const ofChildren = `${formatCount(counts.childRestarts, "restart")} of children`;
  return ownRestarts(counts) === 0 ? ofChildren : `${own}, ${ofChildren}`;
}
