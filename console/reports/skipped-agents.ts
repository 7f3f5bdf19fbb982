import type { RestartResult } from "../../base/api/services/restart-api.ts";
import { formatCount } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";

/** The lines that name the agents that a restore has left as they are. Usually empty. */
export function renderSkipped(result: Partial<RestartResult>, style: Style): string[] {
  const { skipped } = result;
  if (!Array.isArray(skipped)) return [];
  const count = formatCount(skipped.length, "agent has", "agents have");
  return [
    style.yellow(`Not restored, because ${count} changed since the restart:`),
    ...skipped.map((name) => `  ${escapeControls(name)}`),
    "To overwrite one with its earlier state, run restart NAME --restore with the same id.",
    "With a data directory, those states are in the export in its resets/, for a day.",
  ];
}
