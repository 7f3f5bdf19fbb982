/**
 * The shared memory of the overflow, and what all threads read from it.
 *
 *   ├ by thread: BYTES  MESSAGES  FROZEN_MS (f64, a cache line each) ┼ rows of names (i32) ┼
 *   ┼ by row: delay (f64) ┼ credit (i32) ┼ call depth (u8) ┼ backlog of events (u8) ┤
 */
import { FRAME_BYTES } from "./frame.ts";
import { OVERFLOW_CHUNK_BYTES } from "./overflow-space.ts";

const MIB = 1024 * 1024;

/** Default of `overflowBytes` without a data directory. */
const MEMORY_OVERFLOW_BYTES: number = 256 * MIB;
/** Largest `overflowBytes` without a data directory. */
export const MAX_MEMORY_OVERFLOW_BYTES: number = 1536 * MIB;
/** Default of `overflowBytes` with a data directory. */
const DISK_OVERFLOW_BYTES: number = 4096 * MIB;
/** Largest `overflowBytes` with a data directory. */
export const MAX_DISK_OVERFLOW_BYTES: number = 24 * 1024 * MIB;
/** Messages at which the overflow is full whatever their size: each also takes about 100 bytes of memory. */
const MAX_OVERFLOW_MESSAGES = 4_000_000;
/** The defaults of a 32-bit process, in which the usual ones would reserve 820 MiB of addresses for each worker. */
const SMALL_OVERFLOW_BYTES = 16 * MIB;
const SMALL_OVERFLOW_MESSAGES = 250_000;
/** Size of a message's record in the index, bytes. */
export const OVERFLOW_RECORD_BYTES = 32;

/** The limit is checked before a turn sends, and the space is larger, so that turns that have run can commit. */
const HEADROOM = 2;
/** Enough for a chunk of every size. */
const SPARE_BYTES = 64 * OVERFLOW_CHUNK_BYTES;
/** Memory that a thread fills before it uses its file. */
const MEMORY_BEFORE_FILE_BYTES = 8 * OVERFLOW_CHUNK_BYTES;

const BYTES = 0;
const MESSAGES = 1;
const FROZEN_MS = 2;
const CROWDED_OUT = 3;
const THREAD_DOUBLES = 16;
/** Entries of the table of names, and how many of them a name may use. */
const NAME_ENTRIES = 65_536;
const NAME_PROBES = 4;
const ROW_BYTES = 14;

/** The size and place of a mesh's overflow. */
export interface OverflowOptions {
  /** Total of all threads at which the overflow is full, bytes of frames. The default depends on `files`. */
  readonly limitBytes?: number | undefined;
  /** Total of all threads at which the overflow is full, messages. */
  readonly limitMessages?: number | undefined;
  /** By worker: the descriptor of its file. Without them the overflow is in memory. */
  readonly files?: readonly number[] | undefined;
}

/** The overflow of all threads; cloneable. */
export interface OverflowMemory extends OverflowOptions {
  readonly limitBytes: number;
  readonly limitMessages: number;
  /** What one thread can store, bytes. */
  readonly capacityBytes: number;
  readonly gauge: SharedArrayBuffer;
  /** By thread, growable: the records of its messages, and their bytes. */
  readonly indexes: readonly SharedArrayBuffer[];
  readonly bodies: readonly SharedArrayBuffer[];
}

/**
 * The same overflow within the addresses of a 32-bit process. It still holds the messages that a start restores: those of a
 * mesh snapshot, whose payloads have these sizes, and `journaledMessages`, which go to the files.
 */
export function smallOverflow(
  { limitBytes, files }: OverflowOptions,
  restoredPayloadBytes: readonly number[],
  journaledMessages = 0,
): OverflowOptions {
  const restoredBytes = restoredPayloadBytes.reduce((sum, bytes) => sum + FRAME_BYTES + bytes, 0);
  const memoryBytes = Math.min(
    MEMORY_OVERFLOW_BYTES,
    Math.max(SMALL_OVERFLOW_BYTES, restoredBytes),
  );
  const messages = Math.max(
    restoredPayloadBytes.length + journaledMessages,
    Math.ceil((limitBytes ?? 0) / FRAME_BYTES),
  );
  return {
    files,
    limitBytes: limitBytes ?? (files ? undefined : memoryBytes),
    limitMessages: Math.min(MAX_OVERFLOW_MESSAGES, Math.max(SMALL_OVERFLOW_MESSAGES, messages)),
  };
}

/** Reserves the overflow's address space. Memory is taken only as messages overflow. Main has none. */
export function createOverflowMemory(
  threads: number,
  rows: number,
  {
    files,
    limitBytes = files ? DISK_OVERFLOW_BYTES : MEMORY_OVERFLOW_BYTES,
    limitMessages = MAX_OVERFLOW_MESSAGES,
  }: OverflowOptions = {},
): OverflowMemory {
  const chunks = Math.ceil((HEADROOM * limitBytes + SPARE_BYTES) / OVERFLOW_CHUNK_BYTES);
  const capacityBytes = chunks * OVERFLOW_CHUNK_BYTES;
  const growable = (maxByteLength: number): SharedArrayBuffer[] =>
    Array.from(
      { length: threads },
      (_, thread) => new SharedArrayBuffer(0, { maxByteLength: thread === 0 ? 0 : maxByteLength }),
    );
  return {
    files,
    limitBytes,
    limitMessages,
    capacityBytes,
    gauge: new SharedArrayBuffer(
      threads * THREAD_DOUBLES * 8 + NAME_ENTRIES * 4 + rows * ROW_BYTES,
    ),
    indexes: growable(HEADROOM * limitMessages * OVERFLOW_RECORD_BYTES),
    bodies: growable(files === undefined ? capacityBytes : MEMORY_BEFORE_FILE_BYTES),
  };
}

/** How full the overflow of all threads is, and which agents have caused that. Any thread can read it. */
export class OverflowGauge {
  /** By row: the time before which the agent takes no turn, ms of the mesh clock; 0 for none. See `producer-pacing.ts`. */
  readonly delayedUntilMs: Float64Array;
  /** By row: messages that the agent has taken from its own overflow, and may pass on. Any thread changes it, atomically. */
  readonly credits: Int32Array;
  /** By row: how many agents await each other down to this one, as of its latest message. Kept only under pressure. */
  readonly callDepths: Uint8Array;
  /** By row: 1 while a listener is behind with the agent's events. Main sets it. */
  readonly hasEventBacklog: Uint8Array;
  readonly limitBytes: number;
  readonly #limitMessages: number;
  readonly #threads: Float64Array;
  readonly #names: Int32Array;

  constructor({ gauge, limitBytes, limitMessages, indexes }: OverflowMemory) {
    this.#limitMessages = limitMessages;
    this.limitBytes = limitBytes;
    this.#threads = new Float64Array(gauge, 0, indexes.length * THREAD_DOUBLES);
    this.#names = new Int32Array(gauge, this.#threads.byteLength, NAME_ENTRIES);
    const rowsAt = this.#threads.byteLength + this.#names.byteLength;
    const rows = (gauge.byteLength - rowsAt) / ROW_BYTES;
    this.delayedUntilMs = new Float64Array(gauge, rowsAt, rows);
    this.credits = new Int32Array(gauge, rowsAt + rows * 8, rows);
    this.callDepths = new Uint8Array(gauge, rowsAt + rows * 12, rows);
    this.hasEventBacklog = new Uint8Array(gauge, rowsAt + rows * 13, rows);
  }

  get bytes(): number {
    return this.#sum(BYTES);
  }

  get messages(): number {
    return this.#sum(MESSAGES);
  }

  /** The share of the limit that is used: 1 or more when the overflow is full. */
  get fill(): number {
    return Math.max(this.bytes / this.limitBytes, this.messages / this.#limitMessages);
  }

  /** Whether {@link fill} has reached 1. It is cheap while the overflow is empty. */
  get isFull(): boolean {
    return this.messages > 0 && this.fill >= 1;
  }

  /** For a row that gets another agent. */
  clearRow(row: number): void {
    this.delayedUntilMs[row] = 0;
    this.hasEventBacklog[row] = 0;
    Atomics.store(this.credits, row, 0);
  }

  /** Publishes what a thread stores. Only that thread calls it. */
  setUsage(thread: number, bytes: number, messages: number): void {
    this.#threads[thread * THREAD_DOUBLES + BYTES] = bytes;
    this.#threads[thread * THREAD_DOUBLES + MESSAGES] = messages;
  }

  /** The latest agent of a thread whose next message found no space in custody, until it gets that message back; else −1. */
  crowdedOut(thread: number): number {
    return this.#threads[thread * THREAD_DOUBLES + CROWDED_OUT] - 1;
  }

  /** Only that thread calls it. */
  setCrowdedOut(thread: number, agent: number): void {
    this.#threads[thread * THREAD_DOUBLES + CROWDED_OUT] = agent + 1;
  }

  /** How long a thread has been frozen in all, ms. */
  frozenMs(thread: number): number {
    return this.#threads[thread * THREAD_DOUBLES + FROZEN_MS];
  }

  addFrozenMs(thread: number, frozenMs: number): void {
    this.#threads[thread * THREAD_DOUBLES + FROZEN_MS] += frozenMs;
  }

  /**
   * Lets senders find the row of a named agent whose mailbox is full without a scan. An entry whose row still has
   * messages, by `depths`, is kept if possible.
   */
  noteFullRow(hash: number, row: number, depths: Int32Array): void {
    let free = hash;
    for (let probe = NAME_PROBES - 1; probe >= 0; probe--) {
      const noted = this.#names[(hash + probe) & (NAME_ENTRIES - 1)] - 1;
      if (noted === row) return;
      if (noted < 0 || depths[noted] === 0) free = hash + probe;
    }
    this.#names[free & (NAME_ENTRIES - 1)] = row + 1;
  }

  /** The noted row that still has messages for the name with this hash; −1 if there is none. */
  fullRowOf(hash: number, names: { hashAt(row: number): number }, depths: Int32Array): number {
    for (let probe = 0; probe < NAME_PROBES; probe++) {
      const row = this.#names[(hash + probe) & (NAME_ENTRIES - 1)] - 1;
      if (row >= 0 && depths[row] > 0 && names.hashAt(row) === (hash | 0)) return row;
    }
    return -1;
  }

  #sum(field: number): number {
    let sum = 0;
    for (let at = field; at < this.#threads.length; at += THREAD_DOUBLES) sum += this.#threads[at];
    return sum;
  }
}
