import * as Frame from "../../mailbox/frame-fields.ts";
import { type EntryMemory, entryRoom } from "../../mailbox/journal-entry.ts";
import type { LiveEntries } from "./journal-live.ts";

/** Entries for which a segment's table has space at first. */
const FIRST_ENTRIES = 256;
const NO_PLACES = new Uint32Array(0);

/** What the index knows of one segment; cloneable. */
export interface IndexedSegment {
  readonly number: number;
  /** Its valid length, bytes. */
  bytes: number;
  /** The ordinal of its first entry, and the number of its entries. */
  readonly first: number;
  count: number;
  /** Each entry's offset and padded length, bytes. Empty once the segment is closed and has no live entry. */
  places: Uint32Array<ArrayBuffer>;
  /** The size of its live entries, bytes. */
  liveBytes: number;
}

/** Where an entry is stored. `offset` and `length` are in bytes, and multiples of 8. */
export interface EntryPlace {
  readonly segment: number;
  readonly offset: number;
  readonly length: number;
}

/** A segment without entries, whose first one will have the ordinal `first`. */
export function emptySegment(number: number, first: number, bytes: number): IndexedSegment {
  return { number, bytes, first, count: 0, places: NO_PLACES, liveBytes: 0 };
}

/** The ordinals of a journal's live entries, where each entry is stored, and how much of each segment is live. */
export class JournalIndex {
  readonly live: LiveEntries;
  /** Oldest first. Entries are added to the last one. */
  readonly segments: IndexedSegment[];
  readonly #onEnded = (ordinal: number): void => {
    const segment = this.#segmentOf(ordinal);
    segment.liveBytes -= segment.places[2 * (ordinal - segment.first) + 1];
    if (segment !== this.segments.at(-1)) releaseIfDead(segment);
  };
  readonly #onKept = (): number => {
    const segment = this.segments[this.segments.length - 1];
    segment.liveBytes += segment.places[2 * segment.count - 1];
    return segment.first + segment.count - 1;
  };

  /** Takes over `live` and `segments`, and changes both. */
  constructor(live: LiveEntries, segments: IndexedSegment[]) {
    this.live = live;
    this.segments = segments;
    live.onEnded = this.#onEnded;
  }

  /** The size of all segments, bytes. */
  get bytes(): number {
    return this.segments.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Continues in a new segment. */
  addSegment(segment: IndexedSegment): void {
    const last = this.segments.at(-1);
    if (last !== undefined) {
      releaseIfDead(last);
      last.places = last.places.slice(0, 2 * last.count);
    }
    this.segments.push(segment);
  }

  /** Applies the entry at `word`, which is stored as the next one of the last segment, at byte `offset`. */
  addEntry(memory: EntryMemory, word: number, offset: number): void {
    const segment = this.segments[this.segments.length - 1];
    const at = 2 * segment.count++;
    if (at === segment.places.length) {
      const larger = new Uint32Array(Math.max(2 * FIRST_ENTRIES, 2 * at));
      larger.set(segment.places);
      segment.places = larger;
    }
    segment.places[at] = offset;
    segment.places[at + 1] = entryRoom(Frame.length(memory.words, word));
    this.live.apply(memory, word, this.#onKept);
  }

  /** The place of the live entry with this ordinal. */
  placeOf(ordinal: number): EntryPlace {
    const { number, first, places } = this.#segmentOf(ordinal);
    const at = 2 * (ordinal - first);
    return { segment: number, offset: places[at], length: places[at + 1] };
  }

  #segmentOf(ordinal: number): IndexedSegment {
    const { segments } = this;
    let low = 0;
    for (let high = segments.length - 1; low < high;) {
      const middle = (low + high + 1) >> 1;
      if (segments[middle].first <= ordinal) low = middle;
      else high = middle - 1;
    }
    return segments[low];
  }
}

function releaseIfDead(segment: IndexedSegment): void {
  if (segment.liveBytes === 0) segment.places = NO_PLACES;
}
