import type { RestartResult } from "../../api/services/restart-api.ts";
import { formatCount } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";

const NOT_SKIPPED =
  "The restart was made by a node of version 0.6.0 or earlier, which ignores --skip-changed. Changes since the restart may have been overwritten.";

/** The lines that name the agents that a restore has left as they are, or warn that it could not. Usually empty. */
export function renderSkipped(result: Partial<RestartResult>, style: Style): string[] {
  const { skipped, mayHaveOverwritten } = result;
  const warnings = mayHaveOverwritten ? [style.yellow(NOT_SKIPPED)] : [];
  if (!Array.isArray(skipped)) return warnings;
  const count = formatCount(skipped.length, "agent has", "agents have");
  return [
    style.yellow(`Not restored, because ${count} changed since the restart:`),
    ...skipped.map((name) => `  ${escapeControls(name)}`),
    "To overwrite one with its earlier state, run restart NAME --restore with the same id.",
    "With a data directory, those states are in the export in its resets/, for a day.",
    ...warnings,
  ];
}
