/** `POST /mesh/kind/key/action`: one call in plain JSON, for webhooks and other languages. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { InvalidOptionError } from "../../api/actor/errors.ts";
import { valueText } from "../../client/mesh/values.ts";
import { setNewest } from "../../coordination/primitives/bounded-map.ts";
import type { Access } from "./access.ts";
import { clientError, TransientError } from "./answers.ts";
import type { ClientLimits } from "./api.ts";
import { limitError, Rate } from "./limits.ts";
import { credentialHeaders, originError, type Trust } from "./origins.ts";

const STATUSES = new Map<unknown, number>([
  ["MESH_INVALID_OPTION", 400],
  ["MESH_INVALID_INPUT", 400],
  ["MESH_STREAM_ACTION", 400],
  ["MESH_UNSUPPORTED_VALUE", 400],
  ["MESH_UNAUTHENTICATED", 401],
  ["MESH_FORBIDDEN", 403],
  ["MESH_UNKNOWN_KIND", 404],
  ["MESH_UNKNOWN_ACTION", 404],
  ["MESH_PAYLOAD_TOO_LARGE", 413],
  ["MESH_KEY_REUSED", 422],
  ["MESH_CALL_LIMIT", 429],
  ["MESH_RATE_LIMIT", 429],
  ["MESH_TIMEOUT", 504],
]);

const PREFLIGHT = {
  "access-control-allow-methods": "POST",
  "access-control-allow-headers": "authorization, content-type, idempotency-key",
  "access-control-max-age": "600",
};

/** Answers the POST requests of one server. */
export class PostRoute {
  readonly #access: Access;
  /** By identity. A request has no lasting connection, so limits apply to its user. */
  readonly #usage = new Map<string, { running: number; readonly rate: Rate }>();
  #running = 0;

  constructor(access: Access) {
    this.#access = access;
  }

  /** `segments` are the kind, key and action as they are in the URL. Never rejects. */
  async answer(
    request: IncomingMessage,
    response: ServerResponse,
    segments: readonly string[],
    trust: Trust,
  ): Promise<void> {
    const { limits } = this.#access;
    const { origin } = request.headers;
    try {
      if (++this.#running > limits.maxConnections) throw limitError(limits, "maxConnections");
      if (trust === "none") throw originError(request.headers);
      if (origin !== undefined) {
        response.setHeader("access-control-allow-origin", origin).setHeader("vary", "origin");
        if (trust === "full") response.setHeader("access-control-allow-credentials", "true");
      }
      if (request.method === "OPTIONS") response.writeHead(204, PREFLIGHT).end();
      else send(response, 200, await this.#call(request, segments, trust));
    } catch (thrown) {
      const { retry, ...error } = clientError(thrown);
      const known = thrown instanceof TransientError ? undefined : STATUSES.get(error.code);
      const status = known ?? (retry ? 503 : 500);
      if (status === 401) response.setHeader("www-authenticate", "Bearer");
      if (status === 429 || status === 503) response.setHeader("retry-after", "1");
      send(response, status, { error });
    } finally {
      this.#running--;
    }
  }

  async #call(
    request: IncomingMessage,
    segments: readonly string[],
    trust: Trust,
  ): Promise<unknown> {
    const access = this.#access;
    const { limits, clock, named } = access;
    const token = /^Bearer +(.+)$/i.exec(request.headers.authorization ?? "")?.[1];
    const headers = credentialHeaders(request.headers, trust);
    const principal = await access.authenticate({ token, headers });
    const { user, identity } = principal;
    const usage = this.#usage.get(identity) ?? { running: 0, rate: new Rate() };
    setNewest(this.#usage, identity, usage, limits.maxConnections);
    try {
      if (++usage.running > limits.maxCalls) throw limitError(limits, "maxCalls");
      if (!usage.rate.take(1, limits.requestsPerSecond, clock.nowMs()))
        throw limitError(limits, "requestsPerSecond");
      const [kind, key, action] = segments.map(decodeSegment);
      await access.authorize({ user, kind, key, action });
      const args = parseArguments(await readBody(request, limits));
      access.checkCall(kind, action, args, false);
      const given = { idempotencyKey: headers["idempotency-key"], timeoutMs: access.timeoutMs };
      const options = access.restrict(principal, given);
      return await named.port.call(kind, key, action, args, options, { user });
    } finally {
      usage.running--;
    }
  }
}

function decodeSegment(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw new InvalidOptionError("path", segment, "percent-encoded UTF-8");
  }
}

async function readBody(request: IncomingMessage, limits: ClientLimits): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    bytes += chunk.length;
    if (bytes > limits.maxMessageBytes) break;
    chunks.push(chunk);
  }
  if (bytes <= limits.maxMessageBytes) return Buffer.concat(chunks).toString();
  // The rest is discarded, because many clients read no answer until they have sent it.
  request.resume();
  throw limitError(limits, "maxMessageBytes");
}

function parseArguments(body: string): unknown[] {
  let args: unknown;
  try {
    args = JSON.parse(body || "[]");
  } catch {
    // Reported below.
  }
  if (!Array.isArray(args)) throw new InvalidOptionError("body", body, "a JSON array of arguments");
  // Refuses the depth that `connectMesh` refuses.
  valueText(args, "args");
  return args;
}

/** Gives a plain form to the values that JSON would drop or refuse. */
function plain(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key];
  if (original instanceof ArrayBuffer) return Buffer.from(original).toString("base64");
  if (ArrayBuffer.isView(original))
    return Buffer.from(original.buffer, original.byteOffset, original.byteLength).toString(
      "base64",
    );
  if (value instanceof Map) return Object.fromEntries(value);
  if (value instanceof Set) return [...value];
  if (value instanceof Error) return clientError(value);
  return typeof value === "bigint" || value instanceof RegExp ? String(value) : value;
}

function send(response: ServerResponse, status: number, value: unknown): void {
  const body = JSON.stringify(value ?? null, plain);
  response.writeHead(status, {
    "content-type": "application/json; charset=utf-8",
    "content-length": Buffer.byteLength(body),
    "cache-control": "no-store",
    "x-content-type-options": "nosniff",
  });
  response.end(body);
}
