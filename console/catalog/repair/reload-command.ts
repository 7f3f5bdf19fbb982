/** `reload`: switches agents to the current version of their module. */

import { resolve } from "node:path";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { MemberChanges } from "../../../base/api/named/services.ts";
import type { ReloadResult } from "../../../base/api/services/reload-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { durationOption, flagOption } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import { memberReloadOf } from "../../process/member-source.ts";
import { formatCount, HOUR_MS } from "../../terminal/format.ts";
import { shownAddress } from "../../terminal/names.ts";
import type { Style } from "../../terminal/style.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** `members` is present with `--members`, and `modules` is then empty. */
interface Reloaded {
  readonly modules: readonly ReloadResult[];
  readonly members?: MemberChanges;
}

/** `reload [agent.js] [--window 5s]`, and `reload --members`. */
export const reloadCommand: MeshCommand = meshCommand({
  name: "reload",
  help: "Switch agents to the current version of their module, keeping their states, or read the list of services again.",
  details:
    "A version that fails to load is refused. If agents fail within --window, the new version is rolled back and " +
    "their states are restored. The module's imports are not reloaded. Exit code 1 if a module was refused or " +
    "rolled back. With --members, this node reads the services of start --config again. A bad file, or a change " +
    "that requires a restart of the mesh, is refused and changes nothing.",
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
    members: flagOption("add, change and remove services as the config file now lists them"),
  },
  examples: ["reload", "reload my-agent.js --window 10s", "reload --members"],
  check: ({ module, window, members }, refuse) => {
    if (members === true && (module ?? window) !== undefined)
      refuse("--members takes neither a module nor --window", "members");
  },
  changes: true,
  touches: () => null,
  run: async ({ mesh }, { module, window, members }): Promise<Reloaded> =>
    members === true
      ? { modules: [], members: await reloadMembers(mesh) }
      : { modules: await mesh.reload(module, window === undefined ? {} : { windowMs: window }) },
  render: ({ modules, members }, style) =>
    members
      ? renderMembers(members)
      : modules.map((result) => renderReload(result, style)).join("\n"),
  failed: ({ modules }) => modules.some(({ outcome }) => outcome !== "reloaded"),
  changed: ({ modules, members = {} }) =>
    modules.some(({ outcome }) => outcome === "reloaded") ||
    Object.values(members).flat().length > 0,
});

function reloadMembers(mesh: Mesh): Promise<MemberChanges> {
  const reload = memberReloadOf(mesh);
  if (reload !== undefined) return reload(mesh);
  const text =
    "reload: this mesh is part of a program, and has no config file; call mesh.devices.services.reload there";
  throw new MeshError("MESH_UNSUPPORTED", text);
}

function renderMembers(changes: MemberChanges): string {
  const lines = (["added", "changed", "removed"] as const)
    .filter((change) => changes[change].length > 0)
    .map((change) => `${change}: ${changes[change].map(shownAddress).join(", ")}`);
  return lines.join("\n") || "the members are unchanged";
}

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
