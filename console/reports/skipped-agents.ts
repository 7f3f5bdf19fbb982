import type { RestartResult } from "../../api/services/restart-api.ts";
import { formatCount } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";

/** The lines that name the agents that a restore has left as they are. Empty if there are none. */
export function renderSkipped({ skipped }: Partial<RestartResult>, style: Style): string[] {
  if (!Array.isArray(skipped)) return [];
  const count = formatCount(skipped.length, "agent has", "agents have");
  return [
    style.yellow(`Not restored, because ${count} changed since the restart:`),
    ...skipped.map((name) => `  ${escapeControls(name)}`),
    "Their earlier states are in the export in the data directory's resets/, for a day.",
  ];
}
