/** Converts a delivery into an HTTP request, and a response into a value or an error. */
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { Delivery, DeviceError } from "../../../base/api/named/devices.ts";
import { retryAfterMs } from "../../../base/platform/back-off.ts";
import { refusalOf } from "../../../base/platform/http/http-answer.ts";
import type { RawHttpReply } from "../../../base/platform/http/http-pool.ts";
import { isBusyStatus } from "../../../base/platform/http/http-retry.ts";
import { textOf } from "../../../base/platform/http/http-text.ts";
import { withCollections } from "../../../base/platform/json-collections.ts";
import type { Member } from "./options.ts";
import { maskSecrets } from "./secrets.ts";
import { requestIdOf } from "./sent-requests.ts";
import { ACTION_NAME, isActionName, urlUnder } from "./urls.ts";

const NOT_FOUND = 404;
const CONFLICT = 409;
/** Maximum characters of an error page that a call's error quotes. */
const MAX_QUOTED = 200;
const JSON_TYPE = /^[^;]*[/+]json\s*(?:;|$)/i;

/** One POST. */
export interface ServiceRequest {
  /** Names it in errors, such as `POST /reload`. The member's own path may be a secret, and is left out. */
  readonly label: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Uint8Array | undefined;
}

/** The request for a delivery; undefined for a cascade without a message. Throws a MeshError if it can have none. */
export function requestOf(member: Member, delivery: Delivery): ServiceRequest | undefined {
  const [action, ...args] = callOf(delivery);
  if (action === undefined && args.length === 0) return undefined;
  if (action !== undefined && !isActionName(action))
    throw new InvalidOptionError("action", action, ACTION_NAME);
  if (args.length > 1)
    throw new InvalidOptionError("arguments", args.length, "at most one, which is the JSON body");
  const bytes = bytesOf(args[0]);
  const type =
    member.headers["content-type"] ??
    (bytes === undefined ? "application/json" : "application/octet-stream");
  const isRaw = bytes !== undefined && !JSON_TYPE.test(type);
  const body = isRaw ? bytes : bodyOf(args[0]);
  return {
    label: `POST /${action ?? ""}`,
    url: action === undefined ? member.url : urlUnder(member.url, `/${action}`),
    headers: {
      ...(body !== undefined && { "content-type": type }),
      ...member.headers,
      "idempotency-key": `"${requestIdOf(delivery)}"`,
    },
    body,
  };
}

function bytesOf(argument: unknown): Uint8Array | undefined {
  if (argument instanceof ArrayBuffer) return new Uint8Array(argument);
  if (!ArrayBuffer.isView(argument)) return undefined;
  return new Uint8Array(argument.buffer, argument.byteOffset, argument.byteLength);
}

/**
 * The action and its arguments. As on a device, a plain message may be an action's name, or a list that begins with one.
 * Any other message has no action, and is the argument.
 */
function callOf({ action, args = [], payload }: Delivery): [string | undefined, ...unknown[]] {
  if (action !== undefined) return [action, ...args];
  if (payload === undefined || payload === null) return [undefined];
  const [first, ...rest] = Array.isArray(payload) ? payload : [payload];
  return isActionName(first) && rest.length <= 1 ? [first, ...rest] : [undefined, payload];
}

function bodyOf(argument: unknown): string | undefined {
  try {
    return JSON.stringify(argument, withCollections);
  } catch (error) {
    const message = `argument: expected a value with a JSON form: ${thrownMessage(error, 200)}`;
    throw new MeshError("MESH_UNSUPPORTED_VALUE", message);
  }
}

/** Whether a response with this status has the call's result. */
export function isSuccess(status: number): boolean {
  return status >= 200 && status <= 299;
}

/** What {@link outcomeOf} needs besides the response. */
export interface ReplyContext {
  /** Names the service and the request. */
  readonly subject: string;
  readonly member: Member;
  /** The limit of a decompressed body, bytes. */
  readonly maxBytes: number;
  /** The date, ms since the epoch. */
  readonly wallMs: number;
}

/** The call's result, or its error. */
export function outcomeOf(
  reply: RawHttpReply,
  context: ReplyContext,
): { readonly value?: unknown; readonly error?: DeviceError } {
  const { status, contentType } = reply;
  const { subject, maxBytes } = context;
  if (!isSuccess(status)) return { error: statusError(reply, context) };
  const unreadable = (problem: string): { error: DeviceError } => {
    const message = `${subject} has run, but its answer ${problem}`;
    return { error: { code: "MESH_SERVICE_ERROR", status, message } };
  };
  const body = textOf(reply, maxBytes);
  if (typeof body !== "string")
    return body.isTooLong ? { error: tooLongError(subject) } : unreadable(body.problem);
  const isJsonType = JSON_TYPE.test(contentType ?? "");
  if ((isJsonType ? body.trim() : body) === "") return {};
  // Many servers send JSON under a default type. A text such as the version `1.10` must stay a text.
  if (!isJsonType && !/^\s*[[{]/.test(body)) return { value: body };
  try {
    return { value: JSON.parse(body) };
  } catch {
    return isJsonType
      ? unreadable("is not the JSON that its Content-Type declares")
      : { value: body };
  }
}

/** The error for a result above `maxPayloadBytes`. */
export function tooLongError(subject: string): DeviceError {
  const message = `${subject} has run, but its answer is longer than maxPayloadBytes`;
  return { code: "MESH_PAYLOAD_TOO_LARGE", message };
}

function statusError(reply: RawHttpReply, context: ReplyContext): DeviceError {
  const { status, retryAfter } = reply;
  const { subject, wallMs } = context;
  if (status === CONFLICT) {
    // The conflict log is permanent, so it must not get the body.
    const conflict = { type: "DATA_CONTRADICTION" } as const;
    return { code: "MESH_CONFLICT", status, message: `${subject} answered ${status}`, conflict };
  }
  const advice = status === NOT_FOUND ? pathAdvice(context.member) : "";
  const message = `${subject} answered ${refusalOf(status, quotedPage(reply, context))}${advice}`;
  if (!isBusyStatus(status)) return { code: "MESH_SERVICE_ERROR", status, message };
  const wait = { retryAfterMs: retryAfterMs(retryAfter, wallMs) };
  return { code: "MESH_SERVICE_UNAVAILABLE", status, message, notBegun: true, ...wait };
}

/** A request's label leaves out the member's path, so it would hide that a pasted health URL has caused a 404. */
function pathAdvice({ url, health }: Member): string {
  if (health !== undefined || new URL(url).pathname === "/") return "";
  return "; the action is appended to the path of the member's URL, so move a path that is only for probes to `health`";
}

/** The beginning of an error page, on one line and without secrets. */
function quotedPage(reply: RawHttpReply, { member, maxBytes }: ReplyContext): string {
  const text = textOf(reply, maxBytes);
  // A long page may have been cut within a character.
  const page = typeof text === "string" ? text : reply.contentEncoding ? "" : reply.body;
  // Masked before it is cut, which could leave a part of a secret.
  const line = maskSecrets(page, member).replace(/[\s\p{Cc}]+/gu, " ");
  return line.slice(0, MAX_QUOTED).toWellFormed();
}
