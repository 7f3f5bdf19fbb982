/** `reload`: switches agents to the current version of their module. */

import { resolve } from "node:path";
import type { ReloadResult } from "../../../api/services/reload-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { durationOption } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { formatCount, HOUR_MS } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** `reload [agent.js] [--window 5s]`. */
export const reloadCommand: MeshCommand = meshCommand({
  name: "reload",
  help: "Switch agents to the current version of their module, keeping their states.",
  details:
    "A version that fails to load is refused. If agents fail within --window, the new version is rolled back and " +
    "their states are restored. The module's imports are not reloaded. Exit code 1 if a module was refused or " +
    "rolled back.",
  parameters: {
    module: {
      schema: text("the name, path or URL of a module").optional(),
      help: "name, path or URL of a module (default: all modules that are files)",
      place: "positional",
      fromText: moduleOf,
    },
    window: durationOption(
      0,
      HOUR_MS,
      "period in which a failure rolls the new version back (default: 2s)",
    ),
  },
  examples: ["reload", "reload my-agent.js --window 10s"],
  changes: true,
  touches: () => null,
  run: async ({ mesh }, { module, window }): Promise<{ modules: readonly ReloadResult[] }> => ({
    modules: await mesh.reload(module, window === undefined ? {} : { windowMs: window }),
  }),
  render: ({ modules }, style) => modules.map((result) => renderReload(result, style)).join("\n"),
  failed: ({ modules }) => modules.some(({ outcome }) => outcome !== "reloaded"),
  changed: ({ modules }) => modules.some(({ outcome }) => outcome === "reloaded"),
});

/** Resolves a path against the client's working directory, not the mesh's. Names and URLs are left unchanged. */
function moduleOf(written: string): string {
  const isPath = /[\\/]/.test(written) && !/^\w+:\/\//.test(written);
  return isPath ? resolve(written) : written;
}

/** Renders a module's reload result in one line. */
export function renderReload({ module, outcome, agents, why }: ReloadResult, style: Style): string {
  const name = escapeControls(decodeURIComponent(module.split("/").at(-1) ?? module));
  const count = formatCount(agents, "agent");
  if (outcome === "reloaded") return `${name} ${style.green("reloaded")}: ${count} updated`;
  const back = outcome === "refused" ? "nothing was changed" : `${count} rolled back`;
  return `${name} ${style.red(outcome)}, ${back}: ${escapeControls(why ?? "")}`;
}
