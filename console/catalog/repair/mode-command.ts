/** `mode`: shows or overrides the operating mode and its restrictions. */

import type { ModeStatus } from "../../../base/api/services/mode-api.ts";
import { MODES } from "../../../base/coordination/safeguards/operating-mode.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { choiceArgument } from "../../command/parameters.ts";
import { formatMoment, formatNumber } from "../../terminal/format.ts";
import { type Style, styleState } from "../../terminal/style.ts";
import { type Fact, facts } from "../../terminal/table.ts";

const ACTIONS = ["show", "set", "auto"] as const;
const NAMES = MODES.map(({ mode }) => mode);

/** The mode status. `set` and `auto` add the previous one. */
type Outcome = ModeStatus & { readonly before?: Pick<ModeStatus, "mode" | "forced"> };

/** `mode [show|set MODE|auto]`. */
export const modeCommand: MeshCommand = meshCommand({
  name: "mode",
  help: "Show the operating mode and its restrictions, set a mode, or return to automatic selection.",
  parameters: {
    action: choiceArgument(ACTIONS, "show (default), set or auto"),
    mode: choiceArgument(NAMES, `the mode to set: ${NAMES.join(", ")}`),
  },
  examples: ["mode", "mode set DEGRADED_SEVERE", "mode auto"],
  changes: ({ action }) => action === "set" || action === "auto",
  touches: () => null,
  check: ({ action = "show", mode }, refuse) => {
    if (action === "set" && mode === undefined) refuse("set needs a <mode>");
    if (action !== "set" && mode !== undefined) refuse("a <mode> applies only to set");
  },
  run: async ({ mesh }, { action = "show", mode }): Promise<Outcome> => {
    const status = mesh.mode.status();
    if (action === "show") return status;
    const before = { mode: status.mode, forced: status.forced };
    return { ...(await (mode === undefined ? mesh.mode.auto() : mesh.mode.set(mode))), before };
  },
  render: renderMode,
  inverse: (_args, { before }) => {
    const args = before?.forced ? { action: "set", mode: before.mode } : { action: "auto" };
    return { command: "mode", args };
  },
  changed: ({ mode, forced, before }) => before?.mode !== mode || before.forced !== forced,
});

function renderMode(status: ModeStatus, style: Style): string {
  const { mode, description, restrictions, sinceMs, activeRate, forced, queued } = status;
  const { isolatedRate: isolated, unreachable } = status;
  const pairs: Fact[] = [
    ["Mode", `${styleState(mode, style)}: ${description}`],
    ["Since", `${formatMoment(sinceMs)}${forced ? ", set by an operator" : ""}`],
    ["Active agents", `${(activeRate * 100).toFixed(1)}%`],
    [
      "Unreachable",
      unreachable !== undefined &&
        `${formatNumber(unreachable)}; offline devices and services do not restrict the mode`,
    ],
    ["Behind open circuits", isolated !== undefined && `${(isolated * 100).toFixed(1)}%`],
    ["Restrictions", restrictions.join("\n") || "none"],
    ["Operations waiting", formatNumber(queued)],
  ];
  return facts(pairs, style);
}
