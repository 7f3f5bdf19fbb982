/** The page's authentication (the token of the printed URL, or a login) and its HTTP calls to the mesh's commands. */

import { headerOf, signWith } from "./credentials.ts";
import { isStale } from "./link-state.ts";
import type { Login } from "./model.ts";
import { ACTION_HEADER, type ActionAnswer } from "./wire.ts";

const KEY = "mesh-30k-token";
/** Set for one load of the page, which then shows the sign-in page. */
const SIGN_IN_KEY = "mesh-30k-sign-in";
const ROLES = ["none", "observe", "operate", "admin"];
const STEP_UP = "CONSOLE_STEP_UP";

/** A command as `/v1/commands` lists it. */
export interface CommandEntry {
  readonly name: string;
  readonly help: string;
  readonly changes: boolean;
  /** The lowest role that may use all of the command's actions. */
  readonly role?: string;
  readonly arguments: {
    readonly properties?: Readonly<Record<string, { readonly enum?: readonly string[] }>>;
  };
}

/** The server's error for a request that it refused. */
export class RequestRefusedError extends Error {
  readonly status: number;
  readonly code: string;
  /** The action that needs step-up authentication, if that was the reason. */
  readonly step: unknown;

  constructor(status: number, code: string, sentence: string, step?: unknown) {
    super(sentence);
    this.status = status;
    this.code = code;
    this.step = step;
  }
}

/** The server could not be reached, or the connection broke. */
class NoAnswerError extends Error {}

/** The part of a dry run's result that warns of an alarm. */
export interface AlarmWarning {
  readonly nearAlarm?: { readonly left: number; readonly warning: string };
}

interface Asking {
  readonly method?: string;
  readonly body?: unknown;
  readonly headers?: Record<string, string>;
}

/** Calls `refresh` now and every `everyMs`, unless the page is hidden or stale, or the last call still runs. Returns a function that stops it. */
export function poll(everyMs: number, refresh: () => Promise<void>): () => void {
  let isRunning = false;
  const tick = (): void => {
    if (document.hidden || isStale() || isRunning) return;
    isRunning = true;
    void refresh().finally(() => {
      isRunning = false;
    });
  };
  const timer = setInterval(tick, everyMs);
  tick();
  return () => clearInterval(timer);
}

/** The client for this page's server. */
export class DashboardSession {
  /** The bearer token; "" when the user is logged in or has none. */
  token: string;
  /** The invitation that the page was opened with; "" without one. */
  readonly invitation: string;
  /** Whether this load of the page follows {@link reloadToSignIn}. */
  readonly wantsSignIn: boolean = sessionStorage.getItem(SIGN_IN_KEY) !== null;
  /** Set by {@link refresh}, before `open` hands the session out. */
  login!: Login;
  #commands: readonly CommandEntry[] = [];

  private constructor(token: string, invitation: string) {
    this.token = token;
    this.invitation = invitation;
  }

  /** Removes the token and invitation from the address bar, where they could leak, and fetches the login state. */
  static async open(): Promise<DashboardSession> {
    const url = new URL(location.href);
    const given = url.searchParams.get("token");
    const invitation = new URLSearchParams(url.hash.slice(1)).get("invitation") ?? "";
    if (given !== null) sessionStorage.setItem(KEY, given);
    if (given !== null || invitation !== "") {
      url.searchParams.delete("token");
      url.hash = "";
      history.replaceState(null, "", url);
    }
    const session = new DashboardSession(given ?? sessionStorage.getItem(KEY) ?? "", invitation);
    sessionStorage.removeItem(SIGN_IN_KEY);
    await session.refresh();
    if (session.login.session == null) return session;
    // A login is enough. Discard the token, so that its access cannot be recovered from this browser.
    sessionStorage.removeItem(KEY);
    session.token = "";
    return session;
  }

  /** Fetches the login state again. */
  async refresh(): Promise<Login> {
    this.login = await this.#fetch<Login>("/v1/login");
    return this.login;
  }

  /** The current user's role. */
  get role(): string {
    const { session, tokenRole } = this.login;
    return session?.role ?? (this.token === "" ? "none" : tokenRole);
  }

  /** Whether the user may run a command that needs this role. */
  may(command: string, role = "observe"): boolean {
    const { session, isEnrolled } = this.login;
    // Once an operator is enrolled, what needs this role also needs an authenticator, which a token does not have.
    if (role === "admin" && session === null && isEnrolled) return false;
    if (ROLES.indexOf(this.role) >= ROLES.indexOf(role)) return true;
    return session?.way === "break-glass" && command === "freeze";
  }

  /** Fetches the commands of this mesh. */
  async loadCommands(): Promise<void> {
    this.#commands = await this.#fetch("/v1/commands");
  }

  /** The command of this name; undefined if the mesh has none. */
  commandNamed(name: string): CommandEntry | undefined {
    return this.#commands.find((command) => command.name === name);
  }

  /** Whether the mesh has a command, and the user may use all of its actions. */
  mayRun(name: string): boolean {
    const command = this.commandNamed(name);
    return command !== undefined && this.may(name, command.role);
  }

  /**
   * Runs a command. Rejects with RequestRefusedError and the server's message when it is refused. An action that needs step-up
   * authentication is signed with the user's authenticator, one at a time if the command has several.
   */
  async run<Result>(
    command: string,
    args: Readonly<Record<string, unknown>> = {},
    marks: Readonly<Record<string, string>> = {},
  ): Promise<Result> {
    const path = `/v1/commands/${command}`;
    for (let headers = marks; ;) {
      try {
        return await this.#fetch(path, { body: args, headers });
      } catch (error) {
        const isAsked = error instanceof RequestRefusedError && error.code === STEP_UP;
        if (!isAsked || this.login.session?.way !== "authenticator") throw error;
        const options = await this.#fetch("/v1/login/step-up", { body: error.step });
        headers = { ...marks, "mesh-step-up": headerOf(await signWith(options)) };
      }
    }
  }

  /**
   * Runs a command that changes the mesh, and returns its outcome. Rejects as {@link run} does, and without running it
   * if it would freeze the mesh as a suspected attack.
   */
  async act<Data>(
    command: string,
    args: Readonly<Record<string, unknown>> = {},
  ): Promise<ActionAnswer<Data>> {
    // Nothing may delay an emergency stop, which raises no alarm.
    if (command !== "freeze") {
      // The command itself reports whatever has made its dry run fail.
      const plan = await this.run<AlarmWarning>(command, { ...args, dryRun: true }).catch(() => {});
      if (plan?.nearAlarm?.left === 0)
        throw new Error(`Nothing was done. ${plan.nearAlarm.warning}`);
    }
    return this.run<ActionAnswer<Data>>(command, args, { [ACTION_HEADER]: "1" }).catch((error) => {
      if (!(error instanceof NoAnswerError)) throw error;
      throw new Error(
        "The mesh did not answer, so the outcome is unknown. Check before you retry.",
      );
    });
  }

  /** Runs a command in the background, which does not count as activity that keeps the session alive. */
  look<Result>(command: string, args: Readonly<Record<string, unknown>> = {}): Promise<Result> {
    const headers = { "mesh-background": "1" };
    return this.#fetch(`/v1/commands/${command}`, { body: args, headers });
  }

  /** Posts to a path under `/v1/login`. */
  ask(what: string, body: unknown = {}): Promise<unknown> {
    return this.#fetch(`/v1/login${what}`, { body });
  }

  /** Shows the sign-in page by a reload, which also ends the feed and the polls that write to the dashboard's panels. */
  reloadToSignIn(): void {
    sessionStorage.setItem(SIGN_IN_KEY, "1");
    location.reload();
  }

  logout(): Promise<unknown> {
    return this.#fetch("/v1/login", { method: "DELETE" });
  }

  async #fetch<Result>(path: string, { method, body, headers }: Asking = {}): Promise<Result> {
    const response = await fetch(path, {
      method: method ?? (body === undefined ? "GET" : "POST"),
      headers: {
        ...(this.token !== "" && { authorization: `Bearer ${this.token}` }),
        ...(body !== undefined && { "content-type": "application/json" }),
        ...headers,
      },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    }).catch((cause) => {
      throw new NoAnswerError("The mesh does not answer.", { cause });
    });
    const document = (await response.json()) as {
      error?: { code?: string; message?: string; step?: unknown };
    };
    if (response.ok) return document as Result;
    const { code = "", message = response.statusText, step } = document.error ?? {};
    throw new RequestRefusedError(response.status, code, message, step);
  }
}
