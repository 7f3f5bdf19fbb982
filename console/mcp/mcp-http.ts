/**
 * MCP over HTTP, at `/mcp`. The HTTP server has already checked the Host, Origin, rate and token of each request.
 *
 *   POST without a session   initialize   ──▶ a new session, its id in the header mcp-session-id
 *   POST, GET with its id    call, listen ──▶ that session; 404 if it has ended, and the client reconnects
 *   DELETE with its id       end
 *   POST of a stateless revision          ──▶ answered without a session
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { Command } from "../command/command.ts";
import { localLine } from "../command/line.ts";
import type { MeshConnection } from "../command/mesh-connection.ts";
import { busy, HttpError, SAFE_HEADERS } from "../http/http-answer.ts";
import type { HttpCommands } from "../http/http-commands.ts";
import { addressOf } from "../http/principal.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import { Confirmations } from "./mcp-confirmations.ts";
import { loadMcpSdk, type McpSdk } from "./mcp-sdk.ts";
import { McpSession } from "./mcp-session.ts";
import { answerStateless, type McpHttpEnd, serveHttp } from "./mcp-transports.ts";

/** Maximum concurrent sessions. A new one evicts the session that has been idle longest. */
export const MAX_MCP_SESSIONS = 32;
/** A session with no running request or open stream ends after this time, ms. */
export const MCP_IDLE_MS: number = 30 * 60_000;
/** Interval between sweeps for idle sessions, ms. Every request also triggers one. */
const SWEEP_MS = 60_000;

const SESSION_HEADER = "mcp-session-id";
/** The first revision without sessions. Revisions are dates, so they sort as text. */
const FIRST_STATELESS_REVISION = "2026-07-28";

/** What {@link McpHttp} needs. */
export interface McpHttpOptions {
  readonly commands: readonly Command[];
  /** Runs the commands, under the concurrency limit shared by all HTTP requests. */
  readonly runner: HttpCommands;
  /** Milliseconds, monotonic. */
  readonly nowMs: () => number;
  readonly authorizer: Authorizer;
}

interface Open {
  readonly end: McpHttpEnd;
  /** Number of responses in progress, including streams. */
  inFlight: number;
  lastMs: number;
  /** Address of the latest request. A session is not bound to the address where it began. */
  from: string;
}

/**
 * The sessions of all MCP clients of a server.
 *
 * A broken connection cancels nothing: only the client, or the end of its session, cancels a call. When all sessions
 * are busy, a new one gets 503.
 */
export class McpHttp {
  readonly #options: McpHttpOptions;
  /** Initialized sessions. */
  readonly #open = new Set<Open>();
  #sdk: Promise<McpSdk> | undefined;
  /** Shared by the clients without a session, which cannot be told apart. */
  readonly #confirmations: Confirmations;
  #sweeping: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(options: McpHttpOptions) {
    this.#options = options;
    this.#confirmations = new Confirmations(options.nowMs);
  }

  /** Handles a request. Throws HttpError if no session can take it, or CONSOLE_NO_MCP if the SDK is missing. */
  async answer(request: IncomingMessage, response: ServerResponse, mesh: Mesh): Promise<void> {
    this.#sdk ??= loadMcpSdk();
    const sdk = await this.#sdk;
    for (const [name, value] of Object.entries(SAFE_HEADERS)) response.setHeader(name, value);
    if (isStateless(request)) {
      const from = addressOf(request);
      const session = this.#session(mesh, () => from, this.#confirmations);
      return answerStateless(sdk, session, request, response);
    }
    this.#sweep();
    const given = request.headers[SESSION_HEADER];
    const open = given === undefined ? await this.#begin(sdk, request, mesh) : this.#known(given);
    open.from = addressOf(request);
    open.inFlight++;
    response.once("close", () => {
      open.inFlight--;
      open.lastMs = this.#options.nowMs();
    });
    await open.end.answer(request, response);
    // A session that failed to initialize can never be used again.
    if (!this.#open.has(open)) await open.end.close();
  }

  /** Ends all sessions and their running calls. */
  close(): void {
    this.#isClosed = true;
    clearInterval(this.#sweeping);
    for (const { end } of this.#open) void end.close();
  }

  #known(id: string | string[]): Open {
    for (const open of this.#open) if (open.end.id === id) return open;
    const message = `${SESSION_HEADER}: no such session, or it has ended: start a new one (a session ends after ${MCP_IDLE_MS / 60_000} idle minutes)`;
    throw new HttpError(404, "CONSOLE_NO_SESSION", message, SESSION_HEADER);
  }

  async #begin(sdk: McpSdk, request: IncomingMessage, mesh: Mesh): Promise<Open> {
    if (request.method !== "POST") {
      const message = `${SESSION_HEADER}: expected the id of a session, got none`;
      throw new HttpError(400, "CONSOLE_NO_SESSION", message, SESSION_HEADER);
    }
    this.#expectCapacity();
    const session = this.#session(mesh, () => open.from);
    const end = await serveHttp(sdk, session, () => this.#keep(open));
    const open: Open = {
      end,
      inFlight: 0,
      lastMs: this.#options.nowMs(),
      from: addressOf(request),
    };
    return open;
  }

  #session(mesh: Mesh, from: () => string, confirmations?: Confirmations): McpSession {
    const { commands, runner, authorizer, nowMs } = this.#options;
    const call: MeshConnection["call"] = async (command, args, signal, onProgress) => {
      // For each command, because the token's role can change during a session.
      const caller = authorizer.tokenCaller("mcp", from());
      return runner.run(mesh, command, args, signal, onProgress, { authorizer, caller });
    };
    const line = { ...localLine(mesh, commands), call };
    return new McpSession({ line, commands, nowMs, confirmations });
  }

  /** Registers a session that its client has initialized. */
  #keep(open: Open): void {
    if (this.#isClosed) throw new HttpError(503, "CONSOLE_STOPPING", "the mesh is stopping");
    const idlest = this.#expectCapacity();
    if (idlest !== undefined) this.#end(idlest);
    this.#open.add(open);
    void open.end.closed.then(() => this.#open.delete(open));
    this.#sweeping ??= setInterval(() => this.#sweep(), SWEEP_MS).unref();
  }

  /** The session to evict for a new one; undefined if there is capacity. Throws HttpError if all are busy. */
  #expectCapacity(): Open | undefined {
    if (this.#open.size < MAX_MCP_SESSIONS) return undefined;
    const idle = [...this.#open].filter(({ inFlight }) => inFlight === 0);
    const [idlest] = idle.sort((one, other) => one.lastMs - other.lastMs);
    if (idlest !== undefined) return idlest;
    throw busy(`${MAX_MCP_SESSIONS} MCP clients are active`, 5);
  }

  #sweep(): void {
    const beforeMs = this.#options.nowMs() - MCP_IDLE_MS;
    for (const open of this.#open)
      if (open.inFlight === 0 && open.lastMs <= beforeMs) this.#end(open);
  }

  #end(open: Open): void {
    this.#open.delete(open);
    void open.end.close();
  }
}

function isStateless({ headers }: IncomingMessage): boolean {
  const revision = headers["mcp-protocol-version"] ?? "";
  return headers[SESSION_HEADER] === undefined && revision >= FIRST_STATELESS_REVISION;
}
