import { setNewest } from "../../coordination/primitives/bounded-map.ts";
import type { JournalReader } from "./journal-files.ts";

/** Segments that stay in memory. Messages are read in the order of sending, which is nearly that of the segments. */
const CACHED_SEGMENTS = 3;

/** Leaves recovered payloads on disk until they are read, so that a backlog larger than memory can be restored. */
export class SegmentPayloads {
  readonly #files: JournalReader;
  readonly #cache = new Map<string, Uint8Array>();

  constructor(files: JournalReader) {
    this.#files = files;
  }

  /** `length` bytes at `from` in a segment. Reading them throws the file's error once the writer has deleted it. */
  at(segment: string, from: number, length: number): { readonly bytes: Uint8Array } {
    return new SegmentPayload(this, segment, from, length);
  }

  /** The bytes of a segment. */
  read(segment: string): Uint8Array {
    const bytes = this.#cache.get(segment) ?? this.#files.read(segment);
    setNewest(this.#cache, segment, bytes, CACHED_SEGMENTS);
    return bytes;
  }
}

class SegmentPayload {
  readonly #segments: SegmentPayloads;
  readonly #segment: string;
  readonly #from: number;
  readonly #length: number;

  constructor(segments: SegmentPayloads, segment: string, from: number, length: number) {
    this.#segments = segments;
    this.#segment = segment;
    this.#from = from;
    this.#length = length;
  }

  get bytes(): Uint8Array {
    return this.#segments.read(this.#segment).subarray(this.#from, this.#from + this.#length);
  }
}
