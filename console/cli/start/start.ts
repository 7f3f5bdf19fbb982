/** The `start` command: boots a mesh in this process, serves its control socket, and drains it at the end. */

import type { Cut } from "../../../base/api/mesh/cut.ts";
import { defaultDataWaitMs, whenFree } from "../../../base/platform/deploys.ts";
import { readCut } from "../../../storage/freeze/cut-file.ts";
import { assertRestoreFinished, pendingSnapshot } from "../../../storage/pending-restore.ts";
import { type FrontEndCommand, frontEndCommand, type Parameter } from "../../command/command.ts";
import type { FrontEnd } from "../../command/front-end.ts";
import { flagOption, option, textOption } from "../../command/parameters.ts";
import {
  flagOf,
  hasOnlyKinds,
  NOT_SHARED,
  SETTINGS,
  type Settings,
} from "../../command/settings.ts";
import { lines } from "../../command/values.ts";
import { readTls, type TlsFiles } from "../../http/tls-files.ts";
import type { HttpPlan } from "../../http-front-end.ts";
import { isLoopback, type ListenAddress, writeAddress } from "../../process/listen-address.ts";
import { renderStatus, type StatusDocument } from "../../reports/status.ts";
import { ConfigError } from "../../terminal/exit.ts";
import { keepOwner } from "../data/keep-owner.ts";
import { reserveFor } from "../data/reserve.ts";
import type { ClientPlan } from "./client-server.ts";
import type { Config } from "./config.ts";
import { ReloadableConfig } from "./reload-members.ts";
import { readRun } from "./run-lines.ts";
import { runMesh } from "./running-mesh.ts";
import { watchKinds } from "./watch-kinds.ts";

/** Result of `start`. `status` is the final status, or undefined if the mesh never became ready. */
export interface StartOutcome {
  readonly exitCode: number;
  readonly status: StatusDocument | undefined;
  /** The session was interactive, so the final status is not printed. */
  readonly seen: boolean;
  /** `--run` has printed its own output. */
  readonly ran: boolean;
  /** The mesh stopped only because its kinds have changed. */
  readonly restarts: boolean;
}

/** `start [--config FILE] [--sectors N] …`. */
export const startCommand: FrontEndCommand = frontEndCommand({
  name: "start",
  help: "Start a mesh and open its REPL.",
  details:
    "Every option except --config, --run, --fresh, --beside, --no-repl and --no-http can also be set by a " +
    "variable (--log-file is MESH_LOG_FILE) or a key in the --config YAML file (log-file). Flags override " +
    "variables, and variables override the file. Without --agent, --kinds, --remote-kind or --docker, the agents replay measured latencies. On a " +
    "terminal, leaving the REPL (.exit, Ctrl-D) stops the mesh. From a pipe, commands are read line by line, and " +
    "the end of input stops the mesh unless --for is given; /dev/null never stops it. The mesh resumes with the " +
    "states and messages in its data directory (--fresh sets them aside). SIGINT and SIGTERM stop it gracefully " +
    "(exit code 0); a second signal stops it immediately (130, 143). With --json, the final status is printed as " +
    "one JSON document. By default, the dashboard and HTTP API listen on this machine only and require the token " +
    "in the printed URL. If the default port is in use, another is chosen. Remote access requires a login, and " +
    "TLS 1.3 (--tls-cert, --tls-key) unless --http-plain is given. " +
    "With --run, stdin is not read: the commands run in order on the new " +
    "mesh, which then stops gracefully, or keeps running for the time of --for. Each command prints what it " +
    'would in a REPL. With --json, each prints one line, {"command": …} with its data fields, and there is no ' +
    "final status (use --run status for one). Exit code 1 if a command failed or could not run.",
  parameters: startParameters(),
  examples: [
    "start",
    "start --sectors 10 --clusters 10 --agents 30 --agent ./my-agent.js",
    "start --kinds ./kinds.ts",
    "start --remote-kind lamp",
    "start --config mesh.yaml --no-repl",
    "start --for 10s --no-repl --json",
    "start --thaw .mesh-30k/frozen/2026-11-24T19-55-50.728Z.mesh --workers 8",
    `start --no-repl --json --run "cascade sync --strategy wave --count 50" --run kpis`,
  ],
  run: start,
  render: ({ status, seen, ran }, style) =>
    status === undefined || seen || ran ? "" : renderStatus(status, style),
  toJson: ({ status, ran }) => (ran ? undefined : status),
  exitCode: ({ exitCode }) => exitCode,
});

async function start(
  frontEnd: FrontEnd,
  args: Readonly<Record<string, unknown>>,
): Promise<StartOutcome> {
  const { config: file, noRepl, noHttp, fresh, beside, run = [], ...flags } = args;
  const typed = readRun(frontEnd, run as readonly string[]);
  const reloadable = new ReloadableConfig({
    flags: {
      ...flags,
      // --run turns the REPL off.
      ...((noRepl === true || typed.length > 0) && { repl: false }),
      ...(noHttp === true && { http: "off" }),
    },
    env: frontEnd.env,
    cwd: frontEnd.cwd,
    file: file as string | undefined,
    beside: beside === true,
  });
  const config = reloadable.current;
  const { settings, sources, variables } = config;
  const http = httpPlan(settings, sources.http !== "default", typed.length > 0);
  const clients = clientPlan(config);
  const reloadMembers = reloadable.reloadMembers.bind(reloadable);
  const begin = { fresh: fresh === true, http, clients, variables, reloadMembers, lines: typed };
  // The config file may name another directory than the command line.
  using _ = keepOwner(frontEnd, settings.data);
  const from = await startingCut(settings, begin.fresh);
  const sized = from === undefined ? withReserve(settings, begin.fresh) : sizedLike(from, config);
  const first = { ...begin, ...(from && { from }) };
  if (settings.watch !== true || settings.kinds === undefined)
    return await runMesh(frontEnd, sized, first);
  // The mesh itself watches only agent modules.
  const watched = { ...sized, watch: settings.agent !== undefined };
  return await watchKinds(frontEnd, settings.kinds, (changed, isFirst) => {
    const {
      settings: { remoteKinds },
      variables,
    } = reloadable.current;
    const plan = isFirst ? first : { ...begin, fresh: false, variables };
    return runMesh(frontEnd, { ...watched, remoteKinds }, plan, changed);
  });
}

/** The snapshot of `--thaw`, or that of a restored backup. It is read here because it determines the default sizes. */
async function startingCut(
  { data, dataWait, thaw }: Settings,
  isFresh: boolean,
): Promise<Cut | undefined> {
  // Before this start adds files, which would keep the restore from being repeated.
  await whenFree(
    () => assertRestoreFinished(data),
    "MESH_DATA_IN_USE",
    dataWait ?? defaultDataWaitMs(),
  );
  const file = thaw ?? (isFresh ? undefined : pendingSnapshot(data));
  return file === undefined ? undefined : readCut(file);
}

/** The HTTP settings. With `--run`, HTTP is off unless an address is given or devices have to join. */
function httpPlan(settings: Settings, isNamed: boolean, isScript: boolean): HttpPlan | undefined {
  const { http, httpTokenFile, httpName } = settings;
  if (http === "off" || (isScript && !isNamed && settings.remoteKinds === undefined))
    return undefined;
  const tls = tlsOf(settings, http, "http");
  return { address: http, tokenFile: httpTokenFile, isNamed, name: httpName, tls };
}

/** Where clients are served, if anywhere. */
function clientPlan({ settings, sources }: Config): ClientPlan | undefined {
  const { clients, clientAuth, clientTokenFile, kinds, remoteKinds } = settings;
  if (clients === undefined && [sources.clientAuth, sources.clientTokenFile].some(isFlagSource))
    throw new ConfigError(["clients: expected the address for clients, such as 7301, got none"]);
  if (clients === undefined || clients === "off") return undefined;
  if ((kinds ?? remoteKinds) === undefined)
    throw new ConfigError(["kinds: required with clients, got none"]);
  if (clientAuth !== undefined && clientTokenFile !== undefined)
    throw new ConfigError(["client-auth, client-token-file: expected one of them, got both"]);
  return { address: clients, tls: tlsOf(settings, clients, "clients") };
}

/** Variables and files may be shared with meshes that serve no clients, but a flag is meant for this one. */
function isFlagSource(source: string): boolean {
  return source.startsWith("--");
}

/** Reads the TLS files. A non-loopback address requires them, unless `--http-plain` is set. */
function tlsOf(
  { tlsCert, tlsKey, httpPlain }: Settings,
  { host }: ListenAddress,
  option: string,
): TlsFiles | undefined {
  if (tlsCert !== undefined && tlsKey !== undefined) return readTls(tlsCert, tlsKey);
  if (tlsCert !== undefined || tlsKey !== undefined) {
    const [given, missing] = tlsCert === undefined ? ["key", "cert"] : ["cert", "key"];
    throw new ConfigError([`tls-${missing}: required with tls-${given}, got none`]);
  }
  if (isLoopback(host) || httpPlain === true) return undefined;
  throw new ConfigError([
    `${option}: expected --tls-cert and --tls-key with ${JSON.stringify(host)}, which is not a loopback address, got ` +
      "neither: remote access requires TLS 1.3",
  ]);
}

/** Adds the default growth reserve, unless one is set. */
function withReserve(settings: Settings, isFresh: boolean): Settings {
  if (settings.growth !== undefined || hasOnlyKinds(settings)) return settings;
  const { sectors, clusters: clustersPerSector, agents: agentsPerCluster, data, join } = settings;
  const size = { sectors, clustersPerSector, agentsPerCluster };
  return { ...settings, growth: reserveFor(size, data, { isFresh, isNode: join !== undefined }) };
}

/** Takes the sizes that were not set from the frozen mesh. */
function sizedLike({ topology }: Cut, { settings, sources }: Config): Settings {
  const { sectors, clustersPerSector: clusters, agentsPerCluster: agents } = topology;
  return {
    ...settings,
    ...(sources.sectors === "default" && { sectors }),
    ...(sources.clusters === "default" && { clusters }),
    ...(sources.agents === "default" && { agents }),
  };
}

/** The settings as flags. config.ts parses their values, because it knows the source of each. */
function startParameters(): Record<string, Parameter> {
  const settings: Record<string, Parameter> = {};
  for (const [key, { help, value, fallback, alias }] of Object.entries(SETTINGS)) {
    // Boolean settings are flags without a value, and come last.
    if (value === "true|false") continue;
    const standard = fallback === undefined ? "" : ` (default: ${shown(key, fallback)})`;
    settings[key] = textOption(value, value, help + standard);
    if (alias !== undefined)
      settings[alias] = textOption(value, value, `alias of --${flagOf(key)}`);
  }
  const repeated = (value: string, help: string): Parameter => ({
    ...option(value, lines(`${value}s`), help),
    repeats: true,
  });
  return {
    config: textOption(
      "file",
      "the path of a YAML file",
      "YAML file of settings; relative paths in it resolve against its directory",
    ),
    ...settings,
    remoteKind: repeated("kind", "alias of --remote-kinds; can be repeated"),
    run: repeated("command", "run a command on the new mesh; can be repeated"),
    fresh: flagOption("set aside the states and messages in the data directory, and start empty"),
    beside: flagOption(
      `run alongside a mesh with the same variables and config file, ignoring its ${NOT_SHARED.map(flagOf).join(", ")}`,
    ),
    docker: flagOption(SETTINGS.docker.help),
    httpPlain: flagOption(SETTINGS.httpPlain.help),
    requireLogin: flagOption(SETTINGS.requireLogin.help),
    watch: flagOption(SETTINGS.watch.help),
    logBodies: flagOption(SETTINGS.logBodies.help),
    noRepl: flagOption("do not read commands from stdin"),
    noHttp: flagOption("do not serve the dashboard or the HTTP API"),
  };
}

function shown(key: string, fallback: unknown): string {
  if (key === "http") return writeAddress(fallback as ListenAddress);
  return key === "drain" ? `${Number(fallback) / 1_000}s` : String(fallback);
}
