import type { RestartResult } from "../../base/api/services/restart-api.ts";
import { formatCount } from "../terminal/format.ts";
import { escapeControls } from "../terminal/text-width.ts";

/** `2 agents failed to start (line-1/pump: Error: …)`. The agent is named unless it is the `target` of the restart. */
export function describeFailedStarts(
  { count, address, error }: NonNullable<RestartResult["failed"]>,
  target: string,
): string {
  const example = escapeControls(address === target ? error : `${address}: ${error}`);
  return `${formatCount(count, "agent")} failed to start (${example})`;
}
