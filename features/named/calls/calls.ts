/** A call of a named agent, and its reply, as the payloads of an ordinary ask or tell. */

import { describeError } from "../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { isRefusal, reasonOf } from "../../../base/api/actor/refusal.ts";
import type { ErrorReply, EventPlace } from "../../../base/api/named/call.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { isUndecided } from "./undecided-errors.ts";

/** Default timeout of a call, and the time limit of a read that runs during another action, ms. */
export const CALL_TIMEOUT_MS = 30_000;
/** Maximum size of a built-in call, bytes. The largest is a subscription, whose user has up to 8 KiB. */
const MAX_BUILT_IN_BYTES = 10_240;
/** Largest description of an error in a reply, bytes. */
const MAX_ERROR_BYTES = 8192;

/**
 * The name in the frame at `word`, read without decoding the arguments. Undefined unless the payload is a plain
 * MessagePack array that begins with a short string.
 */
export function peekName(words: Int32Array, bytes: Buffer, word: number): string | undefined {
  const at = Frame.dataByte(word);
  if (Frame.payload(words, word) < 3 || (bytes[at] & 0xf0) !== 0x90) return undefined;
  const marker = bytes[at + 1];
  if ((marker & 0xe0) === 0xa0) return bytes.toString(undefined, at + 2, at + 2 + (marker & 31));
  return marker === 0xd9 ? bytes.toString(undefined, at + 3, at + 3 + bytes[at + 2]) : undefined;
}

/** The verb of the call in the frame at `word`, read without decoding it; −1 if it has none. */
export function peekVerb(words: Int32Array, bytes: Uint8Array, word: number): number {
  const at = Frame.dataByte(word);
  if (Frame.payload(words, word) < 3 || (bytes[at] & 0xf0) !== 0x90 || bytes[at] < 0x92) return -1;
  const marker = bytes[at + 1];
  let next: number;
  if ((marker & 0xe0) === 0xa0) next = at + 2 + (marker & 31);
  else if (marker === 0xd9) next = at + 3 + bytes[at + 2];
  else if (marker === 0xda) next = at + 4 + bytes[at + 2] * 256 + bytes[at + 3];
  else return -1;
  return bytes[next] < 0x20 ? bytes[next] : -1;
}

/**
 * A quick test of whether the frame at `word` may be a built-in call, such as a subscription or a cancellation: the
 * frame is small, and contains a string that begins with NUL, as the names of built-in actions do.
 */
export function mayBeBuiltIn(words: Int32Array, bytes: Uint8Array, word: number): boolean {
  const from = Frame.dataByte(word);
  const length = Frame.payload(words, word);
  for (let i = from; length <= MAX_BUILT_IN_BYTES && i < from + length - 1; i++)
    if ((bytes[i] & 0xe0) === 0xa0 && bytes[i + 1] === 0) return true;
  return false;
}

/**
 * A hash of the agent's name in the frame at `word`, computed without making a string. Confirm a match with {@link
 * isNameAt}. Returns −1 unless the name is short and ASCII.
 */
export function peekHash(words: Int32Array, bytes: Uint8Array, word: number): number {
  const at = Frame.dataByte(word);
  const marker = bytes[at + 1];
  if (Frame.payload(words, word) < 3 || (bytes[at] & 0xf0) !== 0x90) return -1;
  if ((marker & 0xe0) !== 0xa0 && marker !== 0xd9) return -1;
  const from = marker === 0xd9 ? at + 3 : at + 2;
  const to = from + (marker === 0xd9 ? bytes[at + 2] : marker & 31);
  let hash = 0;
  let bits = 0;
  for (let i = from; i < to; i++) {
    bits |= bytes[i];
    hash = (Math.imul(hash, 257) + bytes[i]) | 0;
  }
  return bits < 0x80 ? hash & 0x3fffffff : -1;
}

/** The hash that {@link peekHash} returns for a call to this name, if the name is short and ASCII. */
export function quickHashOf(name: string): number {
  let hash = 0;
  for (let i = 0; i < name.length; i++) hash = (Math.imul(hash, 257) + name.charCodeAt(i)) | 0;
  return hash & 0x3fffffff;
}

/** Whether the frame at `word`, which has a {@link peekHash}, is a call to `name`. */
export function isNameAt(name: string, bytes: Uint8Array, word: number): boolean {
  const at = Frame.dataByte(word);
  const isLong = bytes[at + 1] === 0xd9;
  if ((isLong ? bytes[at + 2] : bytes[at + 1] & 31) !== name.length) return false;
  const from = isLong ? at + 3 : at + 2;
  for (let i = 0; i < name.length; i++) if (bytes[from + i] !== name.charCodeAt(i)) return false;
  return true;
}

/**
 * The reply for a result. Objects are wrapped, so that no result can be mistaken for an error. An agent with
 * subscribers adds `place`, the position of its latest event, so that the caller gets the events before the result.
 */
export function resultReply(result: unknown, place?: EventPlace): unknown {
  if (place !== undefined) return { result, ...place };
  return typeof result === "object" && result !== null ? { result } : result;
}

/** The reply for what an action threw, within `maxBytes`. */
export function errorReply(thrown: unknown, maxBytes: number): ErrorReply {
  const room = (maxBytes - 64) / (isRefusal(thrown) ? 2 : 1);
  const error = JSON.stringify(describeError(thrown, Math.min(MAX_ERROR_BYTES, room)));
  if (isRefusal(thrown)) return { error, refusal: reasonOf(thrown, room) };
  return isUndecided(thrown) ? { error, isUndecided: true } : { error };
}

/** Rewrites a runtime error's message to begin with the agent's name instead of the address of its row or sector. */
export function withName(error: unknown, name: string): unknown {
  if (error instanceof MeshError)
    error.message = error.message.replace(/^sector-\d\S*/, () => name);
  return error;
}
