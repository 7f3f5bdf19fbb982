/** `export`, `import`, `destroy` and `compact`: the owner's access to the data of named agents. */

import { existsSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Where } from "../../../base/api/named/queries.ts";
import type { ExportProgress } from "../../../base/api/named/transfer.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { HOW_TO_FINISH } from "../../../features/named/transfer/unfinished.ts";
import type { StoppedDirectory } from "../../../runtime/named/stopped-directory.ts";
import { pendingSnapshot } from "../../../storage/pending-restore.ts";
import {
  type Arguments,
  type MeshCommand,
  type MeshCommandSpec,
  type MeshSession,
  meshCommand,
  type Parameter,
  type Parameters,
} from "../../command/command.ts";
import { STANDARD_STREAM } from "../../command/file-streams.ts";
import type { CommandStreams } from "../../command/mesh-connection.ts";
import { onlyNamed } from "../../command/name-sorts.ts";
import {
  addressArgument,
  argument,
  flagOption,
  option,
  textOption,
} from "../../command/parameters.ts";
import { lines, text } from "../../command/values.ts";
import { type Probe, whereOf } from "../../command/where.ts";
import { NoMeshError } from "../../terminal/exit.ts";
import { formatCount, formatNumber, present } from "../../terminal/format.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** Characters of an export that are written at a time. */
const CHUNK_CHARACTERS = 256 * 1024;
/** What each line of an export ends in. */
const LINE_END = "}\n";
/** The directories in a data directory that hold earlier copies of its agents. */
const COPIES = /^(backups|frozen|forks|resets|journal\.aside-\d+)$/;

const KINDS: Parameter<string | undefined> = {
  ...textOption(
    "file",
    "the path of a module",
    "while no mesh runs: the kinds' module (default: the one that it last ran with)",
  ),
  file: "elsewhere",
};
const WHERE: Parameter<readonly string[] | undefined> = {
  ...option(
    "condition",
    lines("conditions such as owner=ada"),
    "only agents whose index fields match, as in find; can be repeated",
  ),
  repeats: true,
};
const WORKS_STOPPED = "Works on a running mesh, and on the data directory of a stopped one.";

/** What the commands work on, whether or not the mesh runs. */
interface DataSession extends Pick<MeshSession, "tell" | "streams"> {
  readonly agents: StoppedDirectory;
  readonly dataDir: string | undefined;
  readonly signal: AbortSignal | undefined;
}

type DataCommandSpec<P extends Parameters, Data> = Omit<MeshCommandSpec<P, Data>, "run"> & {
  readonly run: (session: DataSession, args: Arguments<P>) => Promise<Data>;
};

function dataCommand<const P extends Parameters, Data>(
  spec: DataCommandSpec<P, Data>,
): MeshCommand {
  return meshCommand<P, Data>({
    ...spec,
    run({ mesh, tell, streams, signal }, args) {
      const { named, dataDir } = mesh;
      if (named === undefined)
        throw new MeshError("MESH_UNKNOWN_KIND", `${spec.name}: this mesh has no named agents`);
      if (mesh.status().state === "frozen")
        throw new MeshError("MESH_FROZEN", `${spec.name}: the mesh is frozen; thaw it first`);
      const agents: StoppedDirectory = {
        export: named.export.bind(named),
        import: named.import.bind(named),
        destroy: named.destroy.bind(named),
        compact: named.compact.bind(named),
        find: (kind, where) => named.find(kind, where),
        deadLetters: () => mesh.deadLetters.list({ limit: Number.MAX_SAFE_INTEGER }).length,
      };
      return spec.run({ agents, dataDir, tell, streams, signal }, args);
    },
    async withoutMesh(dataDir, args, { tell, streams, cwd }) {
      const kinds = args.kinds === undefined ? undefined : resolve(cwd, args.kinds as string);
      // A mistyped directory must not look like one without agents.
      if (
        !existsSync(join(dataDir, "journal")) &&
        pendingSnapshot(dataDir) === undefined &&
        (spec.name !== "import" || kinds === undefined)
      ) {
        const advice = spec.name === "import" ? ", or begin a new one with --kinds FILE" : "";
        throw new NoMeshError(
          `no mesh has run in ${dataDir}: name its directory with --data${advice}`,
        );
      }
      const { withStoppedDirectory } = await import("../../../runtime/named/stopped-directory.ts");
      return withStoppedDirectory(dataDir, kinds, (agents) =>
        spec.run({ agents, dataDir, tell, streams, signal: undefined }, args),
      );
    },
  });
}

/** In the console `kind:*` selects a kind, whereas for a program `*` is a key like any other. */
function withoutWildcard(selection: string): string {
  return selection.replace(/^([^:]+):\*$/, "$1");
}

/** The option `where` for these conditions. */
async function conditionsOf(
  { agents }: DataSession,
  kind: string | undefined,
  words: readonly string[] | undefined,
): Promise<{ where?: Where }> {
  const has: Probe = async (field, comparison) => {
    for await (const _ of agents.find(kind as string, { [field]: comparison })) return true;
    return false;
  };
  return words === undefined ? {} : { where: await whereOf(words, has) };
}

/** `export [KIND | KIND:KEY] [--where …] [--to FILE]`. */
export const exportCommand: MeshCommand = dataCommand({
  name: "export",
  help: "Write named agents as lines of JSON, with their states, tables and schedules.",
  details: `Each agent is written as of one commit. Runs, subscriptions and remembered results are left out; a backup has those. ${WORKS_STOPPED}`,
  parameters: {
    selection: addressArgument(
      text("a kind, or kind:key").optional(),
      "a kind, or one agent (default: all)",
      onlyNamed("only named agents are exported; `backup` saves the states of all others"),
    ),
    where: WHERE,
    to: {
      ...textOption(
        "file",
        "the path of a file",
        "write this file, which only you can read, instead of stdout",
      ),
      file: "elsewhere",
    },
    kinds: KINDS,
  },
  examples: [
    "export --to all.jsonl",
    "export room",
    "export room --where owner=ada",
    "export room:lobby",
  ],
  changes: false,
  leastRole: "admin",
  streams: ({ to = STANDARD_STREAM }) => ({ output: to }),
  run: async (session, { selection: typed, where }): Promise<ExportProgress> => {
    const selection = typed === undefined ? undefined : withoutWildcard(typed);
    const { agents, signal, tell } = session;
    const streams = session.streams as CommandStreams;
    let progress: ExportProgress = { agents: 0, rows: 0, withRuns: 0 };
    const onProgress = (now: ExportProgress): void => {
      progress = now;
      tell?.(`exported ${formatNumber(now.agents)} agents`);
    };
    let chunk = "";
    for await (const line of agents.export(selection, {
      ...(await conditionsOf(session, selection, where)),
      signal,
      onProgress,
    })) {
      chunk += line;
      if (chunk.length < CHUNK_CHARACTERS) continue;
      // The line's end waits for the next chunk, so that `import` refuses the output of an export that fails.
      await streams.write(chunk.slice(0, -LINE_END.length));
      chunk = LINE_END;
    }
    await streams.write(chunk);
    return progress;
  },
  render: ({ agents, rows, withRuns, damaged = [] }, style) =>
    present([
      `Exported ${formatCount(agents, "agent")} and ${formatCount(rows, "row")}`,
      ...damaged.map((name) =>
        style.yellow(`${escapeControls(name)} is damaged, and was left out; see check`),
      ),
      withRuns > 0 &&
        style.yellow(
          `${formatCount(withRuns, "agent has", "agents have")} runs, which an export leaves out; see runs`,
        ),
    ]).join("\n"),
});

/** `import FILE [--replace [--force]] [--as KIND]`. */
export const importCommand: MeshCommand = dataCommand({
  name: "import",
  help: "Create or replace named agents from a file that export has written.",
  details:
    "A line needs only kind, key and state. An older version goes through migrate. The whole file is checked " +
    `first, and a mistake is reported with its line. Each agent is then committed. ${WORKS_STOPPED}`,
  parameters: {
    file: argument(
      text("the path of a file"),
      "a file with one object on each line, or - for stdin",
    ),
    replace: flagOption(
      "replace agents that exist, unless one has changed since its line's revision",
    ),
    force: flagOption("with --replace: replace those too"),
    as: textOption("kind", "the name of a kind", "import the agents as this kind"),
    dryRun: flagOption("check the file without changing anything"),
    kinds: KINDS,
  },
  examples: [
    "import seed.jsonl",
    "import fixed.jsonl --replace",
    "import rooms.jsonl --as channel",
  ],
  check: ({ replace, force }, refuse) => {
    if (force && !replace) refuse("--force needs --replace", "force");
  },
  changes: true,
  destroys: ({ replace }) => replace === true,
  streams: ({ file }) => ({ input: file }),
  ifInterrupted: ({ dryRun }) =>
    dryRun
      ? undefined
      : `The import was interrupted, and some agents may have been written. ${HOW_TO_FINISH}`,
  run: async ({ agents, streams, signal, tell }, { replace, force, as, dryRun = false }) => {
    async function* chunks(): AsyncIterable<Uint8Array> {
      for (let chunk = await streams?.read(); chunk !== undefined; chunk = await streams?.read())
        yield chunk;
    }
    const result = await agents.import(chunks(), {
      ...defined({ replace, force, as, dryRun, signal }),
      onProgress: ({ phase, agents: count }) => tell?.(`${phase}: ${formatNumber(count)} agents`),
    });
    return { ...result, dryRun };
  },
  render: ({ agents, rows, replaced, dryRun }, style) =>
    [
      `${style.green(dryRun ? "Would import" : "Imported")} ${formatCount(agents, "agent")} and ${formatCount(rows, "row")}` +
        (replaced > 0 ? `, replacing ${formatNumber(replaced)}` : ""),
      ...(agents === 0
        ? [style.yellow("Warning: the file has no agents; check the command that wrote it")]
        : []),
    ].join("\n"),
});

/** `destroy KIND:KEY`, or `destroy KIND [--where …]`. */
export const destroyCommand: MeshCommand = dataCommand({
  name: "destroy",
  help: "Delete named agents permanently, with their states, tables, schedules and dead letters.",
  details: `Asks first, unless --yes is given. There is no undo. If some agents cannot be deleted, or tested against --where, it deletes the others, names those and exits with 1. The bytes stay in the data directory's files until compact. ${WORKS_STOPPED}`,
  parameters: {
    selection: addressArgument(
      text("a kind, or kind:key"),
      "one agent, or a kind",
      onlyNamed("only named agents are destroyed; use restart --reset, or remove for a member"),
    ),
    where: WHERE,
    yes: flagOption("do not ask"),
    dryRun: flagOption("count the agents without changing anything"),
    kinds: KINDS,
  },
  examples: ["destroy room:lobby", "destroy room --where owner=ada --yes"],
  changes: true,
  destroys: true,
  needsYes: true,
  run: async (session, { selection, where, dryRun = false }) => {
    const selected = withoutWildcard(selection);
    const earlierLetters = session.agents.deadLetters();
    let erased = 0;
    const agents = await session.agents.destroy(selected, {
      ...(await conditionsOf(session, selected, where)),
      dryRun,
      signal: session.signal,
      onErased: (count) => {
        erased = count;
      },
      onProgress: (count) =>
        session.tell?.(`${dryRun ? "found" : "destroyed"} ${formatNumber(count)} agents`),
    });
    const deadLetters = Math.max(0, session.agents.deadLetters() - earlierLetters);
    return { selection, agents, dryRun, deadLetters, ...(erased > 0 && { erased }) };
  },
  render: ({ selection, agents, dryRun, deadLetters, erased }, style) =>
    present([
      `${dryRun ? "Would destroy" : "Destroyed"} ${formatCount(agents, "agent")} (${escapeControls(selection)})`,
      erased !== undefined &&
        `Erased ${formatCount(erased, "item")} (undelivered calls, quarantined data of conflicts, or copies for undo)`,
      erased !== undefined &&
        agents === 0 &&
        "No state was stored. A device or service stays in the mesh.",
      deadLetters > 0 &&
        style.yellow(
          `${formatCount(deadLetters, "call has become a dead letter", "calls have become dead letters")} meanwhile; see dead-letters`,
        ),
    ]).join("\n"),
});

/** `compact`. */
export const compactCommand: MeshCommand = dataCommand({
  name: "compact",
  help: "Rewrite the data directory's files, so that nothing destroyed or overwritten is left in them.",
  details:
    "Needs free space of about the size of agents.sqlite. Calls continue meanwhile. Backups, " +
    `frozen files and dead letters are reported, but not changed. With several nodes, run it on each. ${WORKS_STOPPED}`,
  parameters: { dryRun: flagOption("only report the copies that it would leave") },
  examples: ["compact"],
  changes: true,
  run: async ({ agents, dataDir, tell }, { dryRun = false }) => {
    tell?.("rewriting the store and the journal");
    if (!dryRun) await agents.compact();
    return {
      dryRun,
      copies: dataDir === undefined ? [] : copiesIn(dataDir),
      deadLetters: agents.deadLetters(),
    };
  },
  render: ({ dryRun, copies, deadLetters }, style) =>
    present([
      `${style.green(dryRun ? "Would compact" : "Compacted")} the store and the journal`,
      ...copies.map((path) =>
        style.yellow(
          `${escapeControls(path)} has earlier copies of the data; delete those that are too old`,
        ),
      ),
      deadLetters > 0 &&
        style.yellow(
          `${formatCount(deadLetters, "dead letter has", "dead letters have")} the arguments of failed calls; see dead-letters`,
        ),
    ]).join("\n"),
});

function copiesIn(dataDir: string): string[] {
  return readdirSync(dataDir, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && COPIES.test(entry.name))
    .map(({ name }) => join(dataDir, name))
    .concat(join(dataDir, "journal", "damaged"))
    .filter((path) => existsSync(path) && readdirSync(path).length > 0);
}
