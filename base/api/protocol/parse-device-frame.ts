/** Parses and checks what a device sends. Only the mesh needs it. */
import { isRecord } from "../../coordination/primitives/values.ts";
import {
  type DeviceFrame,
  MAX_AGENTS_PER_CONNECTION,
  MAX_CAPABILITIES,
  MAX_DEPTH,
  MAX_ID_LENGTH,
  MAX_TEXT_LENGTH,
} from "./frames.ts";
import { HEARTBEAT_HEADER_BYTES, HEARTBEAT_RECORD_BYTES, HeaderAt } from "./heartbeat.ts";
import { reviveValues } from "./typed-json.ts";

/** Characters of a wrong value that an error shows. */
const SHOWN = 40;

/** A frame breaks the protocol. The message names the field and is safe to send back. */
export class FrameError extends Error {
  override readonly name = "FrameError";
}

interface Rule {
  readonly expected: string;
  readonly test: (value: unknown) => boolean;
}

const optional = ({ expected, test }: Rule): Rule => ({
  expected,
  test: (value) => value === undefined || test(value),
});
const text = (most: number): Rule => ({
  expected: `a string of at most ${most} characters`,
  test: (value) => typeof value === "string" && value.length <= most,
});
const hex = (bytes: number): Rule => ({
  expected: `${bytes} bytes as lowercase hex`,
  test: (value) =>
    typeof value === "string" && value.length === 2 * bytes && /^[0-9a-f]+$/.test(value),
});
const number = (expected: string, least: number): Rule => ({
  expected,
  test: (value) => Number.isFinite(value) && (value as number) >= least,
});

const AGENT: Rule = {
  expected: `a whole number from 0 to ${MAX_AGENTS_PER_CONNECTION - 1}`,
  test: (value) =>
    Number.isInteger(value) &&
    (value as number) >= 0 &&
    (value as number) < MAX_AGENTS_PER_CONNECTION,
};
const ID = text(MAX_ID_LENGTH);
const TEXT = text(MAX_TEXT_LENGTH);
const CAPABILITIES: Rule = {
  expected: `at most ${MAX_CAPABILITIES} strings of at most ${MAX_ID_LENGTH} characters`,
  test: (value) => Array.isArray(value) && value.length <= MAX_CAPABILITIES && value.every(ID.test),
};
const ERROR: Rule = {
  expected: `{ message, name?, code? } of strings, the last two of at most ${MAX_ID_LENGTH} characters`,
  test: (value) =>
    isRecord(value) &&
    typeof value.message === "string" &&
    [value.name, value.code].every(optional(ID).test),
};
const CONFLICT: Rule = {
  expected: `an object whose type is a string of at most ${MAX_ID_LENGTH} characters`,
  test: (value) => isRecord(value) && ID.test(value.type),
};
const TICKET: Rule = {
  expected: "{ session, number, settled }, a string and two whole numbers",
  test: (value) =>
    isRecord(value) &&
    ID.test(value.session) &&
    [value.number, value.settled].every(Number.isSafeInteger),
};
/** A string, or one of the words that Python and others write for a number that JSON lacks. */
const NOT_A_NUMBER = /("(?:[^"\\]|\\.)*"?)|NaN|Infinity/gs;

const FIELDS: Record<DeviceFrame["type"], Record<string, Rule>> = {
  hello: { version: number("a number", 0), instance: ID },
  join: {
    agent: AGENT,
    kind: TEXT,
    key: TEXT,
    publicKey: optional(hex(32)),
    signature: optional(hex(64)),
    ticket: optional(ID),
    joinToken: optional(TEXT),
    capabilities: optional(CAPABILITIES),
    tags: optional({ expected: "an object", test: isRecord }),
  },
  leave: { agent: AGENT },
  ready: { agent: AGENT, id: ID, processingMs: optional(number("ms from 0 up", 0)) },
  acted: { agent: AGENT, id: ID, at: number("a time in ms", -Number.MAX_SAFE_INTEGER) },
  failed: { agent: AGENT, id: ID, error: ERROR, conflict: optional(CONFLICT) },
  call: {
    agent: AGENT,
    id: ID,
    kind: TEXT,
    key: TEXT,
    action: TEXT,
    args: optional({ expected: "an array", test: Array.isArray }),
    timeoutMs: optional(number("ms from 1 up", 1)),
    during: optional(ID),
    ticket: optional(TICKET),
  },
  rekey: { agent: AGENT, publicKey: hex(32), signature: hex(64) },
};
const RULES: ReadonlyMap<unknown, readonly [string, Rule][]> = new Map(
  Object.entries(FIELDS).map(([type, fields]) => [type, Object.entries(fields)]),
);
const decoder = new TextDecoder("utf-8", { fatal: true });

/**
 * The frames of one JSON text. Unknown fields are left as they are. A frame whose values cannot be read becomes the
 * failure of its message or call. Throws FrameError and nothing else.
 */
export function parseDeviceFrames(bytes: Uint8Array): DeviceFrame[] {
  if (depthOf(bytes) > MAX_DEPTH)
    throw new FrameError(`frame: expected at most ${MAX_DEPTH} levels of nesting`);
  let document: unknown;
  let isJson = true;
  try {
    const text = decoder.decode(bytes);
    try {
      document = JSON.parse(text);
    } catch {
      isJson = false;
      document = JSON.parse(text.replace(NOT_A_NUMBER, (_, string) => string ?? "1e999"));
    }
  } catch {
    throw new FrameError("frame: expected JSON in UTF-8, or a heartbeat frame");
  }
  if (!Array.isArray(document)) return [withValues(checked(document), isJson)];
  return document.map((frame) => withValues(checked(frame), isJson));
}

function withValues(frame: DeviceFrame, isJson: boolean): DeviceFrame {
  if (frame.type !== "ready" && frame.type !== "acted" && frame.type !== "call") return frame;
  try {
    if (!isJson) JSON.stringify(frame, refuseInfinity);
    reviveValues(frame);
    return frame;
  } catch (cause) {
    const message = `the device sent a bad value: ${(cause as Error).message.slice(0, 200)}`;
    const error = { code: "MESH_UNSUPPORTED_VALUE", message };
    return frame.type === "call" ? { ...frame, error } : { ...frame, type: "failed", error };
  }
}

function refuseInfinity(field: string, value: unknown): unknown {
  if (typeof value !== "number" || Number.isFinite(value)) return value;
  throw new TypeError(`${JSON.stringify(field)} is NaN or Infinity, which JSON lacks; send null`);
}

/**
 * The number of records of the heartbeat frame in the first `byteLength` bytes of `view`. Throws FrameError if its
 * length or its stamps are wrong.
 */
export function checkHeartbeat(view: DataView, byteLength: number): number {
  if (byteLength < HEARTBEAT_HEADER_BYTES)
    throw new FrameError(
      `heartbeat: expected at least ${HEARTBEAT_HEADER_BYTES} bytes, got ${byteLength}`,
    );
  const count = view.getUint32(HeaderAt.COUNT, true);
  const expected = HEARTBEAT_HEADER_BYTES + count * HEARTBEAT_RECORD_BYTES;
  if (byteLength !== expected)
    throw new FrameError(
      `heartbeat: expected ${expected} bytes for ${count} records, got ${byteLength}`,
    );
  if (
    !(Math.abs(view.getFloat64(HeaderAt.PING_ARRIVED, true)) <= Number.MAX_SAFE_INTEGER) ||
    !(Math.abs(view.getFloat64(HeaderAt.SENT, true)) <= Number.MAX_SAFE_INTEGER)
  )
    throw new FrameError("heartbeat: expected times in ms as clock stamps");
  return count;
}

function checked(frame: unknown): DeviceFrame {
  if (!isRecord(frame)) throw wrong("frame", "an object with a type", frame);
  if (isPlainReport(frame)) return frame as unknown as DeviceFrame;
  const rules = RULES.get(frame.type);
  if (rules === undefined)
    throw wrong("type", `one of ${[...RULES.keys()].join(", ")}`, frame.type);
  for (const [field, { expected, test }] of rules) {
    // Many languages write a missing value as null.
    if (frame[field] === null) frame[field] = undefined;
    if (test(frame[field])) continue;
    // A secret is not repeated, because the message is also logged.
    const isSecret = field === "joinToken" || field === "ticket";
    throw wrong(`${frame.type}.${field}`, expected, isSecret ? typeof frame[field] : frame[field]);
  }
  const isProved = frame.publicKey !== undefined && frame.signature !== undefined;
  if (frame.type === "join" && !isProved && frame.ticket === undefined)
    throw new FrameError("join: expected publicKey and signature, or a ticket");
  return frame as unknown as DeviceFrame;
}

/** The fast path of {@link checked}, for the frames that a whole fleet sends at once. */
function isPlainReport({ type, agent, id, at, processingMs }: Record<string, unknown>): boolean {
  const ms = type === "acted" ? at : type === "ready" ? processingMs : undefined;
  return Number.isFinite(ms) && (ms as number) >= 0 && AGENT.test(agent) && ID.test(id);
}

function wrong(field: string, expected: string, value: unknown): FrameError {
  const shown = JSON.stringify(value) ?? "nothing";
  const got = shown.length > SHOWN ? `${shown.slice(0, SHOWN)}…` : shown;
  return new FrameError(`${field}: expected ${expected}, got ${got}`);
}

const [QUOTE, BACKSLASH] = [0x22, 0x5c];
/** `{` and `}`. Setting bit 5 turns `[` and `]` into them. */
const [OPEN, CLOSE, CASE_BIT] = [0x7b, 0x7d, 0x20];

/** How deeply the arrays and objects of a JSON text are nested. */
export function depthOf(bytes: Uint8Array): number {
  let depth = 0;
  let deepest = 0;
  let isInString = false;
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i];
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString) i += byte === BACKSLASH ? 1 : 0;
    else if ((byte | CASE_BIT) === OPEN) deepest = Math.max(deepest, ++depth);
    else if ((byte | CASE_BIT) === CLOSE) depth--;
  }
  return deepest;
}
