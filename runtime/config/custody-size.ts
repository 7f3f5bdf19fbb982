import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { Cut } from "../../base/api/mesh/cut.ts";
import { type PlacedChild, placeIndices } from "../../base/coordination/topology/placement.ts";
import { rowOf } from "../../mailbox/actor-resource.ts";
import { FRAME_BYTES } from "../../mailbox/frame.ts";
import {
  CUSTODY_CHUNK_BYTES,
  CUSTODY_MIN_SLOT_BYTES,
  SLOT_HEADER_BYTES,
} from "../../mailbox/layout.ts";
import { FIRST_NAME_BYTES } from "../../mailbox/origin-id.ts";
import type { Settings } from "./options.ts";

/** Maximum custody size of one thread, bytes. */
export const MAX_CUSTODY_BYTES: number = 1024 ** 3;
/** Restored data gets twice its size: a new snapshot is written before the old one is freed, and messages need room. */
const HEADROOM = 2;
/**
 * Share of the maximum custody that restored data may fill. This leaves an eighth for messages, plus the urgent
 * reserve.
 */
const MAX_RESTORED = 3 / 4;

/**
 * Bytes of custody for each thread of a mesh that starts from `cut`: `custodyBytes`, or more where the restored states
 * would leave too little room for new messages. Restored messages count too, unless the mesh `overflowsToDisk`.
 * InvalidOptionError when the states exceed a `custodyBytes` that the user chose (`isChosen`), or the largest custody.
 */
export function custodyBytesFor(
  { topology, workers, custodyBytes }: Pick<Settings, "topology" | "workers" | "custodyBytes">,
  isChosen: boolean,
  cut: Cut | undefined,
  children: readonly PlacedChild[] | undefined,
  overflowsToDisk = false,
): number {
  if (cut === undefined) return custodyBytes;
  const threadOf = placeIndices(topology, workers, children);
  const restored = mostRestoredBytes({ ...cut, messages: [] }, threadOf);
  const mebibytes = Math.ceil(restored / 1024 ** 2);
  const held = `the stored states of one worker take ${mebibytes} MiB`;
  if (restored > MAX_RESTORED * MAX_CUSTODY_BYTES)
    throw new InvalidOptionError(
      "workers",
      workers,
      `more: ${held}, and custodyBytes is at most 1 GiB`,
    );
  if (isChosen && restored > custodyBytes)
    throw new InvalidOptionError(
      "custodyBytes",
      custodyBytes,
      `more, or none so that it grows as needed: ${held}`,
    );
  const wanted = overflowsToDisk || isChosen ? restored : mostRestoredBytes(cut, threadOf);
  return Math.min(MAX_CUSTODY_BYTES, Math.max(custodyBytes, HEADROOM * wanted));
}

/** Custody bytes needed by the thread that restores most. Slot sizes are powers of two, one size per chunk. */
function mostRestoredBytes(cut: Cut, threadOf: Uint8Array): number {
  const threads = new Map<number, Map<number, number>>();
  const add = (agent: number, bytes: number): void => {
    const bySize = threads.get(threadOf[agent]) ?? new Map<number, number>();
    threads.set(threadOf[agent], bySize);
    const size = Math.max(
      CUSTODY_MIN_SLOT_BYTES,
      2 ** (32 - Math.clz32(SLOT_HEADER_BYTES + bytes - 1)),
    );
    bySize.set(size, (bySize.get(size) ?? 0) + size);
  };
  for (const { agent, bytes } of cut.snapshots) add(agent, bytes.length);
  for (const { agent, bytes } of cut.members?.records ?? []) add(agent, bytes.length);
  for (const { target, payload, firstName } of cut.messages) {
    const bytes = payload !== undefined && "bytes" in payload ? payload.bytes.length : 0;
    add(target, FRAME_BYTES + bytes + (firstName === undefined ? 0 : FIRST_NAME_BYTES));
  }
  for (const { owner, bytes } of cut.belongings.map(rowOf)) add(owner, FRAME_BYTES + bytes.length);
  let most = 0;
  for (const bySize of threads.values()) {
    let chunks = 0;
    for (const bytes of bySize.values()) chunks += Math.ceil(bytes / CUSTODY_CHUNK_BYTES);
    most = Math.max(most, chunks * CUSTODY_CHUNK_BYTES);
  }
  return most;
}
