import { copyBytes } from "../../mailbox/copy.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { entryMemory, entryRoom, originOf } from "../../mailbox/journal-entry.ts";
import {
  OVERFLOW_CHUNK_BYTES,
  OVERFLOW_UNIT_BYTES,
  type OverflowFile,
  OverflowSpace,
} from "../../mailbox/overflow-space.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { ThreadContext } from "../thread/context.ts";

const MIB = 1024 * 1024;

/** Limits on the events that wait for listeners: their number, and the bytes of their frames with a file and without. */
export const MAX_BACKLOG_EVENTS = 4_000_000;
export const MAX_BACKLOG_BYTES: number = 1024 * MIB;
export const MAX_MEMORY_BACKLOG_BYTES: number = 128 * MIB;
/** Limit on the frames that the file has refused, bytes. Each counts {@link HEAP_FRAME_BYTES} more. */
const MAX_HEAP_BYTES = 32 * MIB;
const HEAP_FRAME_BYTES = 256;
/** Memory that is filled before the file, bytes. A space that has grown beyond it is given up once it is empty. */
const USUAL_BYTES = 8 * MIB;
/** The space is larger than the limit, because agents without a backlog may still emit. */
const HEADROOM = 3;
/** More than the length of any frame in the space. */
const LENGTHS = 2 * OVERFLOW_CHUNK_BYTES;

/** Where a waiting event is: its position and length in one number, or a negative key if the space has refused it. */
export type SpooledEvent = number;

/**
 * The frames of the events that wait for listeners. They are outside the heap, and beyond a few MiB in a file if there is one.
 * That file is not durable: after a crash, the events come from the journal.
 */
export class EventSpool {
  /** The number of frames, and their bytes. */
  count = 0;
  bytes = 0;
  readonly #thread: ThreadContext;
  readonly #file: OverflowFile | undefined;
  readonly #limitBytes: number;
  #space: OverflowSpace | undefined;
  #hasGrown = false;
  readonly #inHeap = new Map<SpooledEvent, FrameMemory>();
  #lastKey = 0;
  #heapBytes = 0;
  #scratch: FrameMemory = entryMemory(new ArrayBuffer(0));

  constructor(thread: ThreadContext, file: OverflowFile | undefined) {
    this.#thread = thread;
    this.#file = file;
    this.#limitBytes = file === undefined ? MAX_MEMORY_BACKLOG_BYTES : MAX_BACKLOG_BYTES;
  }

  /** The share of the limit that is used: 1 or more when the backlog is full. */
  get fill(): number {
    return Math.max(
      this.count / MAX_BACKLOG_EVENTS,
      this.bytes / this.#limitBytes,
      this.#heapBytes / MAX_HEAP_BYTES,
    );
  }

  /**
   * Copies the frame at `word`. If the journal lacks the event, the copy gets its worker's origin. With the worker's sequence
   * number, that gives it its place among its agent's events, should it be journaled later.
   */
  put(memory: FrameMemory, word: number): SpooledEvent {
    const { view, plan } = this.#thread;
    const length = Frame.length(memory.words, word);
    const copy = this.#scratchFor(length);
    copyBytes(memory, word, copy, 0, length);
    if (plan.journal !== undefined && Frame.operation(copy.doubles, 0) === 0) {
      const worker = view.placement[Frame.source(copy.words, 0)];
      Frame.setOperation(copy.doubles, 0, originOf(plan.journal.run, worker));
    }
    this.count++;
    this.bytes += length;
    const position = this.#store(copy.bytes, length);
    if (position !== undefined) return (position / OVERFLOW_UNIT_BYTES) * LENGTHS + length;
    this.#heapBytes += HEAP_FRAME_BYTES + length;
    this.#inHeap.set(--this.#lastKey, entryMemory(copy.bytes.slice(0, entryRoom(length)).buffer));
    return this.#lastKey;
  }

  /** Undefined if there is no room, as on a full disk. The frame then stays in the heap, and the backlog is full sooner. */
  #store(bytes: Uint8Array, length: number): number | undefined {
    if (length > OVERFLOW_CHUNK_BYTES) return undefined;
    try {
      this.#space ??= this.#createSpace();
      const position = this.#space.store(bytes, length);
      this.#hasGrown ||= position >= USUAL_BYTES;
      return position;
    } catch {
      return undefined;
    }
  }

  #createSpace(): OverflowSpace {
    const capacityBytes = HEADROOM * this.#limitBytes;
    const maxByteLength = this.#file === undefined ? capacityBytes : USUAL_BYTES;
    const memory = new SharedArrayBuffer(0, { maxByteLength });
    return new OverflowSpace(memory, this.#file, capacityBytes);
  }

  /** The frame at word 0, valid until the next call of `read` or `put`. Throws if the file cannot be read. */
  read(event: SpooledEvent): FrameMemory {
    if (event < 0) return this.#inHeap.get(event) as FrameMemory;
    const length = lengthOf(event);
    const copy = this.#scratchFor(length);
    (this.#space as OverflowSpace).read(copy.bytes, length, positionOf(event));
    return copy;
  }

  free(event: SpooledEvent): void {
    const length = event < 0 ? Frame.length(this.read(event).words, 0) : lengthOf(event);
    if (event < 0) {
      this.#inHeap.delete(event);
      this.#heapBytes -= HEAP_FRAME_BYTES + length;
    } else (this.#space as OverflowSpace).free(positionOf(event));
    this.bytes -= length;
    if (--this.count === 0 && this.#hasGrown) this.#shrink();
  }

  #shrink(): void {
    this.#space = undefined;
    this.#hasGrown = false;
    try {
      this.#file?.truncate(0);
    } catch {
      // Its space is reused.
    }
  }

  #scratchFor(length: number): FrameMemory {
    if (this.#scratch.bytes.length < length)
      this.#scratch = entryMemory(new ArrayBuffer(2 * entryRoom(length)));
    return this.#scratch;
  }
}

function positionOf(event: number): number {
  return Math.floor(event / LENGTHS) * OVERFLOW_UNIT_BYTES;
}

function lengthOf(event: number): number {
  return event - Math.floor(event / LENGTHS) * LENGTHS;
}
