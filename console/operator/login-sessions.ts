/**
 * Login sessions. A session is a random token in a browser cookie. The server keeps only its hash, in memory, so no
 * session outlives the process.
 *
 * A session ends after 15 minutes idle or 8 hours in total, when it is killed, when its operator logs in again, or when
 * it is used from another address.
 */
import { createHash, randomBytes } from "node:crypto";
import { setMaxListeners } from "node:events";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { RefusedError, type Role } from "./role.ts";

/** Maximum lifetime of a session, ms. */
export const ABSOLUTE_MS: number = 8 * 3_600_000;
/** Idle timeout of a session, ms. */
export const IDLE_MS: number = 15 * 60_000;
/** Maximum concurrent sessions across all operators. */
export const MAX_SESSIONS = 64;
/** Number of ended sessions remembered, so that errors can say how they ended. */
const REMEMBERED = 256;

/** How a session ended. */
export type SessionEnd =
  "idle" | "absolute" | "killed" | "moved" | "replaced" | "enrolled" | "logout" | "removed";

/** One login. */
export interface LoginSession {
  /** Public id, used in lists and in the audit log. */
  readonly id: string;
  readonly who: string;
  readonly role: Role;
  /** The authentication method. */
  readonly way: "authenticator" | "break-glass";
  /** Address of the browser. */
  readonly from: string;
  readonly beganMs: number;
  readonly lastMs: number;
}

/** A session that was active when it was looked up. */
export interface OpenSession extends LoginSession {
  /** Aborts when the session ends; the reason says how. */
  readonly ended: AbortSignal;
}

interface Open extends OpenSession {
  lastMs: number;
  readonly end: (reason: RefusedError) => void;
}

/** Called when a session ends. */
export type EndListener = (session: LoginSession, how: SessionEnd) => void;

/** The sessions of a process. Time is passed in, as ms since 1970. */
export class LoginSessions {
  readonly #byHash = new Map<string, Open>();
  readonly #ended = new Map<string, SessionEnd>();
  readonly #onEnd: EndListener;

  constructor(onEnd: EndListener = () => {}) {
    this.#onEnd = onEnd;
  }

  /** Starts a session and returns its token. Ends the operator's previous session, as each may have only one. */
  begin(
    { who, role, way, from }: Pick<LoginSession, "who" | "role" | "way" | "from">,
    nowMs: number,
  ): { readonly session: OpenSession; readonly token: string } {
    this.sweep(nowMs);
    for (const [hash, open] of this.#byHash)
      if (open.who === who && open.way === way) this.#end(hash, open, "replaced");
    if (this.#byHash.size >= MAX_SESSIONS) {
      const message = `${MAX_SESSIONS} operators are logged in, which is the limit: see sessions list`;
      throw new RefusedError("session", message, { code: "CONSOLE_BUSY" });
    }
    const token = randomBytes(32).toString("base64url");
    const id = `s-${randomBytes(6).toString("hex")}`;
    const ending = new AbortController();
    const ended = ending.signal;
    // Each running request adds a listener, and requests have their own limit.
    setMaxListeners(0, ended);
    const end = (reason: RefusedError): void => ending.abort(reason);
    const times = { beganMs: nowMs, lastMs: nowMs };
    const session: Open = { id, who, role, way, from, ...times, ended, end };
    this.#byHash.set(hashOf(token), session);
    return { session, token };
  }

  /**
   * The session for a token. Throws RefusedError saying how it ended. `isUse` marks user activity, which resets the
   * idle timer. `from` is the browser's address, if known.
   */
  find(token: string, nowMs: number, isUse: boolean, from?: string): OpenSession {
    this.sweep(nowMs);
    const hash = hashOf(token);
    const open = this.#byHash.get(hash);
    // A stolen cookie looks like an owner who changed networks. End the session; the owner can log in again.
    if (open !== undefined && from !== undefined && from !== open.from)
      this.#end(hash, open, "moved");
    if (open === undefined || open.ended.aborted) throw noSession(this.#ended.get(hash));
    if (isUse) open.lastMs = nowMs;
    return open;
  }

  /** Whether a token belongs to a session, without checking for expiry. */
  has(token: string): boolean {
    return this.#byHash.has(hashOf(token));
  }

  /** The active sessions, oldest first. */
  list(nowMs: number): readonly LoginSession[] {
    this.sweep(nowMs);
    return [...this.#byHash.values()].map(shown);
  }

  /** Ends sessions by id, by operator name, or `all`. Returns the ended sessions. */
  kill(which: string, nowMs: number, how: SessionEnd = "killed"): readonly LoginSession[] {
    this.sweep(nowMs);
    const found = [...this.#byHash].filter(
      ([, { id, who }]) => which === "all" || which === id || which === who,
    );
    for (const [hash, open] of found) this.#end(hash, open, how);
    return found.map(([, open]) => shown(open));
  }

  /** Ends expired sessions. */
  sweep(nowMs: number): void {
    for (const [hash, open] of this.#byHash) {
      if (nowMs - open.beganMs >= ABSOLUTE_MS) this.#end(hash, open, "absolute");
      else if (nowMs - open.lastMs >= IDLE_MS) this.#end(hash, open, "idle");
    }
  }

  #end(hash: string, open: Open, how: SessionEnd): void {
    this.#byHash.delete(hash);
    setNewest(this.#ended, hash, how, REMEMBERED);
    open.end(noSession(how));
    this.#onEnd(shown(open), how);
  }
}

/** The public fields of a session. */
function shown({ end: _, ended: __, ...session }: Open): LoginSession {
  return session;
}

/** When a session expires unless it is used again, ms since 1970. */
export function endMsOf({ beganMs, lastMs }: LoginSession): number {
  return Math.min(beganMs + ABSOLUTE_MS, lastMs + IDLE_MS);
}

const WORDS: Readonly<Record<SessionEnd, string>> = {
  idle: `was idle for ${IDLE_MS / 60_000} minutes`,
  absolute: `is ${ABSOLUTE_MS / 3_600_000} hours old`,
  killed: "was killed",
  moved: "was used from another address",
  replaced: "was replaced by a later login of the same operator",
  enrolled: "ended when its operator enrolled another authenticator",
  logout: "was logged out",
  removed: "belongs to an operator who was removed",
};

function noSession(how: SessionEnd | undefined): RefusedError {
  const why = how === undefined ? "is unknown" : WORDS[how];
  return new RefusedError("session", `session: this session ${why}: log in again`);
}

function hashOf(token: string): string {
  return createHash("sha256").update(token).digest("base64");
}
