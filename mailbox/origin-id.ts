/**
 * A message's origin id ("first name"): its identity on the node that created it. A node that receives a message from
 * another node renumbers it and converts its times to the local clock. The origin id is preserved in the last 24 bytes
 * of the frame (flag NAMED):
 *
 *        ├ source ┼ sequence ┼ created ┤
 *          f64      f64        f64
 *
 * It may be preceded by digests of what the message's turn already sent: see `sent-digests.ts`.
 */

import { FrameFlag } from "./frame.ts";
import * as Frame from "./frame-fields.ts";
import type { FrameMemory } from "./ring.ts";

/** A message's sender, sequence number and creation time at its origin. The same on every node. */
export type OriginId = readonly [source: number, sequence: number, createdMs: number];

export const FIRST_NAME_BYTES = 24;

const written = new Float64Array(3);
const writtenBytes = new Uint8Array(written.buffer);

/** Encodes an origin id for the end of a frame. The result is valid until the next call. */
export function bytesOfFirstName([source, sequence, createdMs]: OriginId): Uint8Array {
  written[0] = source;
  written[1] = sequence;
  written[2] = createdMs;
  return writtenBytes;
}

/** Like {@link bytesOfFirstName}, for a locally created message in the frame at `word`. */
export function bytesOfOwnName({ words, doubles }: FrameMemory, word: number): Uint8Array {
  written[0] = Frame.source(words, word);
  written[1] = Frame.sequence(doubles, word);
  written[2] = Frame.createdMs(doubles, word);
  return writtenBytes;
}

/** The inverse of {@link bytesOfFirstName}. */
export function firstNameOf(bytes: Uint8Array): OriginId {
  const [source, sequence, createdMs] = new Float64Array(bytes.slice().buffer);
  return [source, sequence, createdMs];
}

/** The origin id stored in the frame at `word`; undefined for a locally created message. */
export function broughtNameAt({ words, bytes }: FrameMemory, word: number): OriginId | undefined {
  if (!Frame.has(words, word, FrameFlag.NAMED)) return undefined;
  const end = word * 4 + Frame.length(words, word);
  return firstNameOf(bytes.subarray(end - FIRST_NAME_BYTES, end));
}

/** The origin id of the message in the frame at `word`, whether local or remote. */
export function firstNameAt(memory: FrameMemory, word: number): OriginId {
  const { words, doubles } = memory;
  return (
    broughtNameAt(memory, word) ?? [
      Frame.source(words, word),
      Frame.sequence(doubles, word),
      Frame.createdMs(doubles, word),
    ]
  );
}
