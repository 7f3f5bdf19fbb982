/**
 * The command model. A command is defined once: name, typed parameters, action and rendering. The CLI, the REPL, the
 * control socket, `--help`, `--json` and completion all derive from that definition, so a new front end needs no change
 * to the commands.
 *
 *   text ──arguments.ts──▶ values ──run──▶ data ──render──▶ text for people
 *   JSON ─────────────────▶ values ──run──▶ data ─────────▶ JSON for machines
 *
 * The required role depends on the arguments ({@link needOf}): observe to read, operate to change the mesh, and admin
 * plus step-up authentication to destroy. operator/gate.ts enforces this for every front end.
 */

import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { ConflictLog } from "../../api/services/conflict-log.ts";
import { maskLogin } from "../../platform/logging/mask-login.ts";
import { withoutSecrets } from "../operator/audit-entry.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import type { Caller, Need, Role } from "../operator/role.ts";
import { UsageError } from "../terminal/exit.ts";
import { withShownNames } from "../terminal/names.ts";
import type { Style } from "../terminal/style.ts";
import {
  blastRadius,
  type Drawn,
  isBlastRadius,
  renderBlastRadius,
  targetOf,
} from "./blast-radius.ts";
import type { FrontEnd } from "./front-end.ts";
import type { MeshConnection } from "./mesh-connection.ts";
import { forNamedAgents } from "./named-arguments.ts";
import { flag, schemaOf, type ValueType } from "./values.ts";

/** How a command uses a file argument. `elsewhere` means that the file need not be a frozen mesh. */
export type FileUse = "reads" | "writes" | "elsewhere";

/** One argument of a command. */
export interface Parameter<T = unknown> {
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
  /** Placeholder for the value in help, such as `N`. A parameter without one is a boolean flag. */
  readonly value?: string;
  /** Converts command-line text to a value, for arguments that are not plain text (messages). */
  readonly fromText?: (text: string) => unknown;
  /** For a `rest` argument whose separate words matter. Undefined leaves them to be joined. */
  readonly fromWords?: (
    words: readonly string[],
    given: Readonly<Record<string, unknown>>,
  ) => unknown;
  /** Source of tab completions. */
  readonly complete?: "address" | "worker" | "command" | readonly string[];
  /** The argument names a file on the mesh's machine. named-file.ts restricts it for remote callers. */
  readonly file?: FileUse;
  /** A keyword accepted in place of a file name. */
  readonly orWord?: string;
}

/** The arguments of a command by name; a parameter whose schema takes undefined is optional. */
export type Parameters = Readonly<Record<string, Parameter>>;

/** A command with its arguments. */
export interface Step {
  readonly command: string;
  readonly args: Readonly<Record<string, unknown>>;
}

/** The values that a command gets, typed by its parameters. */
export type Arguments<P extends Parameters> = {
  readonly [Name in keyof P]: P[Name] extends Parameter<infer T> ? T : never;
};

/** Context of a mesh command. It runs in the mesh's process, whichever front end called it. */
export interface MeshSession {
  readonly mesh: Mesh;
  /** Reports progress to the caller, if the caller listens. */
  readonly tell?: (progress: string) => void;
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
}

/** The caller of a command, and the gate that authorizes it. */
export interface CommandWatch {
  readonly authorizer: Authorizer;
  readonly caller: Caller;
  /** True for repeated polling by a screen, as opposed to a user's request. */
  readonly isWatch?: boolean;
}

/** The caller of a command that runs without a mesh. */
export interface Asker {
  readonly env: Readonly<Record<string, string | undefined>>;
  /** As in {@link MeshSession}. */
  readonly tell?: (progress: string) => void;
}

/** What a command gets while no mesh runs. */
export interface OfflineSession extends Asker {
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
  /** Validates the arguments in combination. Throws UsageError. */
  check?(args: Arguments<P>): void;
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
  /** The mesh stops after it; a console in another process waits for that. */
  readonly endsMesh?: (args: Record<string, unknown>) => boolean;
  /** For a read-only command that shows more than the role observe may see. */
  readonly leastRole?: Role;
  /** Overrides the role and step-up derived from the fields above. */
  readonly need?: (args: Arguments<P>) => Partial<Need>;
  /**
   * The agents that `--dry-run` reports: one or more selections, a sample, or null for a record or a setting. Default:
   * the target named by the arguments. A command with its own `dryRun` parameter does its own planning.
   */
  readonly touches?: (args: Arguments<P>, mesh: Mesh) => string | readonly string[] | Drawn | null;
  /** Looks up the record to change, for `--dry-run`. Throws the same error as the command if it does not exist. */
  readonly find?: (mesh: Mesh, args: Arguments<P>) => unknown;
  /**
   * The steps that undo the command, given its arguments and result. They run in reverse order. Undefined if it cannot
   * be undone.
   */
  readonly inverse?: (args: Arguments<P>, data: Data) => Step | readonly Step[] | undefined;
  /**
   * Runs the command. It must return even when shards hang, so it only reads shared memory or awaits calls that have a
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

/** A command that runs in the mesh's process. */
export interface MeshCommand extends CommandWords<Parameters> {
  readonly needs: "mesh";
  /** True when it may change the mesh: see {@link changesWith}. */
  readonly changes: boolean;
  changesWith(args: Record<string, unknown>): boolean;
  /** The role and step-up required for these arguments. */
  needOf(args: Record<string, unknown>): Need;
  /** The lowest role that can use every action of the command. */
  readonly role: Role;
  readonly asksFirst?: boolean;
  readonly endsMesh?: (args: Record<string, unknown>) => boolean;
  inverse(args: Record<string, unknown>, data: unknown): Step | readonly Step[] | undefined;
  run(session: MeshSession, args: Record<string, unknown>): Promise<unknown>;
  withoutMesh(
    dataDir: string,
    args: Record<string, unknown>,
    session: OfflineSession,
  ): Promise<unknown> | undefined;
  render(data: unknown, style: Style): string;
  failed(data: unknown): boolean;
  /** Whether it may add an entry to the undo history. {@link changed} tells whether it did. */
  isUndoable(args: Record<string, unknown>): boolean;
  changed(data: unknown): boolean;
  readonly show?: (
    frontEnd: FrontEnd,
    line: MeshConnection,
    args: Record<string, unknown>,
  ) => Promise<number>;
}

/** A command that runs in the user's process. */
export interface FrontEndCommand extends CommandWords<Parameters> {
  readonly needs: "none";
  readonly raw: boolean;
  readonly inRepl: boolean;
  changesWith(args: Record<string, unknown>): boolean;
  run(
    frontEnd: FrontEnd,
    args: Record<string, unknown>,
    words: readonly string[],
  ): Promise<unknown>;
  render(data: unknown, style: Style): string;
  toJson(data: unknown): unknown;
  exitCode(data: unknown): number;
}

/** An entry in the command table. */
export type Command = MeshCommand | FrontEndCommand;

/** Defines a command that runs in the mesh's process. Arguments and data are typed inside and opaque outside. */
export function meshCommand<const P extends Parameters, Data>(
  spec: MeshCommandSpec<P, Data>,
): MeshCommand {
  const { show, changes, touches, changed } = spec;
  const plansItself = changes === false || "dryRun" in spec.parameters;
  const parameters: Parameters = plansItself
    ? spec.parameters
    : { ...spec.parameters, dryRun: DRY_RUN };
  const isDry = (args: Record<string, unknown>): boolean => args.dryRun === true;
  const failed = (data: unknown): boolean =>
    (plansItself || !isBlastRadius(data)) && (spec.failed?.(data as Data) ?? false);
  const changesNow = (args: Record<string, unknown>): boolean =>
    !isDry(args) && (typeof changes === "function" ? changes(args as Arguments<P>) : changes);
  return Object.freeze({
    ...spec,
    parameters,
    needs: "mesh" as const,
    changes: changes !== false,
    changesWith: changesNow,
    needOf: (args: Record<string, unknown>) => needOf(spec, args as Arguments<P>, changesNow(args)),
    role:
      spec.destroys !== undefined && spec.destroys !== false
        ? "admin"
        : changes === false
          ? (spec.leastRole ?? "observe")
          : "operate",
    inverse: (args: Record<string, unknown>, data: unknown) =>
      spec.inverse?.(args as Arguments<P>, data as Data),
    run: async (session: MeshSession, given: Record<string, unknown>) => {
      const args = forNamedAgents(session.mesh, spec.name, given);
      if (plansItself || !isDry(args)) return spec.run(session, args as Arguments<P>);
      const { mesh } = session;
      await spec.find?.(mesh, args as Arguments<P>);
      if (touches !== undefined)
        return blastRadius(mesh, spec.name, touches(args as Arguments<P>, mesh));
      const target = targetOf(args);
      // Reject a target that the command itself would reject, such as a worker.
      mesh.select(target);
      return blastRadius(mesh, spec.name, target);
    },
    withoutMesh: (dataDir: string, args: Record<string, unknown>, session: OfflineSession) =>
      isDry(args) && !plansItself
        ? undefined
        : spec.withoutMesh?.(dataDir, args as Arguments<P>, session),
    render: (given: unknown, style: Style) => {
      const data = withShownNames(given);
      return !plansItself && isBlastRadius(data)
        ? renderBlastRadius(data, style)
        : spec.render(data as Data, style);
    },
    failed,
    isUndoable: (args: Record<string, unknown>) => changed !== false && changesNow(args),
    changed: (data: unknown) =>
      changed === undefined ? !failed(data) : changed !== false && changed(data as Data),
    ...(show && {
      show: (frontEnd: FrontEnd, line: MeshConnection, args: Record<string, unknown>) =>
        show(frontEnd, line, args as Arguments<P>),
    }),
  }) as unknown as MeshCommand;
}

function needOf<P extends Parameters, Data>(
  { destroys = false, actsOnAll, need, leastRole = "observe" }: MeshCommandSpec<P, Data>,
  args: Arguments<P>,
  changes: boolean,
): Need {
  const more = need?.(args);
  if (!changes) return { role: leastRole, stepUp: false, ...more };
  const isDestroyed = typeof destroys === "function" ? destroys(args) : destroys;
  const stepUp = isDestroyed || (actsOnAll?.(args) ?? false);
  return { role: isDestroyed ? "admin" : "operate", stepUp, ...more };
}

/** `--dry-run`, added to every command that changes the mesh. */
const DRY_RUN: Parameter<boolean | undefined> = {
  schema: flag().optional(),
  help: "show what would be affected, without changing anything",
};

/** Defines a command that runs in the user's process. */
export function frontEndCommand<const P extends Parameters, Data>(
  spec: FrontEndCommandSpec<P, Data>,
): FrontEndCommand {
  return Object.freeze({
    ...spec,
    needs: "none" as const,
    raw: spec.raw ?? false,
    inRepl: spec.inRepl ?? false,
    changesWith: (args: Record<string, unknown>) => spec.changes?.(args as Arguments<P>) ?? false,
    run: async (frontEnd: FrontEnd, args: Record<string, unknown>, words: readonly string[]) =>
      spec.run(frontEnd, args as Arguments<P>, words),
    render: (data: unknown, style: Style) => spec.render(data as Data, style),
    toJson: (data: unknown) => (spec.toJson === undefined ? data : spec.toJson(data as Data)),
    exitCode: (data: unknown) => spec.exitCode?.(data as Data) ?? 0,
  });
}

/** Whether the command cannot run without this argument. */
export function isRequired(parameter: Parameter): boolean {
  return !parameter.schema.safeParse(undefined).success;
}

/** Whether a command changes anything when it is run with these arguments: the mesh, or what is on the disk. */
export function changesWith(command: Command, args: Readonly<Record<string, unknown>>): boolean {
  return command.changesWith({ ...args });
}

/** Validates a command's arguments for any front end. The UsageError names the argument and what was expected. */
export function checkArguments(
  command: Command,
  given: Readonly<Record<string, unknown>>,
): Record<string, unknown> {
  const args: Record<string, unknown> = {};
  for (const name of Object.keys(given)) {
    if (Object.hasOwn(command.parameters, name)) continue;
    throw new UsageError(`${command.name}: unknown argument "${name}"`, command.name, name);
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
    throw new UsageError(`${command.name}: ${name}: ${problem}, got ${got}`, command.name, name);
  }
  command.check?.(args);
  return args;
}

/** Lowercases an address, because some output highlights addresses in upper case (`SECTOR-12`). */
function placeIn(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(placeIn);
  return typeof value === "string" && PLACE.test(value) ? value.toLowerCase() : value;
}

const PLACE = /^(?:sector-\d|worker-\d|orchestrator$)[\w/#-]*$/i;

/** Formats a value for an error message: JSON, truncated to 80 characters. */
export function briefly(value: unknown): string {
  let written: string | undefined;
  try {
    written = JSON.stringify(value);
  } catch {
    // Not JSON (a cycle, a bigint): its plain text will do.
  }
  const text = written ?? String(value);
  return text.length > 80 ? `${text.slice(0, 79)}…` : text;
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
