import type { EventJournalHooks } from "../../actors/hooks.ts";
import { Fifo } from "../../mailbox/fifo.ts";

/** With this much waiting for room in the ring, as while the disk fails, the backlog of events is full, bytes. */
const MAX_WAITING_BYTES = 64 * 1024 * 1024;
/** About what a waiting frame takes in the heap besides its bytes. */
const FRAME_OVERHEAD_BYTES = 200;

/** What {@link EventEntries} needs of main's journal. */
export interface EventEntriesPorts {
  /** Writes an entry that waits for the checkpoint. False if the ring has no room. */
  tryWrite(entry: Uint8Array): boolean;
  /** Writes the ends (origin, sequence, …) that fit, and removes them from the list. */
  writeEnds(ends: number[]): void;
  onDisk(then: () => void, fail: ((error: Error) => void) | undefined): void;
  /** Makes a cycle and a checkpoint follow. A listener may finish between two cycles. */
  wake(): void;
}

/** Main's entries about the events of `ctx.emit`: those that their workers have not journaled, and the ends of all. */
export class EventEntries implements EventJournalHooks {
  readonly #ports: EventEntriesPorts;
  readonly #frames = new Fifo<Uint8Array>();
  #frameBytes = 0;
  /** Frames that have to follow the ends, because their own may be among those. */
  readonly #keptAgain = new Fifo<Iterator<Uint8Array>>();
  /** An array of doubles from the start, because a change of its kind would discard optimized code. */
  readonly #ends: number[] = [0.5].slice(1);
  readonly #waiters: Parameters<EventEntriesPorts["onDisk"]>[] = [];

  constructor(ports: EventEntriesPorts) {
    this.#ports = ports;
  }

  get fill(): number {
    return this.#frameBytes / MAX_WAITING_BYTES;
  }

  /** Whether something waits for room in the ring, or for the next commit. */
  get isWaiting(): boolean {
    return this.#hasEntries || this.#waiters.length > 0;
  }

  get #hasEntries(): boolean {
    return this.#frames.length + this.#ends.length + this.#keptAgain.length > 0;
  }

  keep(frame: Uint8Array): void {
    if (this.#frames.length > 0 || !this.#ports.tryWrite(frame)) {
      this.#frames.push(frame.slice());
      this.#frameBytes += FRAME_OVERHEAD_BYTES + frame.length;
    }
    this.#ports.wake();
  }

  keepAgain(frames: Iterator<Uint8Array>): void {
    this.#keptAgain.push(frames);
    this.#ports.wake();
  }

  end(origin: number, sequence: number): void {
    this.#ends.push(origin, sequence);
    this.#ports.wake();
  }

  whenWritten(then: () => void, fail?: (error: Error) => void): void {
    this.#waiters.push([then, fail]);
    this.#ports.wake();
  }

  /** Before a commit. An event must not end before its own entry, nor before that of its dead letter. */
  write(hasUnwrittenLetters: boolean): void {
    const frames = this.#frames;
    while (frames.length > 0 && this.#ports.tryWrite(frames.at(0) as Uint8Array))
      this.#frameBytes -= FRAME_OVERHEAD_BYTES + (frames.shift() as Uint8Array).length;
    if (frames.length > 0 || hasUnwrittenLetters) return;
    this.#ports.writeEnds(this.#ends);
    while (this.#keptAgain.length > 0 && this.#ends.length + frames.length === 0) {
      const next = (this.#keptAgain.at(0) as Iterator<Uint8Array>).next();
      if (next.done) this.#keptAgain.shift();
      else this.keep(next.value);
    }
    if (!this.#hasEntries && this.#waiters.length > 0)
      for (const waiter of this.#waiters.splice(0)) this.#ports.onDisk(...waiter);
  }

  /** Fails the waiters, because the writer has ended. */
  abandon(error: Error): void {
    for (const [, fail] of this.#waiters.splice(0)) fail?.(error);
  }
}
