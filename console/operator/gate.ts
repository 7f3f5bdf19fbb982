/**
 * The gate of a running mesh: every command of every face goes through it. It knows who may do what, asks for what a
 * command needs, writes down what was done and refused, and counts.
 *
 *     caller, command, arguments ──▶ role? ──▶ step-up? ──▶ written down ──▶ run ──▶ written down
 */
import { randomBytes } from "node:crypto";
import type { Mesh } from "../../runtime/api/mesh-api.ts";
import type { AuditStore } from "../../runtime/api/store-api.ts";
import type { OperatorSign, Threats } from "../../runtime/api/threat-api.ts";
import { onwardClock, wallClock } from "../../runtime/machine/clock.ts";
import type { KeyEnvironment } from "../../runtime/trust/key-files.ts";
import { codeOf, sentenceOf } from "../terminal/exit.ts";
import type { AllowedMakes } from "./allowed-makes.ts";
import { AuditBacklog } from "./audit-backlog.ts";
import { readAudit } from "./audit-check.ts";
import { AuditCopy, type CopiedEntry } from "./audit-copy.ts";
import { type AuditEntry, type AuditOutcome, withoutSecrets } from "./audit-entry.ts";
import { AuditLog, type AuditLogOptions, type AuditSink, MemoryAudit } from "./audit-log.ts";
import { clientAddress } from "./client-address.ts";
import { LiftProofs } from "./lift-proof.ts";
import { Logins } from "./logins.ts";
import type { Limits } from "./operators.ts";
import {
  type Caller,
  checkRole,
  type FaceName,
  type Need,
  operatorOf,
  REFUSAL_REASONS,
  type RefusalReason,
  RefusedError,
  type Role,
} from "./role.ts";
import type { Step } from "./step-digest.ts";

/** A look that is made again within this time after it was written down is only counted, ms. */
const REPEATED_MS = 60_000;
/** Looks whose repetitions are counted at once. */
const MAX_REPEATED = 256;
const MAX_WHY = 500;
/** The one command that counts as a change and still runs when the audit log cannot be written: it saves the data. */
const BACKUP = "backup";

/** What a gate is told of. */
export interface GateOptions {
  /** Where it keeps operators and audit log; without one, all of it is in memory. */
  readonly dataDir?: string | undefined;
  readonly env?: KeyEnvironment;
  /** The HTTP face lets in nobody who has not logged in. */
  readonly requireLogin?: boolean;
  /** Which authenticators may be enrolled; default: all that verify their user. */
  readonly makes?: AllowedMakes | undefined;
  /** What the token of the HTTP face may do; default: {@link Gate.tokenRole}. */
  readonly tokenRole?: Role | "none" | undefined;
  /** What the owner of the control socket may do; default: admin. */
  readonly socketRole?: Role | undefined;
  /** For tests: ms since 1970 that never go back, and those that people's clocks show. */
  readonly nowMs?: () => number;
  readonly wallMs?: () => number;
  readonly audit?: Pick<AuditLogOptions, "segmentBytes" | "segments">;
}

/** A command about to be run. */
export interface Deed extends Step {
  readonly need: Need;
  /** Whether it changes the mesh with these arguments. */
  readonly changes: boolean;
  /** Asked for again and again by a screen, not by a person. */
  readonly isWatch?: boolean | undefined;
}

/** Those who watch for compromised operators, and tell of threats. */
interface OperatorWatcher extends Pick<Mesh, "on"> {
  readonly threats: Pick<Threats, "sign" | "enrol" | "status">;
}

interface Repetition {
  readonly entry: AuditEntry;
  readonly untilMs: number;
  count: number;
}

/** The gate. */
export class Gate {
  readonly options: GateOptions;
  readonly logins: Logins;
  readonly lifts: LiftProofs;
  readonly nowMs: () => number;
  readonly wallMs: () => number;
  readonly #refused = new Map<RefusalReason, number>(REFUSAL_REASONS.map((reason) => [reason, 0]));
  readonly #repetitions = new Map<string, Repetition>();
  #watch: OperatorWatcher["threats"] | undefined;
  /** Where people log in; set while an HTTP face listens. */
  loginOrigin: string | undefined;
  #audit: AuditSink = new MemoryAudit();
  readonly #backlog = new AuditBacklog((entry, isUrgent) => this.#append(entry, isUrgent));
  #copy: AuditCopy | undefined;
  #entries = 0;

  constructor(options: GateOptions = {}) {
    this.options = options;
    const clock = onwardClock();
    this.nowMs = options.nowMs ?? (() => clock.nowMs());
    this.wallMs = options.wallMs ?? (() => wallClock.nowMs());
    this.logins = new Logins(this, options);
    this.lifts = new LiftProofs(this);
  }

  /** Opens the audit log of the data folder, for a mesh that starts; before it the entries are in memory only. */
  open(): void {
    this.openLog();
    if (this.auditLog !== undefined) this.access("start", "mesh", { more: { pid: process.pid } });
  }

  /** The same where no mesh runs. */
  openLog(): void {
    const { dataDir, env = {}, audit } = this.options;
    if (dataDir === undefined) return;
    this.#audit = AuditLog.open({ dataDir, env, nowMs: this.wallMs, ...audit });
  }

  /** Tells those who watch operators of logins, of assertions that do not hold, and of what is usual for whom. */
  watchedBy(mesh: OperatorWatcher): void {
    this.#watch = mesh.threats;
    // Whoever was invited before a threat must not answer for it that it is over, nor come in once it is.
    mesh.on("threat", () => {
      if (this.isHeld) this.logins.uninviteAll();
    });
    for (const { name, limits } of this.logins.operators.list)
      if (limits !== undefined) this.#expect(name, limits);
  }

  /** Whether a threat that came from an operator holds the mesh: until it is lifted nobody is let in. */
  get isHeld(): boolean {
    return this.#watch?.status().held === true;
  }

  /** Says what is usual for an operator; false when there is none of this name. */
  limit(name: string, limits: Limits): boolean {
    if (!this.logins.operators.limit(name, limits)) return false;
    this.#expect(name, limits);
    return true;
  }

  #expect(name: string, { from, hours }: Limits): void {
    const origins = from?.map(
      (each) => operatorOf({ who: name, from: clientAddress(each) ?? each }).origin,
    );
    this.#watch?.enrol(name, { ...(origins && { origins }), ...(hours && { hours }) });
  }

  /** Copies the log into the store that the mesh shares with others, from now on and what it lacks. */
  shareWith(store: AuditStore | undefined): void {
    if (store === undefined) return;
    const log = this.#audit;
    const since = async (number: number, limit: number): Promise<CopiedEntry[]> => {
      const entries =
        log instanceof AuditLog
          ? await readAudit(log.paths, { after: number, limit })
          : (this.auditMemory?.entries ?? []).filter((entry) => entry.number > number);
      return entries.map((entry) => ({ log: log.log, ...entry }));
    };
    this.#copy = new AuditCopy({ log: log.log, since }, store, this.nowMs);
  }

  /** Writes down that the mesh ends, and closes the log. */
  close(): void {
    this.access("stop", "mesh", { more: { pid: process.pid } });
    this.closeLog();
  }

  closeLog(): void {
    this.#flush(Number.POSITIVE_INFINITY);
    try {
      try {
        this.#backlog.flush();
      } finally {
        this.#audit.close();
      }
    } catch {
      // Changes were refused while it could not be written; entries that still wait are lost.
    }
    this.#audit = new MemoryAudit();
  }

  /** The log on disk; undefined when there is none. */
  get auditLog(): AuditLog | undefined {
    return this.#audit instanceof AuditLog ? this.#audit : undefined;
  }

  /** The entries in memory, of a mesh without a data folder. */
  get auditMemory(): MemoryAudit | undefined {
    return this.#audit instanceof MemoryAudit ? this.#audit : undefined;
  }

  /** How often somebody was refused, by reason. */
  get refused(): ReadonlyMap<RefusalReason, number> {
    return this.#refused;
  }

  /** Entries written by this process. */
  get entries(): number {
    return this.#entries;
  }

  /** Entries that wait in memory because the audit log cannot be written, and those that were dropped for it. */
  get unwritten(): Pick<AuditBacklog, "waiting" | "dropped"> {
    return this.#backlog;
  }

  /**
   * What the token of the printed URL may do. Until an authenticator is enrolled it opens everything, as it is all that
   * there is; from then on it only looks, and nothing at all where everybody has to log in.
   */
  get tokenRole(): Role | "none" {
    const { tokenRole, requireLogin } = this.options;
    if (tokenRole !== undefined) return tokenRole;
    if (requireLogin === true) return "none";
    return this.logins.isEnrolled ? "observe" : "admin";
  }

  /** Whoever has the token. RefusedError when it opens nothing. */
  tokenCaller(face: FaceName, from: string): Caller {
    const role = this.tokenRole;
    if (role === "none") {
      throw this.refuse(
        new RefusedError("token", "CONSOLE_LOGIN", "the token opens nothing here: log in"),
        { what: "token", who: "token", face },
      );
    }
    const needsLogin = this.options.requireLogin === true || this.logins.isEnrolled;
    return { who: "token", role, face, from, stepUp: needsLogin ? noStepUp : "waived" };
  }

  /** Whether a caller may run a command; what is refused is written down and counted. */
  admit(caller: Caller, { command, args, need }: Deed): void {
    try {
      checkRole(caller, { command, args }, need);
    } catch (error) {
      throw this.refuseCommand(error as RefusedError, caller, { command, args });
    }
  }

  /** Runs a command for a caller who may, and writes it down. `isFailed`: it ran, and what was wanted did not come. */
  async run<T>(
    caller: Caller,
    deed: Deed,
    act: () => Promise<T>,
    isFailed: (data: T) => boolean = () => false,
  ): Promise<T> {
    this.admit(caller, deed);
    const { need, changes } = deed;
    const about = this.#commandOf(caller, deed);
    if (need.stepUp) await this.stepUp(caller, deed);
    const run = changes ? randomBytes(6).toString("hex") : undefined;
    const atMs = this.wallMs();
    // Before it is done: whatever ends this process now, it is known who began what.
    if (run !== undefined) {
      const begun = { atMs, kind: "command", outcome: "begun", run, ...about } as const;
      if (deed.command === BACKUP) this.#write(begun, true);
      else this.#backlog.write(begun, true);
    }
    const began = this.nowMs();
    const end = (outcome: AuditOutcome, why?: string): void => {
      const elapsedMs = Math.round(this.nowMs() - began);
      const entry = {
        atMs: this.wallMs(),
        kind: "command" as const,
        outcome,
        why,
        elapsedMs,
        run,
        ...about,
      };
      if (changes || outcome !== "done") this.#write(entry, changes);
      else this.#look(entry, deed.isWatch === true);
    };
    try {
      const data = await act();
      end(isFailed(data) ? "failed" : "done");
      return data;
    } catch (error) {
      end("error", `${codeOf(error)}: ${sentenceOf(error)}`.slice(0, MAX_WHY));
      throw error;
    }
  }

  /** Has a caller sign for this very command; what is missing or does not hold is written down and counted. */
  async stepUp(caller: Caller, { command, args }: Step): Promise<void> {
    if (caller.stepUp === "waived") return;
    try {
      await caller.stepUp({ command, args });
    } catch (error) {
      // One that is missing proves nothing; one that does not hold was made by somebody.
      if (error instanceof RefusedError && error.reason === "assertion")
        this.#sign("bad-signature", caller.who, caller.from);
      throw error instanceof RefusedError
        ? this.refuseCommand(error, caller, { command, args })
        : error;
    }
  }

  /** Writes down a login, the end of a session, an enrolment, … */
  access(what: string, who: string, facts: Partial<AuditEntry>): void {
    const { from, how, way } = facts.more ?? {};
    if (typeof from === "string") {
      // Break-glass is one secret for all: two places are two people, and no thief.
      if (what === "login" && way !== "break-glass") this.#sign("login", who, from);
      if (what === "session-end") this.#sign(how === "replaced" ? "replaced" : "logout", who, from);
    }
    this.#write(
      { atMs: this.wallMs(), kind: "access", what, who, outcome: "done", ...facts },
      true,
    );
  }

  #sign(sign: OperatorSign["sign"], who: string, from: string | undefined): void {
    this.#watch?.sign({ who: operatorOf({ who, ...(from !== undefined && { from }) }), sign });
  }

  /** Counts a refusal and writes it down; gives it back, to be thrown. */
  refuse(
    error: RefusedError,
    about: Pick<AuditEntry, "what" | "who"> & Partial<AuditEntry>,
  ): RefusedError {
    const { reason, message } = error;
    this.#refused.set(reason, (this.#refused.get(reason) ?? 0) + 1);
    const why = message.slice(0, MAX_WHY);
    const kind = about.args === undefined ? "access" : "command";
    const entry = {
      atMs: this.wallMs(),
      kind,
      outcome: "refused" as const,
      reason,
      why,
      ...about,
    } as const;
    // Whoever is refused can ask often: told once a minute, and counted.
    this.#look(entry, true);
    return error;
  }

  /** The same for a command that was asked for. */
  refuseCommand(error: RefusedError, caller: Caller, step: Step): RefusedError {
    return this.refuse(error, this.#commandOf(caller, step));
  }

  #commandOf(
    { who, role, face }: Caller,
    { command, args }: Step,
  ): Omit<AuditEntry, "atMs" | "kind" | "outcome"> {
    return { what: command, who, role, face, args: withoutSecrets(args) };
  }

  /** Writes a look down, or counts it when it is one that was just made. */
  #look(entry: AuditEntry, isUrgent: boolean): void {
    const nowMs = this.nowMs();
    this.#flush(nowMs);
    const { what, who, face, args, outcome, reason } = entry;
    const key = JSON.stringify([what, who, face, args, outcome, reason, entry.more]);
    const isFull = this.#repetitions.size >= MAX_REPEATED;
    // Whoever is refused in ever new ways must not write the log full, and its beginning out of it.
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
    this.#write(entry, isUrgent);
  }

  /** Writes how often looks were repeated whose minute is over. */
  #flush(nowMs: number): void {
    for (const [key, { entry, untilMs, count }] of this.#repetitions) {
      // The oldest stand first.
      if (untilMs > nowMs) break;
      this.#repetitions.delete(key);
      if (count > 0) this.#write({ ...entry, atMs: this.wallMs(), repeated: count }, false);
    }
  }

  /** Never throws: a full disk must not stop logins and read-only commands, or hide the result of a change. */
  #write(entry: AuditEntry, isUrgent: boolean): void {
    this.#backlog.writeOrKeep(entry, isUrgent);
  }

  #append(entry: AuditEntry, isUrgent: boolean): void {
    const { atMs, ...rest } = entry;
    const written = { atMs: Math.floor(atMs), ...rest };
    const number = this.#audit.write(written, isUrgent);
    this.#entries++;
    this.#copy?.add({ log: this.#audit.log, number, ...written });
  }
}

/** A token proves no person. */
async function noStepUp({ command }: Step): Promise<void> {
  throw new RefusedError(
    "step-up",
    "CONSOLE_STEP_UP",
    `${command}: needs a fresh assertion of an operator for this very command: log in to the dashboard, ` +
      "or run it at the control socket",
  );
}
