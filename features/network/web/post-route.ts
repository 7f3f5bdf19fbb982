/** `POST /mesh/kind/key/action`: one call in plain JSON, for scripts and other languages. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { isRefusal } from "../../../base/api/actor/refusal.ts";
import { setNewest } from "../../../base/coordination/primitives/bounded-map.ts";
import { readBody } from "../../../base/platform/http/request-body.ts";
import { withCollections } from "../../../base/platform/json-collections.ts";
import { toWire } from "../../client/errors.ts";
import { TransientError } from "../../named/access/error-audience.ts";
import { inClientSpan } from "../../named/call-spans.ts";
import type { Access } from "./access.ts";
import { limitError, Rate } from "./limits.ts";
import { credentialHeaders, originError, type Trust } from "./origins.ts";
import { parseArguments } from "./post-body.ts";

const STATUSES = new Map<unknown, number>([
  ["MESH_INVALID_OPTION", 400],
  ["MESH_INVALID_INPUT", 400],
  ["MESH_STREAM_ACTION", 400],
  ["MESH_UNSUPPORTED_VALUE", 400],
  ["MESH_UNAUTHENTICATED", 401],
  ["MESH_FORBIDDEN", 403],
  ["MESH_UNKNOWN_KIND", 404],
  ["MESH_UNKNOWN_ACTION", 404],
  ["MESH_RUN_NOT_FOUND", 404],
  ["MESH_PAYLOAD_TOO_LARGE", 413],
  ["MESH_KEY_REUSED", 422],
  ["MESH_CALL_LIMIT", 429],
  ["MESH_CLIENT_LIMIT", 429],
  ["MESH_RATE_LIMIT", 429],
  ["MESH_SIGNAL_LIMIT", 429],
  ["MESH_TIMEOUT", 504],
]);

type Usage = { running: number; readonly rate: Rate };

const ALLOWED_HEADERS = [
  "authorization",
  "content-type",
  "idempotency-key",
  "traceparent",
  "tracestate",
];

/** `segments` are the kind, key and action as they are in the URL. A `refusal` is the answer to any call. Never rejects. */
export type PostRoute = (
  request: IncomingMessage,
  response: ServerResponse,
  segments: readonly string[],
  trust: Trust,
  refusal?: TransientError,
) => Promise<void>;

/** Answers the POST requests of one server. */
export function postRoute(access: Access, allowHeaders: readonly string[]): PostRoute {
  const { limits, errors, clock } = access;
  /** By identity. A request has no lasting connection, so limits apply to its user. */
  const usages = new Map<string, Usage>();
  const preflight = {
    "access-control-allow-methods": "POST",
    "access-control-allow-headers": [...ALLOWED_HEADERS, ...allowHeaders].join(", "),
    "access-control-max-age": "600",
  };
  let running = 0;

  return async function answer(request, response, segments, trust, refusal) {
    const { origin, authorization = "" } = request.headers;
    /** The status of a `refuse()`, which depends on who has thrown it. */
    let refusedStatus = 401;
    let usage: Usage | undefined;
    try {
      if (++running > limits.maxConnections) throw limitError(limits, "maxConnections");
      if (trust === "none") throw originError(request.headers);
      if (origin !== undefined) {
        response.setHeader("access-control-allow-origin", origin);
        response.setHeader("vary", "origin");
        if (trust === "full") response.setHeader("access-control-allow-credentials", "true");
      }
      if (request.method === "OPTIONS") return void response.writeHead(204, preflight).end();
      if (refusal !== undefined) throw refusal;
      const token = /^Bearer +(.+)$/i.exec(authorization)?.[1];
      const headers = credentialHeaders(request.headers, trust);
      const body = await readBody(request, limits.maxMessageBytes, () =>
        limitError(limits, "maxMessageBytes"),
      );
      const principal = await access.authenticate({ token, headers, body, url: request.url });
      refusedStatus = 403;
      const { user, identity } = principal;
      usage = usages.get(identity) ?? { running: 0, rate: new Rate() };
      setNewest(usages, identity, usage, limits.maxConnections);
      if (++usage.running > limits.maxCalls) throw limitError(limits, "maxCalls");
      if (!usage.rate.take(1, limits.requestsPerSecond, clock.nowMs()))
        throw limitError(limits, "requestsPerSecond");
      const [kind, key, action] = segments.map(decodeSegment);
      const call = { user, type: "call", kind, key, action } as const;
      await access.authorize(call);
      refusedStatus = 422;
      const args = parseArguments(body, request.headers);
      const idempotencyKey = unquoted(headers["idempotency-key"]);
      const options = access.restrict(principal, { idempotencyKey, timeoutMs: access.timeoutMs });
      send(
        response,
        200,
        await inClientSpan(
          call,
          () => access.call(principal, call, args, options),
          request.headers,
        ),
      );
    } catch (thrown) {
      // The sender has gone before the end of its body.
      if (request.readableAborted) return;
      const [kind, key, action] = segments;
      const { retry, ...error } = errors.explain(thrown, { kind, key, action });
      const known = thrown instanceof TransientError ? undefined : STATUSES.get(error.code);
      const status = known ?? (retry ? 503 : isRefusal(thrown) ? refusedStatus : 500);
      if (status === 401) response.setHeader("www-authenticate", "Bearer");
      if (status === 429 || status === 503) response.setHeader("retry-after", "1");
      send(response, status, { error });
    } finally {
      running--;
      if (usage !== undefined) usage.running--;
    }
  };
}

function decodeSegment(segment: string): string {
  if (!segment.includes("%")) return segment;
  try {
    return decodeURIComponent(segment);
  } catch {
    throw new InvalidOptionError("path", segment, "percent-encoded UTF-8");
  }
}

/** The header is a quoted string by its specification, and most senders leave it bare. */
function unquoted(header: unknown): unknown {
  if (header === undefined) return undefined;
  const quoted = /^"((?:[^"\\]|\\["\\])*)"$/.exec(String(header))?.[1];
  return quoted?.replaceAll(/\\(.)/g, "$1") ?? header;
}

/** Gives a plain form to the values that JSON would drop or refuse. */
function plain(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key];
  if (original instanceof ArrayBuffer) return Buffer.from(original).toString("base64");
  if (ArrayBuffer.isView(original))
    return Buffer.from(original.buffer, original.byteOffset, original.byteLength).toString(
      "base64",
    );
  if (value instanceof Error) return toWire(value);
  return typeof value === "bigint" || value instanceof RegExp
    ? String(value)
    : withCollections(key, value);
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
