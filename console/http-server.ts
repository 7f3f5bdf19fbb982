/**
 * The HTTP server of a mesh: commands, the live feed, health, metrics, MCP, A2A, devices and the dashboard. By default
 * it listens on loopback and requires the token.
 *
 * connection limit ─▶ Host, Origin ─▶ rate ─▶ route ─▶ token ─▶ body ─▶ command
 */

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createTlsServer, type Server as TlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Mesh } from "../base/api/mesh/mesh-api.ts";
import { JOIN_PATH } from "../base/api/protocol/frames.ts";
import { systemClock } from "../base/platform/clock.ts";
import { toDateMs } from "../base/platform/dates.ts";
import { isReady } from "../base/platform/deploys.ts";
import { guardOpenFiles } from "../base/platform/files/open-files.ts";
import { A2aHttp, type A2aPlace, a2aPlaceOf } from "./a2a/a2a-http.ts";
import { argumentsSchema, type Command, type MeshCommand } from "./command/command.ts";
import { meshCommandNamed } from "./command/line.ts";
import { Assets } from "./http/assets.ts";
import { DashboardFeed, MAX_VIEWERS } from "./http/feed.ts";
import {
  busy,
  errorDocument,
  fieldError,
  HttpError,
  notServed,
  sendError,
  sendJson,
  sendText,
  statusOf,
} from "./http/http-answer.ts";
import { HttpCommands } from "./http/http-commands.ts";
import { tokenOf } from "./http/http-guard.ts";
import { JoinRoute } from "./http/join-route.ts";
import { answerLogin, isLoginPath } from "./http/login-routes.ts";
import { openapiOf } from "./http/openapi.ts";
import { BACKGROUND_HEADER } from "./http/principal.ts";
import { RequestAuth } from "./http/request-auth.ts";
import {
  DEVICE_TLS_VERSIONS,
  TLS_VERSIONS,
  type TlsFiles,
  watchRenewals,
} from "./http/tls-files.ts";
import { McpHttp } from "./mcp/mcp-http.ts";
import { Authorizer } from "./operator/authorizer.ts";
import { type ListenAddress, writeAddress } from "./process/listen-address.ts";
import { allMetricsOf, authorizerMetrics } from "./reports/metrics.ts";
import { statusDocument } from "./reports/status.ts";
import { ConsoleError, errorMessageOf } from "./terminal/exit.ts";

/** Maximum concurrent connections besides those of devices; further ones are closed. */
const MAX_CONNECTIONS = 128;
/** Connections that may wait to be accepted. Many devices connect at once after an outage. */
const BACKLOG = 4_096;
/** Timeouts for receiving the headers and (below) the whole request, ms. */
const HEADERS_MS = 5_000;
const REQUEST_MS = 15_000;
const KEEP_ALIVE_MS = 5_000;
/** Maximum bytes of a request's headers. */
const MAX_HEADER_BYTES = 16_384;
/** Interval between sweeps for expired sessions, ms. */
const SWEEP_MS = 2_000;

/** What {@link HttpServer.open} needs. */
export interface HttpServerOptions {
  readonly address: ListenAddress;
  readonly token: string;
  readonly commands: readonly Command[];
  /** Resolves when the mesh has started. Until then `/readyz` reports not ready. */
  readonly mesh: Promise<Mesh>;
  /** Authorizes and audits every command. Default: a gate that keeps its state in memory. */
  readonly authorizer?: Authorizer | undefined;
  /** Host name that browsers use, and authenticators are enrolled for. Default: localhost, or the address's host. */
  readonly name?: string | undefined;
  /** If set, the server accepts only TLS 1.3. */
  readonly tls?: TlsFiles | undefined;
  readonly nowMs?: () => number;
}

/** A listening HTTP server for one mesh. */
export class HttpServer {
  readonly #server: Server;
  readonly #options: HttpServerOptions;
  readonly #auth: RequestAuth;
  readonly #assets = new Assets();
  readonly #commands: HttpCommands;
  readonly #mcp: McpHttp;
  readonly #a2a: A2aHttp;
  readonly #authorizer: Authorizer;
  #mesh: Mesh | undefined;
  #feed: DashboardFeed | undefined;
  #certificate: Pick<TlsFiles, "cert" | "key"> | undefined;
  #join: JoinRoute | undefined;
  #renewals: NodeJS.Timeout | undefined;
  /** Expires sessions even when no requests arrive. */
  readonly #sweeping: NodeJS.Timeout;

  private constructor(options: HttpServerOptions) {
    this.#options = options;
    const { commands, name, tls, token, address, nowMs = () => systemClock.nowMs() } = options;
    const dateMs = (): number => toDateMs(systemClock, nowMs());
    this.#authorizer = options.authorizer ?? new Authorizer();
    const authorizer = this.#authorizer;
    this.#auth = new RequestAuth({
      authorizer,
      token,
      name,
      isTls: tls !== undefined,
      host: address.host,
      port: () => this.address.port,
      nowMs,
    });
    const { sessions } = authorizer.logins;
    this.#sweeping = setInterval(() => sessions.sweep(authorizer.nowMs()), SWEEP_MS).unref();
    this.#commands = new HttpCommands(commands);
    this.#mcp = new McpHttp({ commands, runner: this.#commands, nowMs, authorizer });
    this.#a2a = new A2aHttp({ commands, authorizer, nowMs: dateMs });
    const limits = {
      headersTimeout: HEADERS_MS,
      requestTimeout: REQUEST_MS,
      keepAliveTimeout: KEEP_ALIVE_MS,
      connectionsCheckingInterval: 1_000,
      maxHeaderSize: MAX_HEADER_BYTES,
    };
    const onRequest = (request: IncomingMessage, response: ServerResponse): void =>
      void this.#onRequest(request, response);
    const secure = tls && { handshakeTimeout: REQUEST_MS, cert: tls.cert, key: tls.key };
    this.#server = secure
      ? createTlsServer({ ...limits, ...secure, ...TLS_VERSIONS }, onRequest)
      : createServer(limits, onRequest);
    this.#renewals = tls && watchRenewals(tls, (next) => this.#useCertificate(next));
    this.#server.maxConnections = MAX_CONNECTIONS;
    this.#server.on("upgrade", (request, socket, head) => this.#onUpgrade(request, socket, head));
    this.#server.on("clientError", (error, socket) => {
      if (socket.writable) refuse(socket, unreadable(error));
      else socket.destroy();
    });
    options.mesh.then(
      (mesh) => {
        this.#mesh = mesh;
        authorizer.watchedBy(mesh);
        this.#feed = new DashboardFeed(mesh, dateMs);
        if (mesh.devices === undefined) return;
        const { endpoint } = mesh.devices;
        this.#join = new JoinRoute(endpoint);
        if (tls !== undefined) this.#useCertificate(this.#certificate ?? tls);
        this.#server.maxConnections += endpoint.status().maxConnections;
        guardOpenFiles(this.#server);
      },
      // The caller that starts the mesh reports the failure.
      () => {},
    );
  }

  /** Starts listening. Rejects with CONSOLE_PORT_TAKEN if the port is in use, or CONSOLE_LISTEN on other errors. */
  static async open(options: HttpServerOptions): Promise<HttpServer> {
    const made = new HttpServer(options);
    const { host, port } = options.address;
    await once(made.#server.listen(port, host, BACKLOG), "listening").catch((error) => {
      const where = writeAddress(options.address);
      if (error.code !== "EADDRINUSE")
        throw new ConsoleError(
          "CONSOLE_LISTEN",
          `http: cannot listen on ${where}: ${errorMessageOf(error)}`,
        );
      const advice = "choose another address with --http, or turn it off with --no-http";
      throw new ConsoleError("CONSOLE_PORT_TAKEN", `http: ${where} is in use: ${advice}`);
    });
    // A connection that cannot be accepted must not end the process.
    made.#server.once("error", () => {});
    // With `dashboard`, a second server shares the authorizer. Invitations name the first.
    made.#authorizer.loginOrigin ??= made.loginOrigin;
    return made;
  }

  /** The listen address, with the port actually bound. */
  get address(): ListenAddress {
    const { port } = this.#server.address() as AddressInfo;
    return { host: this.#options.address.host, port };
  }

  /** `http://127.0.0.1:7300`. */
  get origin(): string {
    const { host, port } = this.address;
    // A local browser reaches a wildcard address through loopback.
    const reached = host === "0.0.0.0" ? "127.0.0.1" : host === "::" ? "::1" : host;
    return `${this.#options.tls === undefined ? "http" : "https"}://${writeAddress({ host: reached, port })}`;
  }

  /** Origin for logins. It uses a host name because WebAuthn rejects IP addresses; "" if there is no name. */
  get loginOrigin(): string {
    return this.#auth.place().party.origins[0] ?? "";
  }

  /** The dashboard URL, including the token. */
  get url(): string {
    return `${this.origin}/?token=${encodeURIComponent(this.#options.token)}`;
  }

  /** Whether a viewer is connected to the feed, so that the mesh is being sampled. */
  get isWatched(): boolean {
    return this.#feed?.isLive ?? false;
  }

  /** Cancels running requests and closes every connection. */
  async close(): Promise<void> {
    clearInterval(this.#renewals);
    clearInterval(this.#sweeping);
    if (this.#server.listening && this.#authorizer.loginOrigin === this.loginOrigin)
      this.#authorizer.loginOrigin = undefined;
    this.#commands.close();
    this.#mcp.close();
    this.#a2a.close();
    this.#feed?.close();
    this.#join?.close();
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    // Give responses in progress a moment to finish, then close the remaining connections.
    const late = setTimeout(() => this.#server.closeAllConnections(), 500);
    this.#server.closeIdleConnections();
    await closed;
    clearTimeout(late);
  }

  async #onRequest(request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      this.#requireTls13(request);
      const { path, query } = this.#auth.admit(request);
      const name = /^\/v1\/commands\/([^/]+)$/.exec(path)?.[1];
      const place = a2aPlaceOf(path);
      const { commands } = this.#options;
      if (isLoginPath(path))
        await answerLogin(path, request, response, this.#auth.place(request), commands);
      else if (path === "/mcp") {
        this.#auth.program(request, query, "mcp");
        allow(request, ["GET", "POST", "DELETE"]);
        await this.#mcp.answer(request, response, this.#running());
      } else if (place !== undefined) await this.#answerA2a(place, query, request, response);
      else if (name === undefined) await this.#answer(path, query, request, response);
      else {
        const { caller } = this.#auth.principal(request, query);
        const command = this.#commandNamed(name);
        allow(request, ["GET", "HEAD", "POST"]);
        const isWatch = request.headers[BACKGROUND_HEADER] !== undefined;
        const watch = { authorizer: this.#authorizer, caller, isWatch };
        await this.#commands.answer(command, request, response, query, this.#running(), watch);
      }
    } catch (error) {
      if (response.headersSent) response.destroy();
      else sendError(response, error);
    }
  }

  async #answer(
    path: string,
    query: URLSearchParams,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    allow(request, ["GET", "HEAD"]);
    if (this.#assets.send(path, request, response)) return;
    if (path === "/metrics" || path === "/v1/commands") this.#auth.principal(request, query);
    switch (path) {
      case "/healthz":
        return sendJson(response, 200, { healthy: true });
      case "/readyz":
        return this.#ready(response);
      case "/openapi.json":
        return sendJson(response, 200, openapiOf(this.#commands.routed));
      case "/metrics":
        return this.#metrics(response);
      case "/v1/commands":
        return sendJson(response, 200, this.#table());
      case JOIN_PATH:
      case "/v1/feed":
        throw new HttpError(426, "CONSOLE_UPGRADE", "expected a WebSocket", "upgrade", {
          upgrade: "websocket",
        });
      case "/":
        throw new HttpError(
          404,
          "CONSOLE_NO_PAGE",
          "the dashboard is not built: run `npm run build`",
        );
      default:
        throw notServed(path);
    }
  }

  /** The mesh's agent card is public; every other A2A request requires the token. */
  async #answerA2a(
    place: A2aPlace,
    query: URLSearchParams,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    const { where, isCard } = place;
    allow(request, isCard ? ["GET", "HEAD"] : ["POST"]);
    const isOpen = isCard && where === "" && tokenOf(request.headers, query) === undefined;
    const caller = isOpen ? undefined : this.#auth.program(request, query, "a2a");
    const { headers } = request;
    // A reverse proxy may terminate TLS.
    const isTls = this.#options.tls !== undefined || headers["x-forwarded-proto"] === "https";
    const origin = `${isTls ? "https" : "http"}://${headers.host}`;
    await this.#a2a.answer(request, response, this.#running(), { ...place, origin, caller });
  }

  #commandNamed(name: string): MeshCommand {
    try {
      return meshCommandNamed(this.#options.commands, name.slice(0, 100));
    } catch (error) {
      throw new HttpError(404, "CONSOLE_UNKNOWN_COMMAND", errorMessageOf(error), "command");
    }
  }

  #running(): Mesh {
    if (this.#mesh !== undefined) return this.#mesh;
    throw new HttpError(503, "CONSOLE_STARTING", "the mesh is starting", undefined, {
      "retry-after": "1",
    });
  }

  #ready(response: ServerResponse): void {
    const status = this.#mesh && statusDocument(this.#mesh.status());
    const state = status?.state ?? "starting";
    const outage = status?.nodes?.outage;
    const ready = this.#mesh !== undefined && isReady(this.#mesh);
    sendJson(response, ready ? 200 : 503, { ready, state, mode: status?.mode, outage });
  }

  async #metrics(response: ServerResponse): Promise<void> {
    const mesh = this.#running();
    const text = (await allMetricsOf(mesh)) + authorizerMetrics(this.#authorizer);
    sendText(response, 200, "text/plain; version=0.0.4; charset=utf-8", text);
  }

  #table(): unknown {
    return this.#commands.routed.map((command) => ({
      name: command.name,
      help: command.help,
      changes: command.changes,
      role: command.role,
      arguments: argumentsSchema(command),
      examples: command.examples,
    }));
  }

  #useCertificate({ cert, key }: Pick<TlsFiles, "cert" | "key">): void {
    const versions = this.#join === undefined ? TLS_VERSIONS : DEVICE_TLS_VERSIONS;
    this.#certificate = { cert, key };
    (this.#server as TlsServer).setSecureContext({ cert, key, ...versions });
  }

  #requireTls13({ socket }: IncomingMessage): void {
    if ((socket as Partial<TLSSocket>).getProtocol?.() !== "TLSv1.2") return;
    throw new HttpError(403, "CONSOLE_FORBIDDEN", `only ${JOIN_PATH} accepts TLS 1.2; use TLS 1.3`);
  }

  #onUpgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    // A client that disconnects during the handshake must not crash the process.
    socket.on("error", destroySocket);
    try {
      if (request.url?.split("?", 1)[0] === JOIN_PATH) {
        this.#running();
        const none = "no device can join: the mesh has no remote kind (start --remote-kind NAME)";
        if (this.#join === undefined) throw new HttpError(404, "CONSOLE_NOT_FOUND", none);
        this.#join.accept(request, socket, head);
        return;
      }
      this.#requireTls13(request);
      const { path, query } = this.#auth.admit(request);
      if (path !== "/v1/feed") {
        throw new HttpError(404, "CONSOLE_NOT_FOUND", `no WebSocket at ${path.slice(0, 100)}`);
      }
      const { session } = this.#auth.principal(request, query, "dashboard");
      this.#running();
      const feed = this.#feed as DashboardFeed;
      if (feed.viewers >= MAX_VIEWERS)
        throw busy(`${MAX_VIEWERS} viewers are connected`, 5, "close one and retry");
      feed.accept(request, socket, head);
      if (session === undefined) return;
      // Close the feed when the session ends.
      const onEnded = (): void => void socket.destroy();
      session.ended.addEventListener("abort", onEnded);
      socket.once("close", () => session.ended.removeEventListener("abort", onEnded));
    } catch (error) {
      refuse(socket, error);
    }
  }
}

/** A shared listener, because each device keeps its socket. */
function destroySocket(this: Duplex): void {
  this.destroy();
}

function allow({ method = "" }: IncomingMessage, methods: readonly string[]): void {
  if (methods.includes(method)) return;
  const allow = methods.join(", ");
  throw fieldError(405, "CONSOLE_METHOD", "method", `expected ${allow}, got ${method}`, { allow });
}

/** The error for a request that is malformed, has oversized headers or timed out. */
function unreadable({ code }: NodeJS.ErrnoException): HttpError {
  if (code === "HPE_HEADER_OVERFLOW") {
    const most = `expected at most ${MAX_HEADER_BYTES} bytes, including the URL`;
    return fieldError(431, "CONSOLE_HEADERS", "headers", most);
  }
  if (code === "ERR_HTTP_REQUEST_TIMEOUT") {
    const most = `expected the headers within ${HEADERS_MS / 1_000}s and the whole request within ${REQUEST_MS / 1_000}s`;
    return fieldError(408, "CONSOLE_REQUEST", "request", most);
  }
  return fieldError(400, "CONSOLE_REQUEST", "request", "expected HTTP, got something else");
}

/** Writes an error response to a raw socket, for upgrade requests and unparsable requests. */
function refuse(socket: Duplex, error: unknown): void {
  const status = statusOf(error);
  const body = `${JSON.stringify(errorDocument(error))}\n`;
  const lines = [
    `HTTP/1.1 ${status} Refused`,
    "connection: close",
    "content-type: application/json; charset=utf-8",
    `content-length: ${Buffer.byteLength(body)}`,
  ];
  socket.end(`${lines.join("\r\n")}\r\n\r\n${body}`);
}
