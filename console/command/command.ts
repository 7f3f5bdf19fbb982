/**
 * The command model. A command is defined once: name, typed parameters, action and rendering. The CLI, the REPL, the
 * control socket, `--help`, `--json` and completion all derive from that definition, so a new front end needs no change
 * to the commands.
 *
 *   text ──arguments.ts──▶ values ──run──▶ data ──render──▶ text for people
 *   JSON ─────────────────▶ values ──run──▶ data ─────────▶ JSON for machines
 *
 * The required role depends on the arguments ({@link needOf}): observe to read, operate to change the mesh, and admin
 * plus step-up authentication to destroy. operator/authorizer.ts enforces this for every front end.
 */

import { UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AgentSelection } from "../../base/api/mesh/operation-api.ts";
import type { ConflictLog } from "../../base/api/services/conflict-log.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { expectedAgent, isTreeSelection } from "../../base/coordination/topology/address.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";
import { maskLogin } from "../../base/platform/logging/mask-login.ts";
import { withoutSecrets } from "../operator/audit-entry.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import type { Caller, Need, Role } from "../operator/role.ts";
import type { Step } from "../operator/step-digest.ts";
import { usageError } from "../terminal/exit.ts";
import { shortened } from "../terminal/format.ts";
import { withShownNames } from "../terminal/names.ts";
import type { Style } from "../terminal/style.ts";
import { childrenOfExport, withResolvedNames } from "./agent-names.ts";
import {
  blastRadius,
  isBlastRadius,
  renderBlastRadius,
  type Touched,
  targetOf,
} from "./blast-radius.ts";
import type { FrontEnd } from "./front-end.ts";
import type { CommandStreams, LaterResult, MeshConnection } from "./mesh-connection.ts";
import type { Refusals } from "./name-sorts.ts";
import { forNamedAgents } from "./named-arguments.ts";
import { flagOption } from "./parameters.ts";
import { splitSelection } from "./selection.ts";
import { schemaOf, type ValueType } from "./values.ts";

/** How a command uses a file argument. `elsewhere` means that the file need not be a frozen mesh. */
export type FileUse = "reads" | "writes" | "elsewhere";

/** One argument of a command. */
export interface Parameter<T = unknown> {
  /** Whether an address may also be a role, or a group of several clusters. */
  readonly takesRole?: true;
  /** Whether an address may also be an export, which stands for the children that run it. */
  readonly takesExport?: true;
  /** The sorts of agents that the command does not apply to. */
  readonly refuses?: Refusals;
  readonly schema: ValueType<T>;
  readonly help: string;
  /**
   * Makes the argument positional. `rest` takes all remaining words. `word` takes the next word if it matches the
   * schema exactly, and can also be given as `--name`.
   */
  readonly place?: "positional" | "rest" | "word";
  /** Whether the argument is omitted, given these flags and remaining words. If not, it is required. */
  readonly isLeftOut?: (flags: readonly string[], words: readonly string[]) => boolean;
  /** May be given several times; the schema then takes a list. */
  readonly repeats?: boolean;
  /** It may be a list of selections. Of a repeated flag, only the last counts. */
  readonly isList?: boolean;
  /** The flag's value may be several words without quotes, such as `in 10 minutes`. */
  readonly takesWords?: boolean;
  /** Placeholder for the value in help, such as `N`. A parameter without one is a boolean flag. */
  readonly value?: string;
  /** Converts command-line text to a value, for arguments that are not plain text (messages). */
  readonly fromText?: (text: string) => unknown;
  /** On a command line it is always JSON, even if its value is text. */
  readonly isJson?: boolean;
  /** For a `rest` argument whose separate words matter. Undefined leaves them to be joined. */
  readonly fromWords?: (
    words: readonly string[],
    given: Readonly<Record<string, unknown>>,
  ) => unknown;
  /** Source of tab completions. A `part` is a group with `max`, or a cluster's role with `max`. A `role` may be a kind. */
  readonly complete?: "address" | "worker" | "part" | "role" | "command" | readonly string[];
  /** The argument names a file on the mesh's machine. named-file.ts restricts it for remote callers. */
  readonly file?: FileUse;
  /** A keyword accepted in place of a file name. */
  readonly orWord?: string;
}

/** The arguments of a command by name; a parameter whose schema takes undefined is optional. */
export type Parameters = Readonly<Record<string, Parameter>>;

/** The values that a command gets, typed by its parameters. */
export type Arguments<P extends Parameters> = {
  readonly [Name in keyof P]: P[Name] extends Parameter<infer T> ? T : never;
};

/** Context of a mesh command. It runs in the mesh's process, whichever front end called it. */
export interface MeshSession {
  readonly mesh: Mesh;
  /** Reports progress to the caller, if the caller listens. */
  readonly tell?: ((progress: string) => void) | undefined;
  /** Aborts when the caller disconnects or cancels. */
  readonly signal: AbortSignal;
  /** The command table that {@link perform} uses. */
  readonly commands: readonly Command[];
  /**
   * Runs another command on this mesh and returns its data as plain JSON. The nested command is authorized separately,
   * and `undo` reverts it together with the rest of the request.
   */
  readonly perform: (command: string, args: Record<string, unknown>) => Promise<unknown>;
  /** The caller and the gate; absent when commands are not authorized (a mesh embedded in a program). */
  readonly watch?: CommandWatch | undefined;
  /** Present for a command with {@link MeshCommandSpec.streams}. */
  readonly streams?: CommandStreams | undefined;
  /** Present at a terminal's prompt. A command may then return before a long wait, and pass its final result here. */
  readonly onLater?: ((later: LaterResult) => void) | undefined;
}

/** The caller of a command, and the gate that authorizes it. */
export interface CommandWatch {
  readonly authorizer: Authorizer;
  readonly caller: Caller;
  /** True for repeated polling by a screen, as opposed to a user's request. */
  readonly isWatch?: boolean;
}

/** The caller of a command that runs without a mesh. */
export interface Asker extends Pick<MeshSession, "tell"> {
  readonly env: NodeJS.ProcessEnv;
}

/** What a command gets while no mesh runs. */
export interface OfflineSession extends Asker, Pick<MeshSession, "streams"> {
  /** The directory of the command line. */
  readonly cwd: string;
  /** Opens the conflict log read-only until `read` has finished. Rejects with CONSOLE_NO_LOG if there is none. */
  readLog<T>(read: (log: ConflictLog) => Promise<T>): Promise<T>;
}

interface CommandWords<P extends Parameters> {
  readonly name: string;
  /** One sentence. */
  readonly help: string;
  /** The heading under which `help` lists the command. Set by the command table. */
  readonly group?: string;
  /** Extra text for the command's `--help`. */
  readonly details?: string;
  readonly parameters: P;
  readonly examples: readonly string[];
  /** Validates the arguments in combination. `refuse` throws a UsageError, which may name the invalid argument. */
  check?(args: Arguments<P>, refuse: (problem: string, field?: string) => never): void;
}

/** The files that a command reads and writes. `-` is stdin or stdout. */
export interface StreamPaths {
  readonly input?: string;
  readonly output?: string;
}

/** What {@link meshCommand} takes. */
export interface MeshCommandSpec<P extends Parameters, Data> extends CommandWords<P> {
  /** Whether the command changes the mesh, optionally depending on the arguments. */
  readonly changes: boolean | ((args: Arguments<P>) => boolean);
  /**
   * Whether the command is destructive: it ends something, resumes frozen agents, or changes who is trusted. It then
   * requires the admin role and a step-up. Ignored for read-only calls.
   */
  readonly destroys?: boolean | ((args: Arguments<P>) => boolean);
  /** Whether a non-destructive change still requires a step-up because it affects the whole mesh. */
  readonly actsOnAll?: (args: Arguments<P>) => boolean;
  /** The REPL shows its dry run and waits for a yes, even when it is typed as a command. */
  readonly asksFirst?: boolean;
  /** So does the command line. Both run it at once with its argument `yes`. It needs its own `dryRun`. */
  readonly needsYes?: boolean;
  /** What a person at a terminal has to confirm, as a sentence; undefined if nothing. A script is never asked. */
  readonly question?: (
    args: Arguments<P>,
    mesh: Pick<MeshConnection, "size" | "call">,
  ) => Promise<string | undefined>;
  /** The mesh stops after it; a console in another process waits for that. */
  readonly endsMesh?: (args: Record<string, unknown>) => boolean;
  /** For a read-only command that shows more than the role observe may see. */
  readonly leastRole?: Role;
  /** Overrides the role and step-up derived from the fields above. */
  readonly need?: (args: Arguments<P>) => Partial<Need>;
  /**
   * The agents that `--dry-run` reports: one or more selections, a sample, recipients, or null for a record or a setting.
   * Default: the target named by the arguments. A command with its own `dryRun` parameter does its own planning.
   */
  readonly touches?: (args: Arguments<P>, mesh: Mesh) => Touched;
  /** Risks that `--dry-run` and a confirmation warn of, one line each. */
  readonly warnings?: (
    args: Arguments<P>,
    mesh: Mesh,
  ) => readonly string[] | Promise<readonly string[]>;
  /** Looks up the record to change, for `--dry-run`. Throws the same error as the command if it does not exist. */
  readonly find?: (mesh: Mesh, args: Arguments<P>) => unknown;
  /**
   * The steps that undo the command, given its arguments and result. They run in reverse order. Undefined if it cannot
   * be undone.
   */
  readonly inverse?: (args: Arguments<P>, data: Data) => Step | readonly Step[] | undefined;
  /**
   * Runs the command. It must return even when workers hang, so it only reads shared memory or awaits calls that have a
   * timeout.
   */
  readonly run: (session: MeshSession, args: Arguments<P>) => Data | Promise<Data>;
  /** Runs the command offline, from the data directory. Returns undefined if these arguments need a running mesh. */
  readonly withoutMesh?: (
    dataDir: string,
    args: Arguments<P>,
    session: OfflineSession,
  ) => Promise<Data> | undefined;
  readonly render: (data: Data, style: Style) => string;
  /** True if the command ran but did not achieve its goal. The exit code is then 1. */
  readonly failed?: (data: Data) => boolean;
  /**
   * Whether this run is now the last change for `undo`, whatever else failed. Sending a message is a change too, one
   * that cannot be undone. False when it never is. Default: when it has not failed.
   */
  readonly changed?: false | ((data: Data) => boolean);
  /** For a command that reads or writes in its user's process. It is not served over HTTP or MCP. */
  readonly streams?: (args: Arguments<P>) => StreamPaths;
  /** What to tell the user if the command has read all its input, and then a signal or the loss of the mesh ends it. */
  readonly ifInterrupted?: (args: Arguments<P>) => string | undefined;
  /** It runs until it is interrupted, which is no failure. */
  readonly isEndless?: boolean;
  /** For a command that streams entries as they come: the text of one. See `streamed-entries.ts`. */
  readonly renderEntry?: (entry: unknown, style: Style) => string;
  /** Takes over the terminal instead of printing once. With `--json` it prints the documents itself. */
  readonly show?: (frontEnd: FrontEnd, line: MeshConnection, args: Arguments<P>) => Promise<number>;
}

/** What {@link frontEndCommand} takes. */
export interface FrontEndCommandSpec<P extends Parameters, Data> extends CommandWords<P> {
  /** Passes every word after the name, except `--help`, unchanged to another program. */
  readonly raw?: boolean;
  /** Whether the command is available in a REPL. Default false. */
  readonly inRepl?: boolean;
  /** Whether it writes anything with these arguments. If so, a natural-language request needs confirmation. */
  readonly changes?: (args: Arguments<P>) => boolean;
  readonly run: (
    frontEnd: FrontEnd,
    args: Arguments<P>,
    words: readonly string[],
  ) => Data | Promise<Data>;
  readonly render: (data: Data, style: Style) => string;
  /** What `--json` prints. Default: the data itself. Returning undefined prints nothing. */
  readonly toJson?: (data: Data) => unknown;
  readonly exitCode?: (data: Data) => number;
}

/** The arguments of any command. */
type Given = Arguments<Parameters>;
type AnyMeshSpec = MeshCommandSpec<Parameters, unknown>;
type AnyFrontEndSpec = FrontEndCommandSpec<Parameters, unknown>;

/** A command that runs in the mesh's process. */
export interface MeshCommand extends Omit<AnyMeshSpec, "changed"> {
  readonly needs: "mesh";
  /** True when it may change the mesh: see {@link changesWith}. */
  readonly changes: boolean;
  changesWith(args: Given): boolean;
  /** The role and step-up required for these arguments. */
  needOf(args: Given): Need;
  /** The lowest role that can use every action of the command. */
  readonly role: Role;
  run(session: MeshSession, args: Given): Promise<unknown>;
  /** Like `run`, for arguments that {@link withResolvedNames} has resolved. */
  runResolved(session: MeshSession, args: Given): Promise<unknown>;
  failed(data: unknown): boolean;
  /** Whether it may add an entry to the undo history. {@link changed} tells whether it did. */
  isUndoable(args: Given): boolean;
  changed(data: unknown): boolean;
}

/** A command that runs in the user's process. */
export interface FrontEndCommand extends AnyFrontEndSpec {
  readonly needs: "none";
  readonly raw: boolean;
  readonly inRepl: boolean;
  /** Whether it writes anything to the disk with these arguments. */
  changesWith(args: Given): boolean;
  toJson(data: unknown): unknown;
  exitCode(data: unknown): number;
}

/** An entry in the command table. */
export type Command = MeshCommand | FrontEndCommand;

/** Defines a command that runs in the mesh's process. Arguments and data are typed inside and opaque outside. */
export function meshCommand<const P extends Parameters, Data>(
  typed: MeshCommandSpec<P, Data>,
): MeshCommand {
  const spec = typed as unknown as AnyMeshSpec;
  const { changes, destroys, leastRole = "observe", touches, changed } = spec;
  const plansItself = changes === false || "dryRun" in spec.parameters;
  const isPlanned = (args: Given): boolean => !plansItself && args.dryRun === true;
  const failed = (data: unknown): boolean =>
    (plansItself || !isBlastRadius(data)) && (spec.failed?.(data) ?? false);
  const changesWith = (args: Given): boolean =>
    args.dryRun !== true && (typeof changes === "function" ? changes(args) : changes);
  const runOrPlan = async (session: MeshSession, given: Given): Promise<unknown> => {
    const { mesh } = session;
    const args = forNamedAgents(mesh, spec.name, withSelectionSplit(mesh, spec.parameters, given));
    if (!isPlanned(args)) return spec.run(session, args);
    await spec.find?.(mesh, args);
    checkPlaces(mesh, spec.parameters, args);
    // Reject a target that the command itself would reject, such as a worker.
    const target = Array.isArray(args.select) ? args.select : targetOf(args);
    const takesExport = Object.values(spec.parameters).some((each) => each.takesExport);
    const children = takesExport ? await childrenOfExport(mesh, String(target)) : [];
    const isRemote = parseChildAddress(mesh.topology, String(target))?.node !== undefined;
    if (touches === undefined && children.length === 0 && !isRemote) mesh.select(target);
    const touched = children.length > 0 ? children : touches ? touches(args, mesh) : target;
    const radius = blastRadius(mesh, spec.name, touched);
    return { ...radius, notes: [...radius.notes, ...((await spec.warnings?.(args, mesh)) ?? [])] };
  };
  return Object.freeze<MeshCommand>({
    ...spec,
    parameters: plansItself ? spec.parameters : { ...spec.parameters, dryRun: DRY_RUN },
    needs: "mesh",
    changes: changes !== false,
    changesWith,
    needOf: (args) => {
      const more = spec.need?.(args);
      if (!changesWith(args)) return { role: leastRole, stepUp: false, ...more };
      const isDestroyed = typeof destroys === "function" ? destroys(args) : destroys;
      const stepUp = isDestroyed || (spec.actsOnAll?.(args) ?? false);
      return { role: isDestroyed ? "admin" : "operate", stepUp, ...more };
    },
    role: destroys ? "admin" : changes === false ? leastRole : "operate",
    run: (session, given) =>
      withResolvedNames(session.mesh, spec, given, (args) => runOrPlan(session, args)),
    runResolved: runOrPlan,
    withoutMesh: (dataDir, args, session) =>
      isPlanned(args) ? undefined : spec.withoutMesh?.(dataDir, args, session),
    render: (given, style) => {
      const data = withShownNames(given);
      return !plansItself && isBlastRadius(data)
        ? renderBlastRadius(data, style)
        : spec.render(data, style);
    },
    failed,
    isUndoable: (args) => changed !== false && changesWith(args),
    changed: (data) => (changed === undefined ? !failed(data) : changed !== false && changed(data)),
  });
}

/** Throws for a role, or a group of several clusters, where the command itself takes only one agent or supervisor. */
function checkPlaces({ topology }: Mesh, parameters: Parameters, args: Given): void {
  for (const [name, { place, complete, takesRole }] of Object.entries(parameters)) {
    const given = String(args[name]);
    const isPlace = place === "positional" && (complete === "address" || complete === "worker");
    if (isPlace && !takesRole && args[name] !== undefined && isTreeSelection(topology, given))
      throw new UnknownActorError(given, `a cluster, or ${expectedAgent(topology, given)}`);
  }
}

function withSelectionSplit(mesh: Mesh, { select }: Parameters, args: Given): Given {
  if (select?.isList !== true || args.select === undefined) return args;
  return { ...args, select: splitSelection(mesh, args.select as AgentSelection) };
}

/** `--dry-run`, added to every command that changes the mesh. */
const DRY_RUN = flagOption("show what would be affected, without changing anything");

/** Defines a command that runs in the user's process. */
export function frontEndCommand<const P extends Parameters, Data>(
  typed: FrontEndCommandSpec<P, Data>,
): FrontEndCommand {
  const spec = typed as unknown as AnyFrontEndSpec;
  return Object.freeze<FrontEndCommand>({
    raw: false,
    inRepl: false,
    toJson: (data) => data,
    exitCode: () => 0,
    ...spec,
    needs: "none",
    changesWith: spec.changes ?? (() => false),
    run: async (frontEnd, args, words) => spec.run(frontEnd, args, words),
  });
}

/** Whether HTTP and MCP serve the command. */
export function isServedRemotely(command: Command): command is MeshCommand {
  return command.needs === "mesh" && command.streams === undefined;
}

/** Whether the command cannot run without this argument. */
export function isRequired(parameter: Parameter): boolean {
  return !parameter.schema.safeParse(undefined).success;
}

/** Validates a command's arguments for any front end. The UsageError names the argument and what was expected. */
export function checkArguments(
  command: Command,
  given: Readonly<Record<string, unknown>>,
): Record<string, unknown> {
  const args: Record<string, unknown> = {};
  for (const name of Object.keys(given)) {
    if (Object.hasOwn(command.parameters, name)) continue;
    throw usageError(command.name, `unknown argument "${name}"`, name);
  }
  for (const [name, parameter] of Object.entries(command.parameters)) {
    const value = parameter.complete === undefined ? given[name] : placeIn(given[name]);
    const read = parameter.schema.safeParse(value);
    if (read.success) {
      if (read.data !== undefined) args[name] = read.data;
      continue;
    }
    const problem = read.error.issues[0].message;
    const got = given[name] === undefined ? "nothing" : rejectedValue(given[name]);
    throw usageError(command.name, `${name}: ${problem}, got ${got}`, name);
  }
  command.check?.(args, (problem, field) => {
    throw usageError(command.name, problem, field);
  });
  return args;
}

/** Lowercases an address, because some output highlights addresses in upper case (`SECTOR-12`). */
function placeIn(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(placeIn);
  if (typeof value !== "string" || !PLACE.test(value)) return value;
  // The name of a child keeps its case.
  return value.replace(/^(?:[^/]*\/?){1,3}/, (address) => address.toLowerCase());
}

/** Not `worker-7F`, which may be a member. */
const PLACE = /^(?:(?:sector|worker)-\d+(?![\w-])|orchestrator$)[\w/#-]*$/i;

/** Formats a value for an error message: JSON, truncated to 80 characters. */
export function briefly(value: unknown): string {
  // A value that is not JSON (a cycle, a bigint) is shown as its plain text.
  return shortened(attempt(() => JSON.stringify(value)) ?? String(value), 80);
}

/** A rejected argument or setting for an error message: brief, without the login of a URL or secret members. */
export function rejectedValue(value: unknown): string {
  if (typeof value === "object" && value !== null) {
    const safe = withoutSecrets({ value });
    return briefly("value" in safe ? safe.value : safe.cut);
  }
  return briefly(typeof value === "string" && value.includes("://") ? maskLogin(value) : value);
}

/** JSON Schema of a command's arguments, for help and for machines. */
export function argumentsSchema(command: Command): unknown {
  return schemaOf(command.parameters);
}
