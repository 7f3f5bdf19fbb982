/** Carries devices' heartbeats from the thread that has the sockets to one worker, as fixed-size records. */
import { RingBuffer } from "ringbuf.js";

/** The fields of a record, each a 32-bit float, which is exact for any row. */
export const Beat = { ROW: 0, LATENCY_MS: 1, PROCESSING_MS: 2, QUEUE_DEPTH: 3, FLOATS: 4 } as const;

/** Records in a ring. */
const CAPACITY = 65_536;
/** Records that are copied into or out of the ring at once, so that they share its atomic operations. */
const BATCH = 1024;
const BATCH_FLOATS = BATCH * Beat.FLOATS;

/** The writing end. It owns the ring's memory, which outlives a worker. */
export class HeartbeatWriter {
  readonly memory: SharedArrayBuffer = RingBuffer.getStorageForCapacity(
    CAPACITY * Beat.FLOATS,
    Float32Array,
  );
  readonly #ring = new RingBuffer(this.memory, Float32Array);
  readonly #batch = new Float32Array(BATCH_FLOATS);
  #length = 0;

  /** Adds a record. True if the ring is now so full that its reader should be woken. */
  write(row: number, latencyMs: number, processingMs: number, queueDepth: number): boolean {
    const batch = this.#batch;
    const at = this.#length;
    batch[at + Beat.ROW] = row;
    batch[at + Beat.LATENCY_MS] = latencyMs;
    batch[at + Beat.PROCESSING_MS] = processingMs;
    batch[at + Beat.QUEUE_DEPTH] = queueDepth;
    this.#length = at + Beat.FLOATS;
    if (this.#length < BATCH_FLOATS) return false;
    this.flush();
    return this.#ring.availableRead() >= (CAPACITY * Beat.FLOATS) / 8;
  }

  /** Makes the records visible to the reader. Those that do not fit are dropped: the next heartbeat replaces them. */
  flush(): void {
    if (this.#length > 0) this.#ring.push(this.#batch, this.#length);
    this.#length = 0;
  }
}

/** Passes the records that are in the ring now to `apply`, in batches of `length` floats. */
export type HeartbeatReader = (apply: (batch: Float32Array, length: number) => void) => void;

/** The reading end. */
export function heartbeatReader(memory: SharedArrayBuffer): HeartbeatReader {
  const ring = new RingBuffer(memory, Float32Array);
  const batch = new Float32Array(BATCH_FLOATS);
  return (apply) => {
    for (let left = ring.availableRead(); left > 0;) {
      const length = ring.pop(batch);
      apply(batch, length);
      left -= length;
    }
  };
}
