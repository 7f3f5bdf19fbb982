/**
 * Digests (`send-deduplicator.ts`) of the durable messages that a turn had sent before another node took its message over.
 * They are stored in the frame between the payload and the origin id (`origin-id.ts`), so that the repeated turn does
 * not send those messages again.
 */

import type { SentResource } from "./actor-resource.ts";
import { FrameFlag } from "./frame.ts";
import * as Frame from "./frame-fields.ts";
import { FIRST_NAME_BYTES } from "./origin-id.ts";
import type { FrameMemory } from "./ring.ts";

/**
 * Most sends of one turn that are passed to the next node; further sends can repeat after a takeover. A long payload
 * lowers this, down to `MIN_SENDS`.
 */
export const MAX_SENDS = 1_000;
const MIN_SENDS = 100;

const NONE: readonly number[] = [];

/** Encodes the digests for a frame. `room` is the maximum payload size minus this payload's size, in bytes. */
export function bytesOfSends(sends: readonly number[], room: number): Uint8Array {
  const most = Math.min(MAX_SENDS, MIN_SENDS + Math.floor(room / 8));
  return new Uint8Array(Float64Array.from(sends.slice(0, most)).buffer);
}

/** Reads the digests of the message in the frame at `word`. */
export function broughtSendsAt({ words, bytes }: FrameMemory, word: number): readonly number[] {
  if (!Frame.has(words, word, FrameFlag.NAMED)) return NONE;
  const from = Frame.dataByte(word) + Frame.payload(words, word);
  const end = word * 4 + Frame.length(words, word) - FIRST_NAME_BYTES;
  return from === end ? NONE : [...new Float64Array(bytes.slice(from, end).buffer)];
}

/** Reads the digests as the records that a thread keeps of its own turns' sends. */
export function broughtNotesAt(memory: FrameMemory, word: number): SentResource[] {
  const { words, doubles } = memory;
  const agent = Frame.target(words, word);
  const sequence = Frame.sequence(doubles, word);
  const createdMs = Frame.createdMs(doubles, word);
  return broughtSendsAt(memory, word).map((digest, place) => {
    return { kind: "sent", agent, place, sequence, createdMs, digest };
  });
}
