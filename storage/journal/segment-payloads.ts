import { setNewest } from "../../coordination/primitives/bounded-map.ts";
import type { JournalReader } from "./journal-files.ts";

/** Segments that stay in memory. Messages are read in the order of sending, which is nearly that of the segments. */
const CACHED_SEGMENTS = 3;

/**
 * Leaves recovered payloads on disk until they are read, so that a backlog larger than memory can be restored. Reading one
 * throws the file's error once the writer has deleted its segment.
 */
export function segmentPayloads(
  files: JournalReader,
): (segment: string, from: number, length: number) => { readonly bytes: Uint8Array } {
  const cache = new Map<string, Uint8Array>();
  const read: JournalReader["read"] = (segment) => {
    const bytes = cache.get(segment) ?? files.read(segment);
    setNewest(cache, segment, bytes, CACHED_SEGMENTS);
    return bytes;
  };
  return (segment, from, length) => new SegmentPayload(read, segment, from, length);
}

class SegmentPayload {
  readonly #read: JournalReader["read"];
  readonly #segment: string;
  readonly #from: number;
  readonly #length: number;

  constructor(read: JournalReader["read"], segment: string, from: number, length: number) {
    this.#read = read;
    this.#segment = segment;
    this.#from = from;
    this.#length = length;
  }

  get bytes(): Uint8Array {
    return this.#read(this.#segment).subarray(this.#from, this.#from + this.#length);
  }
}
