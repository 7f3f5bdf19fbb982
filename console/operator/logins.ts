/**
 * Enrolment, login, sessions and step-up. Failures are counted and logged, and repeated ones cause a backoff.
 *
 *   invitation ──▶ challenge ──▶ new authenticator                ──▶ enrolment and a session
 *   challenge ──▶ assertion, user verified                        ──▶ session with the operator's role
 *   passphrase and code                                           ──▶ session that can read and freeze
 *   session, command, arguments ──▶ challenge bound to these      ──▶ assertion ──▶ the command, once
 */
import { ConsoleError } from "../terminal/exit.ts";
import type { Authorizer } from "./authorizer.ts";
import { BreakGlass, type BreakGlassFault, type BreakGlassSecrets } from "./break-glass.ts";
import { Challenges } from "./challenges.ts";
import type { CredentialStore } from "./credential-store.ts";
import type { Credentials } from "./credentials.ts";
import { LockOut } from "./lock-out.ts";
import { type LoginSession, LoginSessions, type OpenSession } from "./login-sessions.ts";
import { Operators } from "./operators.ts";
import { type Caller, type FrontEndName, RefusedError, type Role } from "./role.ts";
import { type Step, stepDigest } from "./step-digest.ts";
import {
  badAssertion,
  CEREMONY_MS,
  challengeOf,
  creationOptions,
  credentialOf,
  type RelyingParty,
  requestOptions,
  verifyAssertion,
  verifyCreation,
} from "./webauthn.ts";

/** Lifetime of an invitation, ms. */
export const INVITED_MS: number = 15 * 60_000;
/** Longest break-glass lockout. It is short because the secret is shared: one guesser must not lock out everyone. */
const BREAK_GLASS_LOCK_MS = 60_000;
const BREAK_GLASS = "break-glass";
/** Changing commands that a break-glass session may run, with the arguments allowed for each. */
const BREAK_GLASS_ALSO = { freeze: ["scope", "dryRun"] };
const NAME = /^[a-z0-9][a-z0-9._-]{0,31}$/;
/** Names that the audit log and threat detection use for non-operators. An operator with one would be ambiguous. */
const NOT_OPERATORS: readonly string[] = [
  BREAK_GLASS,
  "mesh",
  "nobody",
  "others",
  "owner",
  "token",
];

interface Enrolment {
  readonly name: string;
  readonly role: Role;
}

type Asked =
  | { readonly for: "enrol"; readonly invited: Enrolment }
  | { readonly for: "login" }
  | { readonly for: "step-up"; readonly session: string; readonly digest: string };

/** Where a login attempt came from. */
export interface Visit {
  readonly party: RelyingParty;
  /** Address of the browser. */
  readonly from: string;
}

/** A successful login. Only the browser keeps `token`. */
export interface LoggedIn {
  readonly session: LoginSession;
  readonly token: string;
}

/** The operators who can log in, and their sessions. */
export class Logins {
  readonly operators: Operators;
  readonly breakGlass: BreakGlass;
  readonly sessions: LoginSessions;
  readonly #authorizer: Authorizer;
  readonly #store: CredentialStore;
  readonly #nowMs: () => number;
  readonly #asked = new Challenges<Asked>(CEREMONY_MS);
  readonly #invited = new Challenges<Enrolment>(INVITED_MS);
  readonly #lockOut = new LockOut();
  readonly #codeLock = new LockOut(BREAK_GLASS_LOCK_MS);

  constructor(authorizer: Authorizer, store: CredentialStore) {
    this.#store = store;
    this.#authorizer = authorizer;
    this.#nowMs = authorizer.nowMs;
    this.operators = new Operators(store);
    this.breakGlass = new BreakGlass(store);
    this.sessions = new LoginSessions(({ id, who, role, from }, how) => {
      const more = { session: id, how, from };
      try {
        authorizer.access("session-end", who, { role, face: "dashboard", more });
      } catch {
        // An unwritable log must neither keep a session open nor crash the process from the sweep timer.
      }
    });
  }

  /** Whether any operator is enrolled. A node assumes so until it has read the shared store. */
  get isEnrolled(): boolean {
    return this.operators.list.length > 0 || this.#store.loading !== undefined;
  }

  /** Ends the sessions and invitations that a change of the credentials has revoked, on this node or another. */
  endRevoked(before: Credentials): void {
    const nowMs = this.#nowMs();
    const { breakGlass, removals = [] } = this.#store.current;
    if (breakGlass?.sealed !== before.breakGlass?.sealed) this.sessions.kill(BREAK_GLASS, nowMs);
    // By the removals, because another node may have removed an operator and enrolled the name again.
    for (const { name, atMs } of removals) {
      if (before.removals?.some((each) => each.name === name && each.atMs === atMs)) continue;
      this.#invited.revoke(name, nowMs);
      this.sessions.kill(name, nowMs, "removed");
    }
  }

  /** Creates a single-use bearer invitation to enrol. It replaces any earlier one for this name. */
  invite(name: string, role: Role): string {
    this.expectInvitable(name, role);
    const nowMs = this.#nowMs();
    this.#invited.revoke(name, nowMs);
    return this.#invited.issue({ name, role }, name, nowMs);
  }

  /** Throws ConsoleError if the name is invalid or is already enrolled with another role. */
  expectInvitable(name: string, role: Role): void {
    checkName(name);
    this.operators.expectRole(name, role);
  }

  /** Revokes all invitations. */
  uninviteAll(): void {
    this.#invited.revokeAll();
  }

  /** The name and role of an invitation, without consuming it. */
  invited(word: string): Enrolment | undefined {
    return this.#invited.peek(word, this.#nowMs());
  }

  /** The WebAuthn options for an enrolment. Only {@link enrol} consumes the invitation. */
  async beginEnrolment(invitation: string, visit: Visit): Promise<unknown> {
    this.#expectFree(visit);
    const enrolment = this.invited(invitation);
    if (enrolment === undefined) throw this.#failed(badInvitation(), "enrol", "nobody", visit);
    const { name } = enrolment;
    const asked = { for: "enrol", invited: enrolment } as const;
    const challenge = this.#asked.issue(asked, visit.from, this.#nowMs());
    const known = this.operators.named(name)?.authenticators ?? [];
    return creationOptions(visit.party, name, known, challenge, this.#authorizer.options.allowlist);
  }

  /** Enrols an authenticator, and logs its operator in. */
  async enrol(answer: unknown, invitation: string, visit: Visit): Promise<LoggedIn> {
    this.#expectFree(visit);
    const challenge = challengeOf(answer) ?? "";
    const asked = this.#asked.take(challenge, this.#nowMs());
    const who = asked?.for === "enrol" ? asked.invited.name : "nobody";
    try {
      if (asked?.for !== "enrol") throw notAsked("enrolment");
      // It must be the invitation that the challenge was issued for, not another one with the same name.
      if (this.invited(invitation) !== asked.invited) throw badInvitation();
      const nowMs = this.#authorizer.wallMs();
      const { allowlist } = this.#authorizer.options;
      const authenticator = await verifyCreation(visit.party, answer, challenge, nowMs, allowlist);
      // Of two concurrent enrolments, only one consumes the invitation.
      if (this.#invited.take(invitation, this.#nowMs()) === undefined) throw badInvitation();
      const { role } = asked.invited;
      const { authenticators } = await this.operators.enrol(who, role, authenticator);
      const { aaguid, isSynced } = authenticator;
      const more = { from: visit.from, aaguid, isSynced, authenticators: authenticators.length };
      this.#authorizer.access("enrol", who, { role, face: "dashboard", more });
      // End old sessions first, so that a new device at another address does not look like a stolen credential.
      this.sessions.kill(who, this.#nowMs(), "enrolled");
      return this.#begin(who, role, "authenticator", visit);
    } catch (error) {
      throw error instanceof RefusedError ? this.#failed(error, "enrol", who, visit) : error;
    }
  }

  /** The WebAuthn options for a login. */
  async beginLogin({ party, from }: Visit): Promise<unknown> {
    await this.#store.loading;
    const challenge = this.#asked.issue({ for: "login" }, from, this.#nowMs());
    const all = this.operators.list.flatMap(({ authenticators }) => authenticators);
    return requestOptions(party, all, challenge);
  }

  /** Verifies an assertion and logs its operator in. */
  async login(answer: unknown, visit: Visit): Promise<LoggedIn> {
    const challenge = challengeOf(answer) ?? "";
    const asked = this.#asked.take(challenge, this.#nowMs());
    const holder = this.operators.holder(credentialOf(answer));
    const who = holder?.operator.name ?? "nobody";
    try {
      if (asked?.for !== "login") throw notAsked("login");
      if (holder === undefined) throw unknownAuthenticator();
      const { id } = holder.authenticator;
      const counter = await verifyAssertion(visit.party, answer, challenge, holder.authenticator);
      await this.operators.used(id, counter);
      // The operator may have been removed, or the authenticator reassigned, during verification.
      const operator = this.operators.holder(id)?.operator;
      if (operator?.name !== who) throw unknownAuthenticator();
      return this.#begin(operator.name, operator.role, "authenticator", visit);
    } catch (error) {
      throw error instanceof RefusedError ? this.#failed(error, "login", who, visit) : error;
    }
  }

  /** Logs in with the break-glass passphrase and code. The session can only read and freeze. */
  async breakIn(passphrase: string, code: string, visit: Visit): Promise<LoggedIn> {
    await this.#store.loading;
    const waitMs = this.#codeLock.waitMs(BREAK_GLASS, this.#nowMs());
    if (waitMs > 0) throw this.#refuse(lockedOut(waitMs), "break-glass", BREAK_GLASS, visit);
    const fault = await this.breakGlass.check(passphrase, code, this.#authorizer.wallMs());
    if (fault === undefined) {
      this.#codeLock.succeeded(BREAK_GLASS);
      return this.#begin(BREAK_GLASS, "observe", "break-glass", visit);
    }
    // Only the six-digit code is guessable. A caller without the passphrase must not be able to lock others out.
    if (fault !== "passphrase") this.#codeLock.failed(BREAK_GLASS, this.#nowMs());
    throw this.#failed(wrongCode(fault), "break-glass", BREAK_GLASS, visit);
  }

  /** Generates new break-glass secrets, to be shown once, and ends existing break-glass sessions. */
  setBreakGlass(): Promise<BreakGlassSecrets> {
    return this.breakGlass.set(BREAK_GLASS);
  }

  /** Disables break-glass login and ends its sessions. */
  clearBreakGlass(): Promise<void> {
    return this.breakGlass.clear();
  }

  /** Logs a session out. */
  logout({ id }: LoginSession): void {
    this.sessions.kill(id, this.#nowMs(), "logout");
  }

  /** Removes an operator, revokes their invitation and ends their sessions. Resolves with false if neither existed. */
  async remove(name: string): Promise<boolean> {
    const wasInvited = this.#invited.revoke(name, this.#nowMs());
    return (await this.operators.remove(name, this.#authorizer.wallMs())) || wasInvited;
  }

  /**
   * The session for a cookie. Refusals are counted and logged. `seesBrowser` is true if `from` is the browser's own
   * address rather than a proxy's.
   */
  sessionOf(
    token: string,
    isUse: boolean,
    { from, seesBrowser }: { readonly from: string; readonly seesBrowser: boolean },
  ): OpenSession {
    try {
      const nowMs = this.#nowMs();
      return this.sessions.find(token, nowMs, isUse, seesBrowser ? from : undefined);
    } catch (error) {
      const about = { what: "session", who: "nobody", face: "dashboard" as const, more: { from } };
      throw error instanceof RefusedError ? this.#authorizer.refuse(error, about) : error;
    }
  }

  /** The caller for a session. `assertion` is the step-up assertion sent with the request, if any. */
  callerOf(
    session: OpenSession,
    { face, from, party }: Visit & { readonly face: FrontEndName },
    assertion: unknown,
  ): Caller {
    const { who, role, way, ended } = session;
    // Use the assertion once. A further step-up in the same command counts as missing, not as a bad signature.
    let left = assertion;
    const stepUp = (step: Step): Promise<void> => {
      const given = left;
      left = undefined;
      return this.#stepUp(session, party, given, step);
    };
    const also = way === "break-glass" && { also: BREAK_GLASS_ALSO };
    return { who, role, face, from, ended, stepUp, ...also };
  }

  /** The WebAuthn options for a step-up, bound to exactly this command and these arguments. */
  async beginStepUp({ id, who }: LoginSession, step: Step, party: RelyingParty): Promise<unknown> {
    const operator = this.operators.named(who);
    if (operator === undefined) throw breakGlassOnly(step.command);
    const asked = { for: "step-up", session: id, digest: stepDigest(step) } as const;
    const challenge = this.#asked.issue(asked, id, this.#nowMs());
    return requestOptions(party, operator.authenticators, challenge);
  }

  async #stepUp(
    { id, who, ended }: OpenSession,
    party: RelyingParty,
    assertion: unknown,
    step: Step,
  ): Promise<void> {
    if (this.operators.named(who) === undefined) throw breakGlassOnly(step.command);
    if (assertion === undefined) {
      const message = `${step.command}: requires ${who} to confirm this command with an authenticator`;
      throw new RefusedError("step-up", message, { step });
    }
    const challenge = challengeOf(assertion) ?? "";
    const asked = this.#asked.take(challenge, this.#nowMs());
    if (asked?.for !== "step-up" || asked.session !== id) throw notAsked("step-up");
    if (asked.digest !== stepDigest(step)) {
      throw new RefusedError(
        "assertion",
        `${step.command}: the assertion is for another command, or for other arguments`,
      );
    }
    const holder = this.operators.holder(credentialOf(assertion));
    if (holder?.operator.name !== who) throw unknownAuthenticator();
    const { authenticator } = holder;
    const counter = await verifyAssertion(party, assertion, challenge, authenticator);
    await this.operators.used(authenticator.id, counter);
    // The session has ended if its operator was removed during verification.
    ended.throwIfAborted();
  }

  #begin(who: string, role: Role, way: LoginSession["way"], { from }: Visit): LoggedIn {
    const begun = this.sessions.begin({ who, role, way, from }, this.#nowMs());
    this.#lockOut.succeeded(from);
    const more = { session: begun.session.id, from, way };
    this.#authorizer.access("login", who, { role, face: "dashboard", more });
    return begun;
  }

  /** Refuses enrolment during an operator threat, so that the set of operators who can lift it stays fixed. */
  #expectFree(visit: Visit): void {
    if (!this.#authorizer.isHeld) return;
    const message =
      "invitation: the mesh is frozen because of an operator threat: enrolment is disabled until it is lifted";
    const error = new RefusedError("invitation", message, { code: "MESH_HELD" });
    throw this.#refuse(error, "enrol", "nobody", visit);
  }

  /**
   * Records a failure. After repeated failures the client learns only that it must wait. Valid credentials still work
   * then, because clients can share an address, and keys and long random tokens cannot be guessed.
   */
  #failed(error: RefusedError, what: string, who: string, visit: Visit): RefusedError {
    const nowMs = this.#nowMs();
    const waitMs = this.#lockOut.waitMs(visit.from, nowMs);
    if (waitMs === 0) this.#lockOut.failed(visit.from, nowMs);
    return this.#refuse(waitMs === 0 ? error : lockedOut(waitMs), what, who, visit);
  }

  #refuse(error: RefusedError, what: string, who: string, { from }: Visit): RefusedError {
    return this.#authorizer.refuse(error, { what, who, face: "dashboard", more: { from } });
  }
}

function lockedOut(waitMs: number): RefusedError {
  const message = `too many failures: try again in ${Math.ceil(waitMs / 1_000)}s`;
  return new RefusedError("locked-out", message, { waitMs });
}

function checkName(name: string): void {
  const invalid = (why: string): Error => new ConsoleError("CONSOLE_USAGE", `name: ${why}`);
  if (NOT_OPERATORS.includes(name))
    throw invalid(`${name} is reserved in the audit log: choose another name`);
  const got = JSON.stringify(name.slice(0, 64));
  if (!NAME.test(name))
    throw invalid(`expected up to 32 lowercase letters, digits and . _ -, got ${got}`);
}

function badInvitation(): RefusedError {
  return new RefusedError(
    "invitation",
    "invitation: expected an unused invitation less than 15 minutes old: create one with operators invite",
  );
}

function notAsked(what: string): RefusedError {
  return badAssertion(
    `this ${what} was not requested, was already used, or has expired after ${CEREMONY_MS / 60_000} minutes`,
  );
}

function unknownAuthenticator(): RefusedError {
  return badAssertion("it is not enrolled here");
}

function breakGlassOnly(command: string): RefusedError {
  const message = `${command}: break-glass allows only read-only commands and freeze`;
  return new RefusedError("role", message);
}

function wrongCode(fault: BreakGlassFault): RefusedError {
  // Do not reveal which of the two was wrong. A replayed code is reported, since that helps the user.
  const why =
    fault === "replayed"
      ? "this code was already used: wait for the next"
      : "passphrase or code is wrong";
  return new RefusedError("code", `break-glass: ${why}`);
}
