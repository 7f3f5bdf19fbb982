/**
 * Roles and callers. Each role includes the previous one. A command declares what it requires (command/command.ts):
 *
 *   read-only         ──▶ observe
 *   changes the mesh  ──▶ operate
 *   destructive       ──▶ admin, plus a step-up: the operator's assertion for exactly this command
 */
import type { Operator } from "../../base/api/services/threat-api.ts";
import { ConsoleError } from "../terminal/exit.ts";
import type { Step } from "./step-digest.ts";

/** From least to most privileged. */
export const ROLES = ["observe", "operate", "admin"] as const;
/** A caller's level of access. */
export type Role = (typeof ROLES)[number];

/** What a command requires of its caller. */
export interface Need {
  readonly role: Role;
  /** A fresh assertion of a person for this command and these arguments. */
  readonly stepUp: boolean;
}

/** The front end through which a command arrived. `offline` is the CLI with no mesh running. */
export type FrontEndName =
  "repl" | "run" | "offline" | "socket" | "mcp" | "a2a" | "http" | "dashboard" | "program";

/** The identity and permissions under which a command runs. */
export interface Caller {
  /** The name in the audit log: `uid 1000`, `token`, `alice`. */
  readonly who: string;
  readonly role: Role;
  readonly face: FrontEndName;
  /** Remote address; absent for a local caller, who uses no credential that could be stolen. */
  readonly from?: string;
  /** Aborts when the caller's session ends, which cancels its running commands. Absent without a session. */
  readonly ended?: AbortSignal;
  /** Changing commands allowed beyond the role, each with its allowed arguments. */
  readonly also?: Readonly<Record<string, readonly string[]>>;
  /**
   * `waived` for the owner of the process. Otherwise it verifies the assertion sent with the command, and throws if
   * that is missing or is for something else.
   */
  readonly stepUp: "waived" | ((step: Step) => Promise<void>);
}

/** The usual error code for each reason to refuse a caller. */
export const REFUSAL_CODES = {
  role: "CONSOLE_FORBIDDEN",
  "step-up": "CONSOLE_STEP_UP",
  token: "CONSOLE_UNAUTHORIZED",
  session: "CONSOLE_SESSION",
  assertion: "CONSOLE_ASSERTION",
  code: "CONSOLE_CODE",
  "root-key": "CONSOLE_ROOT_KEY",
  "locked-out": "CONSOLE_LOCKED_OUT",
  origin: "CONSOLE_FORBIDDEN",
  invitation: "CONSOLE_INVITATION",
} as const;

/** Why a caller was refused. */
export type RefusalReason = keyof typeof REFUSAL_CODES;

/** Access was denied. `reason` is counted, and the message says what is required. */
export class RefusedError extends ConsoleError {
  readonly reason: RefusalReason;
  /** For a lockout, the time until the next attempt is allowed, ms. */
  readonly waitMs: number | undefined;
  /** The command that needs an assertion. It can differ from the requested one, because `undo` runs other commands. */
  readonly step: Step | undefined;

  constructor(
    reason: RefusalReason,
    message: string,
    {
      code = REFUSAL_CODES[reason],
      waitMs,
      step,
    }: { code?: string; waitMs?: number; step?: Step } = {},
  ) {
    super(code, message);
    this.reason = reason;
    this.waitMs = waitMs;
    this.step = step;
  }
}

/** Whether `role` has all the permissions of `other`. */
export function includes(role: Role, other: Role): boolean {
  return ROLES.indexOf(role) >= ROLES.indexOf(other);
}

/** The caller for the owner of the process or its socket. Step-up is waived, since the owner could bypass it. */
export function ownerOf(face: FrontEndName, role: Role = "admin"): Caller {
  const uid = process.getuid?.();
  return { who: uid === undefined ? "owner" : `uid ${uid}`, role, face, stepUp: "waived" };
}

/** Throws RefusedError, naming the required role, if the caller may not run the command with these arguments. */
export function checkRole(caller: Caller, { command, args }: Step, { role }: Need): void {
  if (includes(caller.role, role)) return;
  const { who, role: has, also = {} } = caller;
  const beyond = Object.keys(args).find((name) => also[command]?.includes(name) !== true);
  if (Object.hasOwn(also, command) && beyond === undefined) return;
  const more = Object.keys(also).map((each) => ` and ${each}`);
  const what = Object.hasOwn(also, command) ? `${command} with "${beyond}"` : command;
  throw new RefusedError(
    "role",
    `${what}: needs the role ${role}, and ${who} has ${has}${more.join("")}`,
  );
}

/**
 * The origin of a remote caller; undefined for a local one. MCP counts as remote: a language model runs under its
 * owner's account but is not that person.
 */
export function placeBeyond({ from, face }: Pick<Caller, "from" | "face">): string | undefined {
  if (from !== undefined) return `http ${from}`;
  return face === "mcp" ? "MCP" : undefined;
}

/** The name under which a decision is recorded: `by`, or else that of the operator who is logged in. */
export function deciderOf(caller: Caller | undefined, by: string | undefined): string | undefined {
  return by ?? (caller?.face === "dashboard" ? caller.who : undefined);
}

/** The identity of anyone with access to the mesh's control socket or terminal. */
const OWNER: Operator = Object.freeze({ name: "owner", origin: "local", local: true });

/** The caller as threat detection identifies it. Without a caller, it is the embedding program. */
export function operatorOf(caller?: Pick<Caller, "who" | "from">): Operator {
  if (caller === undefined) return OWNER;
  const { who, from } = caller;
  return {
    name: who,
    origin: from === undefined ? "local" : `http ${from}`,
    local: from === undefined,
  };
}
