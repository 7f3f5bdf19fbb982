/** HTTP responses: JSON documents, and JSON errors that name the invalid field. */
import type { ServerResponse } from "node:http";
import type { ErrorDetails } from "../../base/api/actor/error-details.ts";
import { isRefusal } from "../../base/api/actor/refusal.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { agentCauseOf } from "../operator/error-visibility.ts";
import { RefusedError } from "../operator/role.ts";
import { codeOf, errorMessageOf, UNEXPECTED_CODE } from "../terminal/exit.ts";
import { jsonText } from "../terminal/text-width.ts";

/** Interval between keep-alive writes on a stream. */
const KEEP_ALIVE_MS = 15_000;

/** An error with an HTTP status. */
export class HttpError extends Error {
  readonly status: number;
  readonly code: string;
  readonly field: string | undefined;
  readonly headers: Readonly<Record<string, string>>;

  constructor(
    status: number,
    code: string,
    sentence: string,
    field?: string,
    headers: Readonly<Record<string, string>> = {},
  ) {
    super(sentence);
    this.name = new.target.name;
    this.status = status;
    this.code = code;
    this.field = field;
    this.headers = headers;
  }
}

/** An error about one field or header of a request. Its message is `field: problem`. */
export function fieldError(
  status: number,
  code: string,
  field: string,
  problem: string,
  headers?: HttpError["headers"],
): HttpError {
  return new HttpError(status, code, `${field}: ${problem}`, field, headers);
}

/** The 503 for a limit that is reached. `what` has the count, such as `64 commands are in progress`. */
export function busy(what: string, retryS: number, advice = "retry later"): HttpError {
  const message = `${what}, which is the limit: ${advice}`;
  return new HttpError(503, "CONSOLE_BUSY", message, undefined, { "retry-after": `${retryS}` });
}

/** The 404 for a path without a route. */
export function notServed(path: string): HttpError {
  return new HttpError(404, "CONSOLE_NOT_FOUND", `nothing is served at ${path.slice(0, 100)}`);
}

/** The body of an error response. */
export interface ErrorDocument {
  readonly error: {
    readonly code: string;
    readonly message: string;
    readonly field?: string;
    /** What the agent threw. */
    readonly cause?: ErrorDetails;
    /** The command that needs a step-up assertion. */
    readonly step?: { readonly command: string; readonly arguments: unknown };
  };
}

/** The arguments of the requested command; undefined for those not given. */
export type Asked = Readonly<Record<string, unknown>>;

/** Security headers on every response: no MIME sniffing, framing, referrer or cross-origin access. */
export const SAFE_HEADERS: Readonly<Record<string, string>> = Object.freeze({
  "x-content-type-options": "nosniff",
  "referrer-policy": "no-referrer",
  "cross-origin-resource-policy": "same-origin",
  "cross-origin-opener-policy": "same-origin",
  "x-frame-options": "DENY",
});

/** HTTP status by error code. */
const STATUSES: Readonly<Record<string, number>> = {
  CONSOLE_USAGE: 400,
  MESH_INVALID_OPTION: 400,
  MESH_UNKNOWN_ACTOR: 404,
  MESH_NOT_FOUND: 404,
  MESH_UNKNOWN_OPERATION: 404,
  MESH_NOT_QUARANTINED: 404,
  MESH_PAYLOAD_TOO_LARGE: 413,
  MESH_TOO_MANY_OPERATIONS: 429,
  MESH_CUSTODY_FULL: 503,
  MESH_STOPPED: 503,
  CONSOLE_NO_FILE: 404,
  CONSOLE_NO_LETTER: 404,
  CONSOLE_NO_MCP: 501,
  MESH_NO_A2A: 501,
  // Not 404: these mean that the mesh lacks a resource, not that the target is unknown.
  MESH_NO_ROOM: 409,
  MESH_NO_JOURNAL: 409,
  MESH_NO_DESK: 409,
  CONSOLE_UNAUTHORIZED: 401,
  CONSOLE_LOGIN: 401,
  CONSOLE_SESSION: 401,
  CONSOLE_FORBIDDEN: 403,
  CONSOLE_STEP_UP: 403,
  CONSOLE_ASSERTION: 403,
  CONSOLE_INVITATION: 403,
  CONSOLE_CODE: 403,
  CONSOLE_ROOT_KEY: 403,
  CONSOLE_LOCKED_OUT: 429,
  CONSOLE_BUSY: 503,
  CONSOLE_AUDIT: 503,
};

/** The HTTP status for any thrown value. */
export function statusOf(error: unknown): number {
  if (error instanceof HttpError) return error.status;
  // An agent's refusal has its own code, which could collide with ours.
  if (isRefusal(error)) return 422;
  const code = codeOf(error);
  const known = STATUSES[code];
  if (known !== undefined) return known;
  // MESH_NO_CONFLICT and the like: the target does not exist.
  if (code.startsWith("MESH_NO_")) return 404;
  // Other known errors depend on the mesh's current state, hence 409.
  return /^(?:MESH|CONSOLE)_/.test(code) && code !== UNEXPECTED_CODE ? 409 : 500;
}

/** Builds the error response, naming the invalid argument if possible. */
export function errorDocument(error: unknown, asked: Asked = {}): ErrorDocument {
  const message = errorMessageOf(error);
  const field = fieldOf(error, message, asked);
  const step = error instanceof RefusedError ? error.step : undefined;
  const cause = agentCauseOf(error);
  const stepUp = step && { command: step.command, arguments: step.args };
  return { error: { code: codeOf(error), message, ...defined({ field, cause, step: stepUp }) } };
}

/** Sends a JSON document. */
export function sendJson(
  response: ServerResponse,
  status: number,
  document: unknown,
  headers: Readonly<Record<string, string>> = {},
): void {
  sendText(response, status, "application/json; charset=utf-8", `${jsonText(document)}\n`, headers);
}

/** Sends a text that must not be cached. */
export function sendText(
  response: ServerResponse,
  status: number,
  type: string,
  text: string,
  headers?: HttpError["headers"],
): void {
  const length = Buffer.byteLength(text);
  const described = { "content-type": type, "content-length": length, "cache-control": "no-store" };
  response.writeHead(status, { ...SAFE_HEADERS, ...described, ...headers }).end(text);
}

/** Starts a streamed response. It writes `keepAlive` at intervals, and ends when the result is disposed. */
export function openStream(
  response: ServerResponse,
  type: string,
  keepAlive: string,
  headers?: HttpError["headers"],
): Disposable {
  const described = { "content-type": type, "cache-control": "no-store" };
  response.writeHead(200, { ...SAFE_HEADERS, ...described, ...headers });
  const timer = setInterval(() => response.write(keepAlive), KEEP_ALIVE_MS);
  return {
    [Symbol.dispose]() {
      clearInterval(timer);
      response.end();
    },
  };
}

/** Sends an error. */
export function sendError(response: ServerResponse, error: unknown, asked: Asked = {}): void {
  const { waitMs } = (error ?? {}) as { waitMs?: unknown };
  const retry = typeof waitMs === "number" && { "retry-after": String(Math.ceil(waitMs / 1_000)) };
  const headers = error instanceof HttpError ? error.headers : { ...retry };
  sendJson(response, statusOf(error), errorDocument(error, asked), headers);
}

/** Finds the name of the request argument that caused an error. */
function fieldOf(error: unknown, message: string, asked: Asked): string | undefined {
  const { field, value } = (error ?? {}) as { field?: unknown; value?: unknown };
  const isArgument = (name: string): boolean => Object.hasOwn(asked, name);
  const own = typeof field === "string" ? field : undefined;
  if (error instanceof HttpError || (own !== undefined && isArgument(own))) return own;
  // An error about an argument starts with its name, or mentions it in command-line form.
  const first = /^(?:[a-z-]+: )?([a-z][A-Za-z]*): /.exec(message)?.[1];
  if (first !== undefined && isArgument(first)) return first;
  const written = [...message.matchAll(/<([a-z-]+)>|--([a-z-]+)/g)]
    .map(([, place, flag]) =>
      (place ?? flag).replaceAll(/-([a-z])/g, (_, letter: string) => letter.toUpperCase()),
    )
    .filter(isArgument);
  if (written.length > 0) return written.find((name) => asked[name] !== undefined) ?? written[0];
  // The mesh's option names differ from the commands' argument names, so match by the rejected value.
  const names = Object.keys(asked);
  const given = names.find((name) => !MESSAGES.includes(name) && isValueOf(asked[name], value));
  if (given !== undefined) return given;
  const status = statusOf(error);
  if (status === 413) return MESSAGES.find(isArgument);
  if (status === 404 && isArgument("id")) return "id";
  return own;
}

/** Whether a rejected value is the argument, one of its elements, or the whole list as text. */
function isValueOf(argument: unknown, refused: unknown): boolean {
  if (argument === undefined || refused === undefined) return false;
  const parts = [argument].flat();
  return parts.includes(refused) || parts.join(", ") === refused;
}

/** Payload arguments: they can be too large, and are never used as names. */
const MESSAGES: readonly string[] = ["message", "task"];
