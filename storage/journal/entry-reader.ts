import { type EntryMemory, entryMemory } from "../../mailbox/journal-entry.ts";
import type { JournalFolder, JournalReader } from "./journal-files.ts";
import type { EntryPlace } from "./journal-index.ts";
import { JournalCorruptError, segmentName } from "./journal-segments.ts";

/** Files are read in whole blocks of this size, bytes. Entries are read in the order of sending, which is nearly that of the file. */
const BLOCK_BYTES = 16 * 1024;
/** Maximum size of the earlier windows that stay in memory, bytes. A sender's messages are in a run for each receiving worker. */
const MAX_KEPT_BYTES = 2 * 1024 * 1024;

/** A part of a segment in memory, which begins at byte `offset` of the file. */
export interface SegmentWindow {
  readonly segment: number;
  readonly offset: number;
  readonly memory: EntryMemory;
}

/** Reads single entries of a journal that has been verified. */
export interface EntryReader {
  /** A window that contains the entry. Throws JournalCorruptError if the segment is gone, or the file system's error. */
  windowOf(place: EntryPlace): SegmentWindow;
  /** The payload of `length` bytes at byte `from` of a window. */
  payloadAt(window: SegmentWindow, from: number, length: number): { readonly bytes: Uint8Array };
}

/** Keeps each segment that is read through `files`, because a running mesh may delete it meanwhile. */
export function readerInMemory(source: JournalReader): EntryReader & { files: JournalReader } {
  const segments = new Map<string, Uint8Array>();
  const windows = new Map<number, SegmentWindow>();
  const read = (name: string): Uint8Array => {
    const bytes = segments.get(name) ?? source.read(name);
    segments.set(name, bytes);
    return bytes;
  };
  return {
    files: { list: () => source.list(), read },
    windowOf({ segment }) {
      const window = windows.get(segment) ?? toWindow(segment, 0, read(segmentName(segment)));
      windows.set(segment, window);
      return window;
    },
    payloadAt: ({ memory }, from, length) => ({ bytes: memory.bytes.slice(from, from + length) }),
  };
}

/** Leaves entries, and then their payloads, on disk until they are read, so that a backlog may be larger than memory. */
export function readerOnDisk(files: Pick<JournalFolder, "part">): EntryReader {
  /** The most recently used first. */
  const windows: SegmentWindow[] = [];
  let keptBytes = 0;
  const reader: EntryReader = {
    windowOf(place) {
      const at = windows.findIndex((window) => contains(window, place));
      if (at === 0) return windows[0];
      const window = at > 0 ? windows.splice(at, 1)[0] : readWindow(files, place);
      if (at < 0) {
        keptBytes += window.memory.bytes.length;
        // A run is read in one direction. A window that it has left would become garbage only in the old generation.
        const left = windows.findIndex((each) => touches(each, window));
        if (left >= 0) keptBytes -= windows.splice(left, 1)[0].memory.bytes.length;
      }
      while (keptBytes > MAX_KEPT_BYTES && windows.length > 0)
        keptBytes -= (windows.pop() as SegmentWindow).memory.bytes.length;
      windows.unshift(window);
      return window;
    },
    payloadAt: ({ segment, offset }, from, length) =>
      new StoredPayload(reader, segment, offset + from, length),
  };
  return reader;
}

function contains({ segment, offset, memory }: SegmentWindow, place: EntryPlace): boolean {
  const from = place.offset - offset;
  return segment === place.segment && from >= 0 && from + place.length <= memory.bytes.length;
}

function touches(a: SegmentWindow, b: SegmentWindow): boolean {
  const end = Math.min(a.offset + a.memory.bytes.length, b.offset + b.memory.bytes.length);
  return a.segment === b.segment && Math.max(a.offset, b.offset) <= end;
}

function readWindow(files: Pick<JournalFolder, "part">, place: EntryPlace): SegmentWindow {
  const { segment } = place;
  const name = segmentName(segment);
  const offset = place.offset - (place.offset % BLOCK_BYTES);
  const blocks = Math.ceil((place.offset + place.length - offset) / BLOCK_BYTES);
  const bytes = files.part(name, offset, blocks * BLOCK_BYTES);
  const window = bytes && toWindow(segment, offset, bytes);
  if (window !== undefined && contains(window, place)) return window;
  throw new JournalCorruptError(name, offset, "it was deleted or shortened while it was read");
}

function toWindow(segment: number, offset: number, bytes: Uint8Array): SegmentWindow {
  return { segment, offset, memory: entryMemory(bytes.buffer, 0, bytes.length) };
}

class StoredPayload implements EntryPlace {
  readonly #reader: EntryReader;
  readonly segment: number;
  readonly offset: number;
  readonly length: number;

  constructor(reader: EntryReader, segment: number, offset: number, length: number) {
    this.#reader = reader;
    this.segment = segment;
    this.offset = offset;
    this.length = length;
  }

  get bytes(): Uint8Array {
    const { offset, memory } = this.#reader.windowOf(this);
    return memory.bytes.subarray(this.offset - offset, this.offset - offset + this.length);
  }
}
