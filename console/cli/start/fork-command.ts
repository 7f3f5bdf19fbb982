/** `fork`: runs a copy of a mesh in a separate process, alongside the original. */

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { Cut } from "../../../base/api/mesh/cut.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { writeCut } from "../../../storage/freeze/cut-file.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { countOption, textOption } from "../../command/parameters.ts";
import { type Settings, variableOf } from "../../command/settings.ts";
import { text } from "../../command/values.ts";
import { ControlClient } from "../../control/control-client.ts";
import { programScript } from "../../process/program.ts";
import { pidPath, socketPath } from "../../process/socket-path.ts";
import { type Variables, variablesOf } from "../../process/start-variables.ts";
import { ConsoleError, NoMeshError, type UsageError, usageError } from "../../terminal/exit.ts";
import { formatDuration } from "../../terminal/format.ts";
import { readConfig } from "./config.ts";
import { traceAgent } from "./mesh-options.ts";

/** Timeout for a copy to become ready, ms. */
const BOOT_MS = 120_000;
const POLL_MS = 20;
const MAX_FORKS = 1000;
/** The subdirectory of a data directory that holds its copies. */
const FORKS = "forks";

/** A copy that runs, or one that was told to stop. */
type Outcome = Running | { readonly id: string; readonly stopping: number };

interface Running {
  readonly id: string;
  readonly pid: number;
  readonly data: string;
  readonly socket: string;
  readonly from: string;
  /** How long the original was paused for the snapshot, ms; absent when forking from a file. */
  readonly stoodMs?: number;
}

/** Settings that a copy does not inherit: its size comes from the snapshot, and it runs until it is stopped. */
const NOT_COPIED: readonly (keyof Settings)[] = [
  "sectors",
  "clusters",
  "agents",
  "classes",
  "growth",
  "for",
];

/** Settings of the copy given on the command. */
interface Overrides {
  readonly agent?: string | undefined;
  readonly workers?: number | undefined;
  readonly config?: string | undefined;
}

/** `fork`, `fork FILE`, `fork --stop ID`. */
export const forkCommand: MeshCommand = meshCommand({
  name: "fork",
  help: "Run a copy of the live mesh, or of a frozen one, in a separate process.",
  details:
    "Without a file, the mesh pauses for a snapshot and resumes, and the copy starts from that snapshot. The " +
    "copy has the same agents and settings, except for the HTTP address, store, nodes and log file. Settings in " +
    "--config override them. The copy has its own data directory, socket and log under forks/ in the data directory, " +
    "and runs until stopped, even if this terminal closes. Its agents repeat their external side effects, so " +
    "fork only when that is safe. With a file, no running mesh is needed; agents and settings then come from " +
    "--agent, --config and MESH_* variables.",
  parameters: {
    file: {
      schema: text("the path of a file").optional(),
      help: "file of a frozen mesh (default: the running mesh)",
      place: "positional",
      file: "reads",
      fromText: (written) => resolve(written),
    },
    agent: {
      schema: text("the path of a module").optional(),
      help: "module that defines the agents' behavior, as for start",
      value: "module.js",
      fromText: (written) => resolve(written),
    },
    workers: countOption(1, 254, "number of worker threads"),
    config: {
      schema: text("the path of a YAML file").optional(),
      help: "YAML file of settings that override the original's",
      value: "file",
      fromText: (written) => resolve(written),
    },
    stop: textOption("id", "such as fork-1", "stop this copy"),
  },
  examples: ["fork", "fork frozen.mesh --agent ./my-agent.js", "fork --stop fork-1"],
  check: ({ file, stop }, refuse) => {
    if (file !== undefined && stop !== undefined) refuse("<file> and --stop cannot be combined");
  },
  changes: true,
  // These arguments run code chosen by the caller.
  destroys: ({ agent, config }) => agent !== undefined || config !== undefined,
  touches: ({ file, stop }) => (file === undefined && stop === undefined ? "all" : null),
  inverse: (_args, outcome: Outcome) =>
    "stopping" in outcome ? undefined : { command: "fork", args: { stop: outcome.id } },
  run: async ({ mesh, tell }, { file, stop, ...named }): Promise<Outcome> => {
    if (mesh.dataDir === undefined)
      throw new ConsoleError(
        "CONSOLE_FORK",
        "fork: this mesh has no data directory to put copies in",
      );
    const dataDir = resolve(mesh.dataDir);
    if (stop !== undefined) return stopFork(dataDir, stop);
    const settings = settingsOf(named, mesh);
    if (file !== undefined) return forkFile(dataDir, file, settings);
    const { cut, stoodMs } = await mesh.liveCut();
    tell?.(`the mesh resumed after ${formatDuration(stoodMs)}; starting its copy`);
    return { ...(await startFork(dataDir, cut, settings)), stoodMs };
  },
  withoutMesh: (dataDir, { file, stop, ...named }) => {
    if (stop !== undefined) return stopFork(dataDir, stop);
    return file === undefined ? undefined : forkFile(dataDir, file, settingsOf(named));
  },
  render: (outcome: Outcome, style) =>
    "stopping" in outcome
      ? `${outcome.id} is stopping (process ${outcome.stopping})`
      : `${style.bold(outcome.id)} runs alongside the original, from ${outcome.from}\n` +
        (outcome.stoodMs === undefined
          ? ""
          : `the original was paused for ${formatDuration(outcome.stoodMs)}\n`) +
        `process ${outcome.pid}; to attach: mesh-30k attach --data ${outcome.data}\n` +
        `To stop: mesh-30k fork --stop ${outcome.id}`,
});

/** The copy's settings as variables: the running mesh's, if any, overridden by the command's arguments. */
function settingsOf({ agent, workers, config }: Overrides, mesh?: Mesh): Variables {
  const sources = { flags: { agent, workers }, env: {}, cwd: process.cwd(), file: config };
  const { variables } = readConfig(sources);
  if (mesh === undefined) return variables;
  const hasAgent = variableOf("agent") in variables;
  return { ...(variablesOf(mesh) ?? (hasAgent ? {} : agentOf(mesh))), ...variables };
}

/** The agent settings, as variables, of a mesh that was created through the API. Throws CONSOLE_FORK if unknown. */
export function agentOf({ modules, agentOptions, named }: Mesh): Variables {
  const [module, ...others] = modules;
  const isTrace = module === traceAgent().href;
  if (named !== undefined)
    throw new ConsoleError(
      "CONSOLE_FORK",
      "fork: this mesh is part of your app, which fork cannot start: take a backup, restore it into another directory, and start the app there",
    );
  if (others.length > 0 || !module.startsWith("file:") || (agentOptions !== undefined && !isTrace))
    throw new ConsoleError(
      "CONSOLE_FORK",
      "fork: this mesh was created by a program, so its agent modules are unknown: give them with --agent or --config",
    );
  if (!isTrace) return { [variableOf("agent")]: fileURLToPath(module) };
  const { traces } = (agentOptions ?? {}) as { readonly traces?: string };
  return traces === undefined ? {} : { [variableOf("traces")]: traces };
}

async function forkFile(dataDir: string, file: string, settings: Variables): Promise<Running> {
  const from = resolve(file);
  if (!existsSync(from)) throw new ConsoleError("CONSOLE_NO_FILE", `fork: ${from} does not exist`);
  return startFork(dataDir, from, settings);
}

/** Starts a copy from a file or a snapshot, in a new directory that is removed if the start fails. */
async function startFork(
  dataDir: string,
  source: string | Cut,
  settings: Variables,
): Promise<Running> {
  const { id, data } = newDirectory(join(dataDir, FORKS));
  try {
    const from = typeof source === "string" ? source : join(data, "from.mesh");
    if (typeof source !== "string") await writeCut(from, source);
    const unset = Object.fromEntries(NOT_COPIED.map((key) => [variableOf(key), ""]));
    const script = programScript();
    if (script === undefined)
      throw new ConsoleError("CONSOLE_NO_PROGRAM", "fork: runtime/index.js was not found");
    const log = join(data, "fork.log");
    const logFile = openSync(log, "w", 0o600);
    const words = [script, "start", "--thaw", from, "--data", data, "--beside", "--no-repl"];
    const child = spawn(process.execPath, words, {
      detached: true,
      stdio: ["ignore", "ignore", logFile],
      // Pass settings as variables, because every user on the machine can read command-line flags.
      env: { ...process.env, ...settings, ...unset },
    });
    closeSync(logFile);
    await untilReady(child, log);
    child.unref();
    return { id, pid: child.pid as number, data, socket: socketPath(data, process.env), from };
  } catch (error) {
    rmSync(data, { recursive: true, force: true });
    throw error;
  }
}

/** Claims the lowest free fork number by creating its directory. */
function newDirectory(forks: string): Pick<Running, "id" | "data"> {
  mkdirSync(forks, { recursive: true, mode: 0o700 });
  for (let number = 1; number <= MAX_FORKS; number++) {
    const id = `fork-${number}`;
    const data = join(forks, id);
    try {
      mkdirSync(data, { mode: 0o700 });
      return { id, data };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    }
  }
  throw new ConsoleError("CONSOLE_FORKS", `${forks} has ${MAX_FORKS} copies: remove some`);
}

/** Resolves when the copy logs that it is ready. Otherwise rejects with its last log line. */
async function untilReady(child: ChildProcess, log: string): Promise<void> {
  for (let waitedMs = 0; waitedMs < BOOT_MS; waitedMs += POLL_MS) {
    if (/^mesh ready/m.test(readFileSync(log, "utf8"))) return;
    if (hasEnded(child)) throw notStarted("the copy failed to start", log);
    await sleep(POLL_MS);
  }
  child.kill("SIGKILL");
  while (!hasEnded(child)) await sleep(POLL_MS);
  throw notStarted("the copy was not ready in time", log);
}

function hasEnded({ exitCode, signalCode }: ChildProcess): boolean {
  return exitCode !== null || signalCode !== null;
}

function notStarted(what: string, log: string): ConsoleError {
  const last = readFileSync(log, "utf8").trimEnd().split("\n").at(-1) ?? "";
  return new ConsoleError("CONSOLE_FORK", `fork: ${what}: ${last}`);
}

function noFork(why: string): UsageError {
  return usageError("fork", `stop: ${why}`, "stop");
}

async function stopFork(dataDir: string, id: string): Promise<Outcome> {
  const forks = join(dataDir, FORKS);
  const data = join(forks, id);
  if (!/^fork-\d+$/.test(id) || !existsSync(pidPath(data)))
    throw noFork(`expected a running copy under ${forks}, got ${JSON.stringify(id)}`);
  // Get the pid from the copy itself: a stale pid file may name another process by now.
  const copy = await ControlClient.connect(data, process.env).catch((error) => {
    throw error instanceof NoMeshError ? noFork(`${id} has already stopped`) : error;
  });
  copy.close();
  process.kill(copy.pid, "SIGTERM");
  return { id, stopping: copy.pid };
}
