/**
 * A2A over HTTP. The HTTP server has already checked the Host, Origin, rate and token of each request.
 *
 *   GET  /.well-known/agent-card.json   GET  /a2a/WHERE/.well-known/agent-card.json   agent card
 *   POST /a2a                           POST /a2a/WHERE                               JSON-RPC, streams as events
 *
 * WHERE is what `delegate` takes as `--to`: an address, an impedance class or a capability.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { Tasks } from "../../base/api/mesh/task-api.ts";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { attempt, parseJson } from "../../base/coordination/primitives/values.ts";
import {
  type A2aServerSdk,
  type AgentCard,
  loadA2aServer,
} from "../../base/platform/a2a/a2a-sdk.ts";
import type { Command } from "../command/command.ts";
import { HttpError, openStream, sendJson } from "../http/http-answer.ts";
import { checkDepth, consoleBody } from "../http/http-arguments.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import type { Caller } from "../operator/role.ts";
import { codeOf, errorMessageOf } from "../terminal/exit.ts";
import { jsonText } from "../terminal/text-width.ts";
import { cardOf } from "./a2a-card.ts";
import { type A2aAsked, a2aRequests } from "./a2a-requests.ts";
import { A2aTasks } from "./a2a-tasks.ts";

const CARD = "/.well-known/agent-card.json";
const [CURRENT, LEGACY] = ["1.0", "0.3"];
/** Lifetime (ms) and maximum number of cached load forecasts. */
const LOOK_MS = 1_000;
const MAX_LOOKS = 100;

type Look = ReturnType<Tasks["forecast"]>;

/** What {@link A2aHttp} needs. */
export interface A2aHttpOptions {
  readonly commands: readonly Command[];
  readonly authorizer: Authorizer;
  /** Milliseconds, monotonic. */
  readonly nowMs: () => number;
}

/** A parsed A2A path. */
export interface A2aPlace {
  /** Empty for the whole mesh. */
  readonly where: string;
  readonly isCard: boolean;
}

/** An admitted request. */
export interface A2aVisit extends A2aPlace {
  /** `https://mesh.example:7300`, as the client knows it. */
  readonly origin: string;
  /** The authenticated caller; undefined for an anonymous read of the mesh's card. */
  readonly caller: Caller | undefined;
}

/** Parses an A2A path; undefined for any other path. */
export function a2aPlaceOf(path: string): A2aPlace | undefined {
  if (path === CARD) return { where: "", isCard: true };
  if (!/^\/a2a(\/|$)/.test(path)) return undefined;
  const isCard = path.endsWith(CARD);
  const named = path.slice("/a2a/".length, isCard ? -CARD.length : undefined);
  return attempt(() => ({ where: decodeURIComponent(named.replace(/\/$/, "")), isCard }));
}

/** The path of the JSON-RPC endpoint for a target. */
export function a2aPathOf(where: string): string {
  return where === "" ? "/a2a" : `/a2a/${where.split("/").map(encodeURIComponent).join("/")}`;
}

/**
 * Cards and tasks of a mesh, for A2A clients.
 *
 * Protocol errors are sent with HTTP 200; HTTP itself answers 401, 403, 404, 413, 429 and 503. A login cookie is not
 * accepted, and push notifications are refused.
 */
export class A2aHttp {
  readonly #options: A2aHttpOptions;
  readonly #tasks: A2aTasks;
  readonly #forecasts = new Map<string, { readonly atMs: number; readonly look: Look }>();
  #sdk: Promise<A2aServerSdk> | undefined;

  constructor(options: A2aHttpOptions) {
    this.#options = options;
    this.#tasks = new A2aTasks(options.commands, options.authorizer.wallMs);
  }

  /** Handles a request. Throws HTTP-level errors, and MESH_NO_A2A if the SDK is missing. */
  async answer(
    request: IncomingMessage,
    response: ServerResponse,
    mesh: Mesh,
    { where, isCard, origin, caller }: A2aVisit,
  ): Promise<void> {
    this.#sdk ??= loadA2aServer();
    const sdk = await this.#sdk;
    const look = caller === undefined ? undefined : this.#forecastOf(mesh, where);
    const card = cardOf(where, origin + a2aPathOf(where), look);
    // An anonymous client can only read the card.
    if (isCard || caller === undefined) {
      const isCurrent = versionOf(request) === CURRENT;
      const shown = isCurrent ? sdk.core.AgentCard.toJSON(card) : await legacyForm(sdk, card);
      sendJson(response, 200, shown, { vary: "a2a-version, authorization" });
      return;
    }
    const gone = new AbortController();
    if (response.closed) gone.abort();
    response.once("close", () => gone.abort());
    const watch = { authorizer: this.#options.authorizer, caller };
    const asked = { sdk, mesh, tasks: this.#tasks, where, watch, card, signal: gone.signal };
    await speak(asked, request, response);
  }

  /** Cancels all running tasks. */
  close(): void {
    this.#tasks.close();
  }

  /** The cached load forecast for a target. Throws HttpError if the target does not exist. */
  #forecastOf(mesh: Mesh, where: string): Look {
    const atMs = this.#options.nowMs();
    const known = this.#forecasts.get(where);
    if (known !== undefined && Math.abs(atMs - known.atMs) < LOOK_MS) return known.look;
    try {
      const look = mesh.tasks.forecast(where === "" ? undefined : where);
      setNewest(this.#forecasts, where, { atMs, look }, MAX_LOOKS);
      return look;
    } catch (error) {
      if (codeOf(error) !== "MESH_INVALID_OPTION") throw error;
      throw new HttpError(404, "CONSOLE_NOT_FOUND", `a2a: ${errorMessageOf(error)}`);
    }
  }
}

/** Answers a JSON-RPC request in the protocol version that it uses. */
async function speak(
  asked: Omit<A2aAsked, "onRefusal">,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { sdk } = asked;
  const body = await bodyIn(request);
  const { method, id = null } = Object(body) as { method?: unknown; id?: unknown };
  // Without a version header, infer it from the method: 0.3 method names contain a slash.
  const version = versionOf(request) ?? (String(method).includes("/") ? LEGACY : CURRENT);
  const { JsonRpcTransportHandler, ServerCallContext } = sdk.server;
  const { LegacyJsonRpcTransportHandler } = sdk.legacy;
  const isLegacy = version === LEGACY;
  const fail = (error: unknown): unknown => ({
    jsonrpc: "2.0",
    id,
    error: isLegacy
      ? LegacyJsonRpcTransportHandler.mapToLegacyJSONRPCError(error)
      : JsonRpcTransportHandler.mapToJSONRPCError(error),
  });
  const { ContentTypeNotSupportedError, VersionNotSupportedError } = sdk.errors;
  if (!/^application\/json\b/i.test(request.headers["content-type"] ?? "")) {
    sendJson(response, 200, fail(new ContentTypeNotSupportedError("expected application/json")));
    return;
  }
  if (!isLegacy && version !== CURRENT) {
    const message = `a2a-version: expected ${CURRENT} or ${LEGACY}, got ${version}`;
    return sendJson(response, 200, fail(new VersionNotSupportedError(message)));
  }
  const extensions = headerOf(request, "a2a-extensions") ?? headerOf(request, "x-a2a-extensions");
  const requestedExtensions = sdk.core.Extensions.parseServiceParameter(extensions);
  const context = new ServerCallContext({ requestedVersion: version, requestedExtensions });
  const refusals: Error[] = [];
  const requests = a2aRequests({ ...asked, onRefusal: (error) => refusals.push(error) });
  const Handler = isLegacy ? LegacyJsonRpcTransportHandler : JsonRpcTransportHandler;
  const answer = await new Handler(requests).handle(body, context);
  const events = Symbol.asyncIterator in answer ? answer[Symbol.asyncIterator]() : undefined;
  const first = events === undefined ? answer : await events.next().catch(fail);
  if (refusals.length > 0) throw refusals[0];
  const activated = context.activatedExtensions?.join(", ");
  const headers = activated === undefined ? {} : { "a2a-extensions": activated };
  if (events === undefined || !("done" in Object(first)))
    return sendJson(response, 200, first, headers);
  // A task's updates are streamed as server-sent events.
  using _ = openStream(response, "text/event-stream", ":\n\n", headers);
  const say = (event: unknown): unknown => response.write(`data: ${jsonText(event)}\n\n`);
  try {
    for (let next = first as IteratorResult<unknown>; !next.done; next = await events.next())
      say(next.value);
  } catch (error) {
    say(fail(error));
  }
}

/** Parses the body as JSON. Invalid JSON is returned as text, so that the SDK reports the protocol's own error. */
async function bodyIn(request: IncomingMessage): Promise<string | Record<string, unknown>> {
  const text = (await consoleBody(request)).toString("utf8");
  const body = parseJson(text) as Record<string, unknown> | undefined;
  if (body === undefined) return text;
  checkDepth("body", body);
  return body;
}

/** The card in version 0.3 format, plus the interface list that newer clients need. */
async function legacyForm(sdk: A2aServerSdk, card: AgentCard): Promise<unknown> {
  const requests = { getAuthenticatedExtendedAgentCard: async () => card };
  const handler = new sdk.legacy.LegacyJsonRpcTransportHandler(requests as never);
  const asked = { jsonrpc: "2.0", id: 1, method: "agent/getAuthenticatedExtendedCard" };
  const answer = await handler.handle(asked, new sdk.server.ServerCallContext());
  const { result } = answer as { readonly result?: object };
  return { ...result, supportedInterfaces: card.supportedInterfaces };
}

/** The client's major.minor protocol version; undefined without the header. */
function versionOf(request: IncomingMessage): string | undefined {
  const given = headerOf(request, "a2a-version");
  return given && (/^\d+\.\d+/.exec(given)?.[0] ?? given);
}

function headerOf({ headers }: IncomingMessage, name: string): string | undefined {
  const given = headers[name];
  return typeof given === "string" && given !== "" ? given : undefined;
}
