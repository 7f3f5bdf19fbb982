/** `freeze` and `thaw`: pause and resume a mesh. */
import { resolve } from "node:path";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import {
  describeLateWorkers,
  type FreezeResult,
  type ThawResult,
} from "../../../base/api/services/freeze-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { flagOption, scopeArgument } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import {
  formatBytes,
  formatContents,
  formatCount,
  formatDuration,
  formatNumber,
} from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";

/** The scope that is the whole mesh. */
const ALL = "all";

/** `freeze [scope]`. */
export const freezeCommand: MeshCommand = meshCommand({
  name: "freeze",
  help: "Pause all agents, or a sector, cluster, role or agent, between messages, and save the state.",
  details:
    "Messages stay queued, and TTLs and timers pause. Planned acts are withdrawn from connected devices; the output " +
    "counts the outside agents that may still act. Freezing the whole mesh saves its state to a file under " +
    "frozen/ in the data directory; start --thaw FILE resumes from it elsewhere. A part of the mesh is frozen in " +
    "memory only, and operations skip it. Exit code 1 if a worker did not pause in time; the output names it, " +
    "and it pauses as soon as it can. Over HTTP and MCP, --to can only name a new file under frozen/.",
  parameters: {
    scope: {
      ...scopeArgument(
        text("`all` or an address").optional(),
        "all (default), or a sector, a cluster, a role, an export that children run, or an agent such as service:auth",
      ),
      takesExport: true,
    },
    to: {
      schema: text("the path of a file").optional(),
      help: "save the state to this file (relative to the mesh's working directory)",
      value: "file",
      file: "writes",
    },
    noFile: flagOption("do not save the state to a file"),
  },
  examples: [
    "freeze",
    "freeze sector-7",
    "freeze service:auth",
    "freeze --to /mesh/frozen/before-the-change.mesh",
  ],
  changes: true,
  check: ({ to, noFile }, refuse) => {
    if (to !== undefined && noFile === true) refuse("--to and --no-file cannot be combined");
  },
  run: ({ mesh }, { scope, to, noFile }): Promise<FreezeResult> => {
    const file = noFile === true ? false : to && resolve(to);
    return mesh.freeze(scope, file === undefined ? {} : { file });
  },
  render: renderFreeze,
  inverse: (_args, { scope }) => ({ command: "thaw", args: { scope } }),
  failed: ({ late }) => late.length > 0,
  // Late workers still pause, so this is a change even when it fails.
  changed: () => true,
});

function renderFreeze(result: FreezeResult, style: Style): string {
  const { scope, agents, barrierMs, late, preserved, suspended, unstopped } = result;
  const isAll = scope === ALL;
  const what = isAll ? "MESH FROZEN" : `${scope} FROZEN`;
  const lines = [
    style.bold(what),
    `${isAll ? "All " : ""}${formatCount(agents, "agent")} paused`,
    ...(unstopped === undefined
      ? []
      : [
          style.red(
            `${formatCount(unstopped, "outside agent")} could not be stopped, and may still act at T`,
          ),
        ]),
    ...(preserved?.file === undefined ? [] : [`State preserved to ${preserved.file}`]),
    `To resume: mesh.thaw(${isAll ? "" : JSON.stringify(scope)})`,
  ];
  const facts = [`paused within ${formatDuration(barrierMs)}`];
  if (suspended > 0) facts.push(`${formatNumber(suspended)} turns suspended in await`);
  if (preserved !== undefined) {
    const { snapshots, named, messages, bytes, losingState, unkept } = preserved;
    facts.push(formatContents(named, snapshots, messages));
    for (const what of ["events", "timers", "children", "operations"] as const)
      if (preserved[what] > 0) facts.push(`${formatNumber(preserved[what])} ${what}`);
    if (unkept > 0)
      facts.push(`${formatNumber(unkept)} timers, children and events cannot be preserved`);
    if (bytes !== undefined) facts.push(formatBytes(bytes));
    if (losingState > 0)
      facts.push(`${formatNumber(losingState)} agents without a snapshot would lose their state`);
    if (preserved.file === undefined) facts.push("in this process only");
  }
  lines.push(style.dim(facts.join("; ")));
  if (late.length > 0) lines.push(style.red(`${describeLateWorkers(late)}; no state is preserved`));
  return lines.join("\n");
}

/** Adds what was frozen before and what still is. The whole mesh comes first, because freezing it clears the parts. */
type Thawed = ThawResult & {
  readonly frozen: readonly string[];
  readonly still: readonly string[];
};

function frozenIn(mesh: Mesh): readonly string[] {
  return (mesh.status().frozen ?? []).map(({ scope }) => scope);
}

/** `thaw [scope]`. */
export const thawCommand: MeshCommand = meshCommand({
  name: "thaw",
  help: "Resume everything that is frozen, or one part.",
  details: "To resume from the file of a frozen mesh, use start --thaw FILE.",
  parameters: {
    scope: {
      ...scopeArgument(
        text("`all` or an address").optional(),
        "all (default), or a part that was frozen separately",
      ),
      takesExport: true,
    },
  },
  examples: ["thaw", "thaw sector-7"],
  changes: true,
  // Thawing `all` affects only what is frozen, which may be a part of the mesh or nothing.
  touches: ({ scope = ALL }, mesh) => (scope === ALL ? frozenIn(mesh) : scope),
  // Thawing needs more privilege than freezing, because the freeze had a reason.
  destroys: true,
  run: async ({ mesh }, { scope = ALL }): Promise<Thawed> => {
    const all = frozenIn(mesh);
    const thawed = await mesh.thaw(scope);
    const frozen = scope === ALL ? all : [scope];
    // Other nodes report their thaw about a second later, so filter out the thawed scopes here.
    return { ...thawed, frozen, still: frozenIn(mesh).filter((part) => !frozen.includes(part)) };
  },
  render: ({ agents, stoodMs, frozen, still }, style) =>
    [
      style.bold(
        frozen.length === 0 || frozen.includes(ALL) ? "MESH THAWED" : `${frozen.join(", ")} THAWED`,
      ),
      `${formatCount(agents, "agent")} resumed after ${formatDuration(stoodMs)}`,
      ...(still.length > 0 ? [`still frozen: ${still.join(", ")}`] : []),
    ].join("\n"),
  inverse: (_args, { frozen }) => {
    const ways = frozen.map((scope) => ({ command: "freeze", args: { scope } }));
    // Another node's frozen scopes may not be known here yet.
    return ways.length > 0 ? ways : undefined;
  },
});
