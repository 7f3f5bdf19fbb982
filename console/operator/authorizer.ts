/**
 * Authorization and auditing for a running mesh. Every command from every front end passes through the gate, which
 * checks the role, requires step-ups, logs actions and refusals, and counts them.
 *
 *   caller, command, arguments ──▶ role? ──▶ step-up? ──▶ audit ──▶ run ──▶ audit
 */
import { randomBytes } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AuditStore } from "../../base/api/services/store-api.ts";
import type { OperatorSign, Threats } from "../../base/api/services/threat-api.ts";
import { onwardClock, wallClock } from "../../base/platform/clock.ts";
import { codeOf, errorMessageOf } from "../terminal/exit.ts";
import { AuditBacklog } from "./audit-backlog.ts";
import { auditCopy, type CopiedEntry } from "./audit-copy.ts";
import { type AuditEntry, type AuditOutcome, withoutSecrets } from "./audit-entry.ts";
import { type AuditSink, MemoryAudit } from "./audit-sink.ts";
import type { AuthenticatorAllowlist } from "./authenticator-allowlist.ts";
import { clientAddress } from "./client-address.ts";
import { CredentialStore } from "./credential-store.ts";
import type { Limits, Operator } from "./credentials.ts";
import { LiftProofs } from "./lift-proof.ts";
import { Logins } from "./logins.ts";
import {
  type Caller,
  checkRole,
  type FrontEndName,
  type Need,
  operatorOf,
  REFUSAL_CODES,
  type RefusalReason,
  RefusedError,
  type Role,
} from "./role.ts";
import type { Step } from "./step-digest.ts";

/** A read or refusal that recurs within this time of being logged is only counted, ms. */
const REPEATED_MS = 60_000;
/** Maximum distinct entries whose repeats are being counted. */
const MAX_REPEATED = 256;
const MAX_WHY = 500;
/** The one command that counts as a change and still runs when the audit log cannot be written: it saves the data. */
const BACKUP = "backup";

/** Options of a {@link Authorizer}. */
export interface AuthorizerOptions {
  /** Where operators are stored. Without it, they are kept in memory. */
  readonly dataDir?: string | undefined;
  /** The mesh will have several nodes. Logins then wait for `credentials.share`. */
  readonly hasNodes?: boolean;
  /** Why the file at `path` does not open the root key in `dataDir`; undefined if it does. Without it, none does. */
  readonly rootSecretFault?: (dataDir: string, path: string) => string | undefined;
  /** Requires a login for HTTP access. */
  readonly requireLogin?: boolean;
  /** Which authenticators may be enrolled; default: all that verify their user. */
  readonly allowlist?: AuthenticatorAllowlist | undefined;
  /** Role of the HTTP token; default: {@link Authorizer.tokenRole}. */
  readonly tokenRole?: Role | "none" | undefined;
  /** Role of the control socket's owner; default: admin. */
  readonly socketRole?: Role | undefined;
  /** Clocks for tests, in ms since 1970: `nowMs` is monotonic, `wallMs` is wall-clock time. */
  readonly nowMs?: () => number;
  readonly wallMs?: () => number;
}

/** A command about to be run. */
export interface GuardedStep extends Step {
  readonly need: Need;
  /** Whether it changes the mesh with these arguments. */
  readonly changes: boolean;
  /** True for repeated polling by a screen, as opposed to a user's request. */
  readonly isWatch?: boolean | undefined;
}

/** The part of a mesh that detects compromised operators and reports threats. */
interface OperatorWatcher extends Pick<Mesh, "on"> {
  readonly threats: Pick<Threats, "sign" | "enrol" | "status">;
}

/** Authorizes, audits and counts commands and logins. */
export class Authorizer {
  readonly options: AuthorizerOptions;
  readonly credentials: CredentialStore;
  readonly logins: Logins;
  readonly lifts: LiftProofs;
  readonly nowMs: () => number;
  readonly wallMs: () => number;
  /** Number of refusals by reason. */
  readonly refused: Map<RefusalReason, number> = new Map(
    Object.keys(REFUSAL_CODES).map((reason) => [reason as RefusalReason, 0]),
  );
  readonly #repetitions = new Map<string, { entry: AuditEntry; untilMs: number; count: number }>();
  #watch: OperatorWatcher["threats"] | undefined;
  /** Origin for logins; set while the HTTP server listens. */
  loginOrigin: string | undefined;
  /** The log in use, on disk or in memory. An offline command sets it directly, so that no start is recorded. */
  auditLog: AuditSink = new MemoryAudit();
  /** Entries that wait in memory because the audit log cannot be written, and those that were dropped for it. */
  readonly unwritten: AuditBacklog = new AuditBacklog((entry, isUrgent) =>
    this.#append(entry, isUrgent),
  );
  #copy: ((entry: CopiedEntry) => void) | undefined;
  /** Entries written by this process. */
  entries = 0;

  constructor(options: AuthorizerOptions = {}) {
    this.options = options;
    const clock = onwardClock();
    this.nowMs = options.nowMs ?? (() => clock.nowMs());
    this.wallMs = options.wallMs ?? (() => wallClock.nowMs());
    this.credentials = new CredentialStore(options.dataDir, options.hasNodes);
    this.logins = new Logins(this, this.credentials);
    this.credentials.onChange = (before) => {
      this.logins.endRevoked(before);
      this.#applyLimits(before.operators);
    };
    this.lifts = new LiftProofs(this);
  }

  /** Records the start of the mesh in `log`, and all later entries. Until then, they are kept in memory only. */
  open(log: AuditSink): void {
    this.auditLog = log;
    this.access("start", "mesh", { more: { pid: process.pid } });
  }

  /** Connects threat detection, which receives logins, invalid assertions and each operator's usual behaviour. */
  watchedBy(mesh: OperatorWatcher): void {
    if (this.#watch === mesh.threats) return;
    this.#watch = mesh.threats;
    // Revoke invitations made before the threat: their holders must neither lift it nor enrol afterwards.
    mesh.on("threat", () => {
      if (this.isHeld) this.logins.uninviteAll();
    });
    this.#applyLimits([]);
  }

  /** Whether the mesh is frozen because of an operator threat. No operator can enrol until it is lifted. */
  get isHeld(): boolean {
    return this.#watch?.status().held === true;
  }

  /** Passes the limits that differ from those in `before` to threat detection. */
  #applyLimits(before: readonly Operator[]): void {
    for (const { name, limits } of this.logins.operators.list) {
      const former = before.find((operator) => operator.name === name)?.limits;
      if (limits !== undefined && !isDeepStrictEqual(limits, former)) this.#expect(name, limits);
    }
  }

  #expect(name: string, { from, hours }: Limits): void {
    const origins = from?.map(
      (each) => operatorOf({ who: name, from: clientAddress(each) ?? each }).origin,
    );
    this.#watch?.enrol(name, { ...(origins && { origins }), ...(hours && { hours }) });
  }

  /** Starts replicating the log to the shared store, including the entries that the store lacks. */
  shareWith(store: AuditStore | undefined): void {
    if (store !== undefined) this.#copy = auditCopy(this.auditLog, store, this.nowMs);
  }

  /** Records the stop of the mesh and closes the log. */
  close(): void {
    this.access("stop", "mesh", { more: { pid: process.pid } });
    this.closeLog();
  }

  closeLog(): void {
    this.#flush(Number.POSITIVE_INFINITY);
    try {
      try {
        this.unwritten.flush();
      } finally {
        this.auditLog.close();
      }
    } catch {
      // Changes were refused while the log was unwritable. Entries that are still buffered are lost.
    }
    this.auditLog = new MemoryAudit();
  }

  /**
   * Role of the token in the printed URL. By default: admin until an authenticator is enrolled, since the token is then
   * the only credential; observe afterwards; and none if login is required.
   */
  get tokenRole(): Role | "none" {
    const { tokenRole, requireLogin } = this.options;
    if (tokenRole !== undefined) return tokenRole;
    if (requireLogin === true) return "none";
    return this.logins.isEnrolled ? "observe" : "admin";
  }

  /** The caller for a request with the token. Throws RefusedError if the token's role is none. */
  tokenCaller(face: FrontEndName, from: string): Caller {
    const role = this.tokenRole;
    if (role === "none") {
      const message = "the token is not accepted here: log in";
      const error = new RefusedError("token", message, { code: "CONSOLE_LOGIN" });
      throw this.refuse(error, { what: "token", who: "token", face });
    }
    const needsLogin = this.options.requireLogin === true || this.logins.isEnrolled;
    return { who: "token", role, face, from, stepUp: needsLogin ? noStepUp : "waived" };
  }

  /** Checks the caller's role for a command. A refusal is logged, counted and thrown. */
  admit(caller: Caller, { command, args, need }: GuardedStep): void {
    try {
      checkRole(caller, { command, args }, need);
    } catch (error) {
      throw this.refuseCommand(error as RefusedError, caller, { command, args });
    }
  }

  /** Authorizes, runs and audits a command. `isFailed` tells whether it ran without achieving its goal. */
  async run<T>(
    caller: Caller,
    guarded: GuardedStep,
    act: () => Promise<T>,
    isFailed: (data: T) => boolean = () => false,
  ): Promise<T> {
    this.admit(caller, guarded);
    const { need, changes } = guarded;
    const about = this.#commandOf(caller, guarded);
    if (need.stepUp) await this.stepUp(caller, guarded);
    const run = changes ? randomBytes(6).toString("hex") : undefined;
    const atMs = this.wallMs();
    // Log before running, so that the log shows who started what even if the process dies.
    if (run !== undefined) {
      const begun = { atMs, kind: "command", outcome: "begun", run, ...about } as const;
      if (guarded.command === BACKUP) this.unwritten.writeOrKeep(begun, true);
      else this.unwritten.write(begun, true);
    }
    const began = this.nowMs();
    const end = (outcome: AuditOutcome, why?: string): void => {
      const elapsedMs = Math.round(this.nowMs() - began);
      const ended = { atMs: this.wallMs(), kind: "command", outcome, why, elapsedMs, run } as const;
      const entry = { ...ended, ...about };
      if (changes || outcome !== "done") this.unwritten.writeOrKeep(entry, changes);
      else this.#logDeduplicated(entry, guarded.isWatch === true);
    };
    try {
      const data = await act();
      end(isFailed(data) ? "failed" : "done");
      return data;
    } catch (error) {
      end("error", `${codeOf(error)}: ${errorMessageOf(error)}`.slice(0, MAX_WHY));
      throw error;
    }
  }

  /** Requires a step-up assertion for exactly this command. A missing or invalid one is logged and counted. */
  async stepUp(caller: Caller, { command, args }: Step): Promise<void> {
    if (caller.stepUp === "waived") return;
    try {
      await caller.stepUp({ command, args });
    } catch (error) {
      if (!(error instanceof RefusedError)) throw error;
      // A missing assertion is harmless, but an invalid one may be a forgery.
      if (error.reason === "assertion") this.#sign("bad-signature", caller.who, caller.from);
      throw this.refuseCommand(error, caller, { command, args });
    }
  }

  /** Logs an access event such as a login, a session end or an enrolment. */
  access(what: string, who: string, facts: Partial<AuditEntry>): void {
    const { from, how, way } = facts.more ?? {};
    if (typeof from === "string") {
      // All operators share the break-glass secret, so logins from two addresses do not suggest theft.
      if (what === "login" && way !== "break-glass") this.#sign("login", who, from);
      if (what === "session-end") this.#sign(how === "replaced" ? "replaced" : "logout", who, from);
    }
    const entry = { atMs: this.wallMs(), kind: "access", what, who, outcome: "done" } as const;
    this.unwritten.writeOrKeep({ ...entry, ...facts }, true);
  }

  #sign(sign: OperatorSign["sign"], who: string, from: string | undefined): void {
    this.#watch?.sign({ who: operatorOf({ who, ...(from !== undefined && { from }) }), sign });
  }

  /** Counts and logs a refusal, and returns the error for the caller to throw. */
  refuse(
    error: RefusedError,
    about: Pick<AuditEntry, "what" | "who"> & Partial<AuditEntry>,
  ): RefusedError {
    const { reason, message } = error;
    this.refused.set(reason, (this.refused.get(reason) ?? 0) + 1);
    const why = message.slice(0, MAX_WHY);
    const kind = about.args === undefined ? "access" : "command";
    const entry = { atMs: this.wallMs(), kind, outcome: "refused", reason, why, ...about } as const;
    // A refused caller can retry often, so log once a minute and count the repeats.
    this.#logDeduplicated(entry, true);
    return error;
  }

  /** Like {@link refuse}, for a refused command. */
  refuseCommand(error: RefusedError, caller: Caller, step: Step): RefusedError {
    return this.refuse(error, this.#commandOf(caller, step));
  }

  #commandOf(
    { who, role, face }: Caller,
    { command, args }: Step,
  ): Omit<AuditEntry, "atMs" | "kind" | "outcome"> {
    return { what: command, who, role, face, args: withoutSecrets(args) };
  }

  /** Logs a read or a refusal, or only counts it if an identical one was logged recently. */
  #logDeduplicated(entry: AuditEntry, isUrgent: boolean): void {
    const nowMs = this.nowMs();
    this.#flush(nowMs);
    const { what, who, face, args, outcome, reason } = entry;
    const key = JSON.stringify([what, who, face, args, outcome, reason, entry.more]);
    const isFull = this.#repetitions.size >= MAX_REPEATED;
    // Group the overflow, so that varied refusals cannot flood the log and rotate out its older entries.
    const others = isFull && outcome === "refused" ? JSON.stringify([outcome, reason]) : key;
    const known = this.#repetitions.get(key) ?? this.#repetitions.get(others);
    if (known !== undefined) {
      known.count++;
      return;
    }
    if (others !== key) {
      const { atMs, kind, why } = entry;
      const of = { atMs, kind, what, who: "others", outcome, reason, why };
      this.#repetitions.set(others, { entry: of, untilMs: nowMs + REPEATED_MS, count: 0 });
    } else if (!isFull)
      this.#repetitions.set(key, { entry, untilMs: nowMs + REPEATED_MS, count: 0 });
    this.unwritten.writeOrKeep(entry, isUrgent);
  }

  /** Logs the repeat counts of entries whose minute has passed. */
  #flush(nowMs: number): void {
    for (const [key, { entry, untilMs, count }] of this.#repetitions) {
      // The map is ordered oldest first.
      if (untilMs > nowMs) break;
      this.#repetitions.delete(key);
      if (count > 0)
        this.unwritten.writeOrKeep({ ...entry, atMs: this.wallMs(), repeated: count }, false);
    }
  }

  #append(entry: AuditEntry, isUrgent: boolean): void {
    const { atMs, ...rest } = entry;
    const written = { atMs: Math.floor(atMs), ...rest };
    const number = this.auditLog.write(written, isUrgent);
    this.entries++;
    this.#copy?.({ log: this.auditLog.log, number, ...written });
  }
}

/** Always refuses: a token does not identify a person. */
async function noStepUp({ command }: Step): Promise<void> {
  throw new RefusedError(
    "step-up",
    `${command}: requires an operator to confirm this command with an authenticator: log in to the dashboard, ` +
      "or run it at the control socket",
  );
}
