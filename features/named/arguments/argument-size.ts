/** Decides whether a call's arguments travel in its message or through the store. */

import type { ThreadContext } from "../../../actors/thread/context.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { actionOf, agentOf, argumentsOf, type Call } from "../../../base/api/named/call.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import { callOf, fieldsOf, headerOf, withoutHeader } from "../calls/call-header.ts";
import { ENVELOPE_BYTES } from "../calls/large-results.ts";
import { MAX_STATE_BYTES } from "../state/record.ts";

/** Maximum encoded bytes of a number, or of the header of any other value. */
const VALUE_BYTES = 16;
/** A deeper value may be circular, and is measured by encoding it. */
const MAX_ESTIMATED_DEPTH = 16;

/** What these functions need of a thread. */
export type EncodingThread = Pick<ThreadContext, "codec" | "plan" | "view">;

/**
 * Whether a value's encoding has at most `maxBytes`. An estimate decides most values without encoding. Throws
 * UnsupportedValueError.
 */
export function fitsInto({ codec }: EncodingThread, value: unknown, maxBytes: number): boolean {
  return roomAfter(value, maxBytes, 0) >= 0 || codec.encode(value, "message") <= maxBytes;
}

/** The encoding of arguments for the store. Throws MESH_PAYLOAD_TOO_LARGE. */
export function encodeArguments({ codec }: EncodingThread, args: readonly unknown[]): Uint8Array {
  const length = codec.encodeKeyed(args, "arguments");
  if (length <= MAX_STATE_BYTES + ENVELOPE_BYTES)
    return new Uint8Array(codec.bytes.subarray(0, length));
  const text = `the arguments are ${length} bytes, at most ${MAX_STATE_BYTES}; send them in several calls`;
  throw new MeshError("MESH_PAYLOAD_TOO_LARGE", text);
}

/** The encoded arguments of a call that does not fit a message; undefined if it is sent as it is. Throws as {@link encodeArguments}. */
export function largeArgumentsOf(thread: EncodingThread, call: Call): Uint8Array | undefined {
  const { plan, view } = thread;
  if (fitsInto(thread, call, plan.maxPayloadBytes)) return undefined;
  // A device cannot load stored arguments. Its call is sent as it is, and sending reports that it is too large.
  const kind = kindOfName(agentOf(call));
  if (view.names?.outline.find(({ name }) => name === kind)?.remote) return undefined;
  return encodeArguments(thread, argumentsOf(withoutHeader(call)));
}

/** The message for a call whose arguments the store has under `id`. */
export function withStoredArguments(call: Call, id: string): Call {
  const header = { ...fieldsOf(headerOf(call)), storedArguments: id };
  return callOf(agentOf(call), header, actionOf(withoutHeader(call)) as string, []);
}

/**
 * A lower estimate of the bytes left of `room` after encoding `value`. Negative if the value may not fit or cannot be
 * estimated.
 */
function roomAfter(value: unknown, room: number, depth: number): number {
  let left = room - VALUE_BYTES;
  if (typeof value === "string") return left - 3 * value.length;
  if (typeof value !== "object" || value === null) return typeof value === "bigint" ? -1 : left;
  if (depth > MAX_ESTIMATED_DEPTH) return -1;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length && left >= 0; i++) left = roomAfter(value[i], left, depth + 1);
    return left;
  }
  if (ArrayBuffer.isView(value)) return left - VALUE_BYTES - value.byteLength;
  if (Object.getPrototypeOf(value) !== Object.prototype) return value instanceof Date ? left : -1;
  for (const key in value) {
    left = roomAfter(value[key as keyof object], left - VALUE_BYTES - 3 * key.length, depth + 1);
    if (left < 0) break;
  }
  return left;
}
