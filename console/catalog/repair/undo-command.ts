/** `undo`: reverts the last change. */
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { RestartResult } from "../../../base/api/services/restart-api.ts";
import type { OperationsMet } from "../../command/blast-radius.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { meshCommandNamed } from "../../command/line.ts";
import { isNameIn } from "../../command/named-call.ts";
import { flagOption } from "../../command/parameters.ts";
import { lastUndoEntries, remember, takeLastUndoEntries } from "../../command/undo-entries.ts";
import { writtenCommand } from "../../command/written-command.ts";
import type { Step } from "../../operator/step-digest.ts";
import { renderSkipped } from "../../reports/skipped-agents.ts";
import { formatCount } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";

interface Undone {
  readonly dryRun: boolean;
  /** The reverted commands, newest first. */
  readonly undone: readonly string[];
  /** The inverse commands, each with its result. */
  readonly by: readonly {
    readonly command: string;
    readonly arguments: Readonly<Record<string, unknown>>;
    /** The inverse as a command line. */
    readonly line: string;
    readonly data: unknown;
  }[];
  /** Commands that were confirmed with the others but cannot be undone. */
  readonly kept: readonly string[];
}

/** `undo`. */
export const undoCommand: MeshCommand = meshCommand({
  name: "undo",
  help: "Undo the last change made from a console of this mesh.",
  details:
    "Only the last change is undone; if that is not possible, undo says so and leaves earlier changes alone. " +
    "Routes, circuits, the mode, freezing, thawing, scaling, forks and a restart's reset of stored states can be " +
    "undone; messages, operations, decisions and backups cannot. Commands confirmed together count as one " +
    "change. Nothing is undone while a change is in progress. In the REPL, undo asks first.",
  parameters: {
    dryRun: flagOption("show what would be done, without doing it"),
  },
  examples: ["undo", "undo --dry-run"],
  changes: ({ dryRun }) => dryRun !== true,
  asksFirst: true,
  run: async ({ mesh, commands, perform }, { dryRun = false }): Promise<Undone> => {
    const entries = dryRun ? lastUndoEntries(mesh) : await takeLastUndoEntries(mesh);
    const ways = entries.flatMap((entry) =>
      entry.inverse == null ? [] : [{ entry, ...keepingChanges(mesh, entry.inverse) }],
    );
    const by: Undone["by"][number][] = [];
    try {
      for (const { command, args } of ways) {
        const data = await perform(command, { ...args, ...(dryRun && { dryRun }) });
        const line = writtenCommand(meshCommandNamed(commands, command), args);
        by.push({ command, arguments: args, line, data });
      }
    } catch (error) {
      const left = ways.slice(by.length).map(({ entry }) => entry);
      if (!dryRun) await remember(mesh, left.reverse());
      throw error;
    }
    const undone = ways.map(({ entry }) => entry.command);
    const kept = entries.filter(({ inverse }) => inverse == null).map(({ command }) => command);
    return { dryRun, undone, by, kept };
  },
  render: renderUndone,
});

/** Adds the flag that keeps a named agent's later changes, which the stored inverse lacks. */
function keepingChanges(mesh: Mesh, inverse: Step): Step {
  const { command, args } = inverse;
  const isNamedReset = command === "restart" && isNameIn(mesh, String(args.address));
  return isNamedReset ? { command, args: { ...args, skipChanged: true } } : inverse;
}

function renderUndone({ dryRun, undone, by, kept }: Undone, style: Style): string {
  const ways = by.map(({ line }) => style.bold(line));
  const what = undone.length === 1 ? undone[0] : formatCount(undone.length, "change");
  const how = ways.length === 1 ? ` ${ways[0]}` : ways.map((way) => `\n- ${way}`).join("");
  const lines = dryRun
    ? [`Would undo ${what}:${how}${ways.length === 1 ? "; " : "\n"}nothing was done`]
    : [`${what} ${by.every(hasSkippedAll) ? "not undone" : "undone"}:${how}`];
  const stays = kept.map((each) => `${each} stays: it cannot be undone`);
  const skipped = by.flatMap(({ data }) => renderSkipped(Object(data), style));
  return [...lines, ...skipped, ...stays, ...(dryRun ? metBy(by) : [])].join("\n");
}

function hasSkippedAll({ data }: Undone["by"][number]): boolean {
  const { statesRestored, skipped }: Partial<RestartResult> = Object(data);
  return statesRestored === 0 && skipped !== undefined;
}

/** The dry runs' notes on in-flight operations, deduplicated because several inverses may affect the same ones. */
function metBy(by: Undone["by"]): Iterable<string> {
  return new Set(by.flatMap(({ data }) => (data as Partial<OperationsMet> | null)?.notes ?? []));
}
