/**
 * The control socket protocol: one JSON document per line, in both directions. An app that has yet to load its console
 * sends a space at once, and the rest of its first line later.
 *
 *   server  {"hello":{"protocol":3,"version":"…","pid":4711,"size":{…}}}
 *   client  {"id":1,"command":"status","arguments":{}}
 *   server  {"id":1,"data":{…}}                          or {"id":1,"error":{"code":"…","message":"…"}}
 *   client  {"id":3,"command":"cascade","arguments":{…},"progress":true}
 *   server  {"id":3,"progress":"…"}                      zero or more times, then the data
 *   client  {"id":4,"command":"route","arguments":{…},"order":"…"}   one `undo` reverts a whole order
 *   client  {"id":2,"command":"top","arguments":{},"everyMs":1000}
 *   server  {"id":2,"data":{…},"more":true}              repeated until
 *   client  {"cancel":2}
 *
 *   client  {"id":5,"command":"export","arguments":{},"streams":true}
 *   server  {"id":5,"output":"…"}                        or {"id":5,"input":true}, zero or more times
 *   client  {"reply":5}                                  for input with "bytes" in base64, until there are none left
 *
 *   client  {"id":6,"command":"cascade","arguments":{…},"later":true}
 *   server  {"id":6,"data":{…},"later":"…"}              a return before a long wait, with the work's title
 *   server  {"id":6,"data":{…}}                          its final result or error; "cancel" has no effect by then
 *
 *   client  {"as":{"face":"mcp","role":"observe"}}       lowers the role of this connection
 *
 *   client  {"members":7}                                only if the tree in the greeting has members
 *   server  {"id":7,"data":[…]}                          their changes since this connection's last such request
 *
 *   client  {"alerts":true}
 *   server  {"alert":{…}}                                for each alert from then on
 *
 *   client  {"notices":true}
 *   server  {"notice":"…"}                               a line for each incident from then on, rate-limited
 *
 * An unparsable request gets an error with a null id. A client can do nothing beyond what the commands offer.
 */

import type { ErrorDetails } from "../../base/api/actor/error-details.ts";
import type { Alert } from "../../base/api/services/alert-api.ts";
import {
  defined,
  isCount,
  isRecord,
  parseJson,
} from "../../base/coordination/primitives/values.ts";
import type { Size } from "../command/mesh-connection.ts";
import { ROLES, type Role } from "../operator/role.ts";

/** Protocol version. Increment it when an older console could not understand a newer mesh. */
export const PROTOCOL = 3;

/** Longest request line, bytes. */
export const MAX_REQUEST_BYTES: number = 16 * 1_048_576;

/** Longest response line, enough for every row of the largest useful list. */
export const MAX_RESPONSE_BYTES: number = 512 * 1_048_576;

/** The server's greeting. */
export interface Hello {
  readonly protocol: number;
  readonly version: string;
  readonly pid: number;
  readonly size: Size;
}

/** A line from the client. */
export type Request =
  | CallRequest
  | CancelRequest
  | AsRequest
  | StreamReply
  | { readonly members: number }
  | { readonly alerts: true }
  | { readonly notices: true };

/** Runs a command, once or (with `everyMs`) until it is cancelled. */
export interface CallRequest {
  readonly id: number;
  readonly command: string;
  readonly arguments: Record<string, unknown>;
  readonly everyMs?: number | undefined;
  /** Requests progress messages. Not allowed with `everyMs`. */
  readonly progress?: boolean;
  /** Shared by all commands confirmed together. Not allowed with `everyMs`. */
  readonly order?: string;
  /** The client takes output and gives input. Not allowed with `everyMs`. */
  readonly streams?: boolean;
  /** The client takes a second, final result. Not allowed with `everyMs`. */
  readonly later?: boolean;
}

/** Says that the output of the request with this id was written, or has its next input. */
export interface StreamReply {
  readonly reply: number;
  readonly bytes?: string | undefined;
}

/** Cancels the request with this id. */
export interface CancelRequest {
  readonly cancel: number;
}

/** Declares the front end, and permanently lowers the connection's role. */
export interface AsRequest {
  readonly as: { readonly face: "socket" | "mcp"; readonly role?: Role };
}

/** A line from the server. */
export type Response =
  | { readonly hello: Hello }
  | { readonly alert: Alert }
  | { readonly notice: string }
  | {
      readonly id: number;
      readonly data: unknown;
      readonly more?: boolean;
      readonly later?: string;
    }
  | { readonly id: number; readonly progress: string }
  | { readonly id: number; readonly output: string }
  | { readonly id: number; readonly input: true }
  | {
      readonly id: number | null;
      readonly error: {
        readonly code: string;
        readonly message: string;
        readonly cause?: ErrorDetails;
      };
    };

const MIN_EVERY_MS = 100;
const MAX_EVERY_MS = 3_600_000;
const MAX_ORDER = 100;

/** Parses a request line. Returns an error message if it is invalid. */
export function readRequest(line: string): Request | string {
  const document = parseJson(line);
  if (document === undefined) return "not JSON: expected one request per line";
  const read = requestOf(document);
  if (read !== undefined) return read;
  return (
    'not a request: expected {"id": 1, "command": "status", "arguments": {}}, optionally with ' +
    '"everyMs" from 100 to 3,600,000 or with "progress": true and an "order", or {"cancel": 1}, or {"as": …}'
  );
}

function requestOf(document: unknown): Request | undefined {
  if (!isRecord(document)) return undefined;
  if ("as" in document) return asOf(document);
  if ("reply" in document) return replyOf(document);
  if (isCount(document.members) && Object.keys(document).length === 1)
    return { members: document.members };
  if (document.alerts === true && Object.keys(document).length === 1) return { alerts: true };
  if (document.notices === true && Object.keys(document).length === 1) return { notices: true };
  const { cancel, ...fields } = document;
  if (cancel !== undefined)
    return isCount(cancel) && Object.keys(fields).length === 0 ? { cancel } : undefined;
  const {
    id,
    command,
    arguments: args = {},
    everyMs,
    progress,
    order,
    streams,
    later,
    ...surplus
  } = fields;
  if (Object.keys(surplus).length > 0) return undefined;
  if (!isCount(id) || typeof command !== "string" || !isRecord(args)) return undefined;
  const call = { id, command: command.slice(0, 100), arguments: args };
  if (everyMs === undefined) {
    if (progress !== undefined && progress !== true) return undefined;
    if (order !== undefined && !isOrder(order)) return undefined;
    if (streams !== undefined && streams !== true) return undefined;
    if (later !== undefined && later !== true) return undefined;
    return { ...call, ...defined({ progress, order, streams, later }) };
  }
  if ((progress ?? order ?? streams ?? later) !== undefined) return undefined;
  const inRange = isCount(everyMs) && everyMs >= MIN_EVERY_MS && everyMs <= MAX_EVERY_MS;
  return inRange ? { ...call, everyMs } : undefined;
}

function replyOf({ reply, bytes, ...surplus }: Record<string, unknown>): StreamReply | undefined {
  const isValid = isCount(reply) && (bytes === undefined || typeof bytes === "string");
  return isValid && Object.keys(surplus).length === 0 ? { reply, bytes } : undefined;
}

function asOf(document: Record<string, unknown>): AsRequest | undefined {
  const { as, ...surplus } = document;
  if (!isRecord(as) || Object.keys(surplus).length > 0) return undefined;
  const { face, role } = as;
  if (face !== "socket" && face !== "mcp") return undefined;
  if (role === undefined) return { as: { face } };
  return ROLES.includes(role as Role) ? { as: { face, role: role as Role } } : undefined;
}

function isOrder(value: unknown): value is string {
  return typeof value === "string" && value !== "" && value.length <= MAX_ORDER;
}
