/** The page's authentication (the token of the printed URL, or a login) and its HTTP calls to the mesh's commands. */

import { headerOf, signWith } from "./credentials.ts";
import type { Login } from "./model.ts";

const KEY = "mesh-30k-token";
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

interface Asking {
  readonly method?: string;
  readonly body?: unknown;
  readonly headers?: Record<string, string>;
}

/** Calls `refresh` now and every `everyMs`, unless the page is hidden. Returns a function that stops it. */
export function poll(everyMs: number, refresh: () => Promise<void>): () => void {
  const tick = (): void => {
    if (!document.hidden) void refresh();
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
    if (ROLES.indexOf(this.role) >= ROLES.indexOf(role)) return true;
    return this.login.session?.way === "break-glass" && command === "freeze";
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
  ): Promise<Result> {
    const path = `/v1/commands/${command}`;
    for (let headers = {}; ; ) {
      try {
        return await this.#fetch(path, { body: args, headers });
      } catch (error) {
        const isAsked = error instanceof RequestRefusedError && error.code === STEP_UP;
        if (!isAsked || this.login.session?.way !== "authenticator") throw error;
        const options = await this.#fetch("/v1/login/step-up", { body: error.step });
        headers = { "mesh-step-up": headerOf(await signWith(options)) };
      }
    }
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
    });
    const document = (await response.json()) as {
      error?: { code?: string; message?: string; step?: unknown };
    };
    if (response.ok) return document as Result;
    const { code = "", message = response.statusText, step } = document.error ?? {};
    throw new RequestRefusedError(response.status, code, message, step);
  }
}
