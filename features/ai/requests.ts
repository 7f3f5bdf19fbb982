/** Checks what clients send to a chat. Each function returns only the known fields, or refuses with MESH_INVALID_INPUT. */
import { refuse } from "../../base/api/actor/refusal.ts";
import {
  type ApproveRequest,
  PAGE_MESSAGES,
  type RegenerateRequest,
  type SendRequest,
  type ToolOutputRequest,
  type ViewRequest,
} from "./protocol.ts";
import type { FileUIPart, TextUIPart } from "./sdk.ts";
import { jsonBytes, SERVER_ID } from "./thread.ts";

/** Limits on a user's message: its parts, its files as data URLs, and the rest of it as JSON. */
const MAX_PARTS = 100;
const MAX_FILE_BYTES = 14 * 1024 * 1024;
const MAX_TEXT_BYTES = 512 * 1024;
/** Limit on a `body`, on `metadata` and on the reason of an approval. */
const MAX_EXTRA_BYTES = 16 * 1024;
const MAX_VIEWED = 10_000;

const ID = /^[\w.:-]{1,128}$/;
const MEDIA_TYPE = /^[\w.+-]{1,100}\/[\w.+-]{1,100}$/;
/** Only data: the AI SDK would fetch any other URL from the server, also one of its own network. */
const DATA_URL_HEAD = /^data:[\w.+/=;-]{0,300};base64,/;
const NOT_BASE64 = /[^A-Za-z\d+/]/;

type Part = TextUIPart | FileUIPart;

/** A request of `send`, with its text as the last part. */
export function checkSend(given: unknown): SendRequest & { readonly parts: Part[] } {
  const known = ["text", "parts", "id", "metadata", "messageId", "body", "role"];
  const { text, parts = [], role = "user", ...request } = fieldsOf("send", given, known);
  if (role !== "user") throw invalid("role", '"user": the server writes all other messages');
  if (!Array.isArray(parts) || parts.length > MAX_PARTS)
    throw invalid("parts", `a list of at most ${MAX_PARTS} parts`);
  const all = Array.from(parts, (part, index) => checkPart(`parts.${index}`, part));
  if (text !== undefined) all.push({ type: "text", text: checkText("text", text) });
  // Providers refuse blank text, which would then fail every later answer too.
  const kept = all.filter((part) => part.type === "file" || part.text.trim() !== "");
  if (kept.length === 0) throw invalid("text", "some text, or a file");
  checkSizes(kept);
  const id = optionalId("id", request.id);
  if (id?.startsWith(SERVER_ID)) throw invalid("id", `one that does not begin with ${SERVER_ID}`);
  return {
    id,
    parts: kept,
    metadata: checkExtra("metadata", request.metadata),
    messageId: optionalId("messageId", request.messageId),
    body: checkExtra("body", request.body),
  };
}

/** A request of `regenerate`. */
export function checkRegenerate(given: unknown = {}): RegenerateRequest {
  const { messageId, body } = fieldsOf("regenerate", given, ["messageId", "body"]);
  return { messageId: optionalId("messageId", messageId), body: checkExtra("body", body) };
}

/** A request of `approve`. */
export function checkApproval(given: unknown): ApproveRequest {
  const known = ["id", "approved", "reason", "body"];
  const { id, approved, reason, body } = fieldsOf("approve", given, known);
  if (typeof approved !== "boolean") throw invalid("approved", "true or false");
  checkExtra("reason", reason);
  return {
    id: checkText("id", id),
    approved,
    reason: reason === undefined ? undefined : checkText("reason", reason),
    body: checkExtra("body", body),
  };
}

/** A request of `addToolOutput`. */
export function checkToolOutput(given: unknown): ToolOutputRequest {
  const known = ["toolCallId", "output", "errorText", "body"];
  const { toolCallId, output, errorText, body } = fieldsOf("addToolOutput", given, known);
  if (output !== undefined && errorText !== undefined)
    throw invalid("addToolOutput", "output or errorText, not both");
  checkExtra("errorText", errorText);
  return {
    toolCallId: checkText("toolCallId", toolCallId),
    output: checkExtra("output", output ?? null, MAX_TEXT_BYTES),
    errorText: errorText === undefined ? undefined : checkText("errorText", errorText),
    body: checkExtra("body", body),
  };
}

/** A request of `view`. */
export function checkView(given: unknown = {}): ViewRequest & { readonly limit: number } {
  const { limit = PAGE_MESSAGES, before } = fieldsOf("view", given, ["limit", "before"]);
  if (typeof limit !== "number" || !Number.isInteger(limit) || limit < 1 || limit > MAX_VIEWED)
    throw invalid("limit", `a whole number from 1 to ${MAX_VIEWED}`);
  return { limit, before: optionalId("before", before) };
}

/** Text as it can be stored: half of a surrogate pair is replaced. */
export function checkText(field: string, given: unknown): string {
  if (typeof given !== "string") throw invalid(field, "text");
  return given.toWellFormed();
}

function checkPart(field: string, given: unknown): Part {
  const { type, text, url, mediaType, filename } = Object(given);
  if (type === "text") return { type, text: checkText(`${field}.text`, text) };
  if (type !== "file") throw invalid(`${field}.type`, '"text" or "file"');
  if (typeof mediaType !== "string" || !MEDIA_TYPE.test(mediaType))
    throw invalid(`${field}.mediaType`, 'a media type, such as "image/png"');
  if (!isDataUrl(url)) throw invalid(`${field}.url`, "a base64 data URL that is not empty");
  const name = filename !== undefined && { filename: checkText(`${field}.filename`, filename) };
  return { type, mediaType, url, ...name };
}

function isDataUrl(url: unknown): url is string {
  const head = typeof url === "string" && DATA_URL_HEAD.exec(url);
  const data = head ? url.slice(head[0].length) : "";
  const padding = data.endsWith("==") ? 2 : Number(data.endsWith("="));
  return (
    data !== "" && data.length % 4 === 0 && !NOT_BASE64.test(data.slice(0, data.length - padding))
  );
}

function checkSizes(parts: readonly Part[]): void {
  const fileBytes = parts.reduce((sum, it) => sum + (it.type === "file" ? it.url.length : 0), 0);
  const textBytes = jsonBytes(parts.map((it) => (it.type === "file" ? it.filename : it.text)));
  if (fileBytes > MAX_FILE_BYTES)
    throw invalid("parts", `at most ${MAX_FILE_BYTES} bytes of data URLs, got ${fileBytes}`);
  if (textBytes > MAX_TEXT_BYTES)
    throw invalid("text", `at most ${MAX_TEXT_BYTES} bytes, got ${textBytes}`);
}

/** The value as the AI SDK's own transport would have delivered it. */
function checkExtra(field: string, given: unknown, maxBytes = MAX_EXTRA_BYTES): unknown {
  if (given === undefined) return undefined;
  const expected = `JSON of at most ${maxBytes} bytes`;
  let text: string;
  try {
    text = JSON.stringify(given);
  } catch (error) {
    throw invalid(field, `${expected} (${(error as Error).message})`);
  }
  if (Buffer.byteLength(text) > maxBytes) throw invalid(field, expected);
  return JSON.parse(text);
}

function optionalId(field: string, given: unknown): string | undefined {
  if (given === undefined || (typeof given === "string" && ID.test(given))) return given;
  throw invalid(field, "1 to 128 letters, digits and _ . : -");
}

function fieldsOf(action: string, given: unknown, known: string[]): Record<string, unknown> {
  const expected = `an object with ${known.join(", ")}`;
  if (typeof given !== "object" || given === null) throw invalid(action, expected);
  const unknown = Object.keys(given).find((field) => !known.includes(field));
  if (unknown !== undefined) throw invalid(action, `${expected}, got ${unknown.slice(0, 40)}`);
  return given as Record<string, unknown>;
}

function invalid(field: string, expected: string): Error {
  return refuse("MESH_INVALID_INPUT", `${field}: expected ${expected}`);
}
