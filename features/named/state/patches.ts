/**
 * A patched record has, in place of its state, the changes (patches) since a revision that is in the store. The store
 * has only whole states, so patches occur only in snapshots. The patches are one MessagePack array: first that stored
 * revision, and then for each commit its revision and its edits (`base/api/protocol/edits.ts`).
 *
 * For a state above 2 KiB, a commit writes only the differences. It writes the whole state if the action has reordered
 * keys, or if the state has any of these:
 * - the same object in two places
 * - a sparse array
 * - objects as members of a Set or as keys of a Map
 * - a built-in type other than Map, Set, Date and typed arrays
 */

import { applyEdits, type Edit } from "../../../base/api/protocol/edits.ts";
import { createRecord, readHead, resultsIn, rowsIn, scheduleIn } from "./record.ts";
import type { StateCodec } from "./state-codec.ts";

/**
 * MessagePack's type bytes for an array and a float. `HEAD_BYTES` covers both, with the array's length and the float's
 * value.
 */
const [ARRAY_32, FLOAT_64] = [0xdd, 0xcb];
const HEAD_BYTES = 14;

/**
 * Joins encoded patches into one array. `since` is the revision they start from; `count` is the number of patches in
 * all `parts`.
 */
export function joinPatches(since: number, count: number, ...parts: Uint8Array[]): Buffer {
  const bytes = Buffer.allocUnsafe(parts.reduce((sum, { length }) => sum + length, HEAD_BYTES));
  bytes[0] = ARRAY_32;
  bytes[bytes.writeUInt32BE(count + 1, 1)] = FLOAT_64;
  let at = bytes.writeDoubleBE(since, 6);
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/**
 * Decodes `state`, which is at `revision`, and applies the later patches. Throws if the patches start from a later
 * revision.
 */
export function patchedState(
  codec: StateCodec,
  state: Uint8Array,
  revision: number,
  patches: Uint8Array,
): unknown {
  const [since, ...commits] = codec.decode(patches) as [number, ...[number, ...Edit[]][]];
  if (revision < since)
    throw new Error(
      `the stored state is at revision ${revision}, but the unsaved changes apply to revision ${since}`,
    );
  const edits = commits.flatMap(([each, ...own]) => (each > revision ? own : []));
  return applyEdits(codec.decode(state), edits);
}

/** A copy of a patched record with the whole `state` in place of its patches. */
export function withState(record: Buffer, state: Uint8Array): Buffer {
  return createRecord(
    readHead(record),
    scheduleIn(record),
    state,
    rowsIn(record),
    resultsIn(record),
  );
}
