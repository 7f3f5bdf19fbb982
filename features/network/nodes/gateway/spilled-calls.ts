import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { Custody } from "../../../../mailbox/custody.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { SLOT_FRAME, SLOT_HEADER_BYTES } from "../../../../mailbox/layout.ts";
import { FULL } from "../../../../mailbox/ring.ts";
import { callKeyOf, type Held } from "./held-message.ts";
import { LaneQueue } from "./lane-queue.ts";

/** A call that has left custody, with the fields of its frame that are needed meanwhile. */
export interface SpilledCall {
  readonly held: Held;
  readonly source: number;
  /** The number of the ask on its sender's thread. */
  readonly ask: number;
  /** See {@link callKeyOf}. */
  readonly key: string;
  /** 0 for none. */
  deadlineMs: number;
  /** The contents of its slot. */
  readonly bytes: Uint8Array;
}

/**
 * Keeps calls that another node has received on the heap instead of in main's custody. A moved sector runs no call
 * before it has this node's whole backlog, which could not pass a custody that is full of unanswered calls.
 */
export class SpilledCalls {
  readonly #custody: Custody;
  readonly #onRestored: (held: Held) => void;
  readonly #calls = new Map<number, SpilledCall>();
  readonly #restores: LaneQueue;

  /** `onRestored` gets a call that has a slot again. */
  constructor(thread: ThreadContext, onRestored: (held: Held) => void) {
    this.#custody = thread.view.custody;
    this.#onRestored = onRestored;
    this.#restores = new LaneQueue(thread);
  }

  /** By message id. */
  get calls(): ReadonlyMap<number, SpilledCall> {
    return this.#calls;
  }

  /** Takes a call over, and frees its slot. */
  add(held: Held): void {
    const { words, doubles, bytes } = this.#custody;
    const { id, slot } = held;
    const at = slot + SLOT_FRAME;
    this.#calls.set(id, {
      held: { ...held, counted: false },
      source: Frame.source(words, at),
      ask: Frame.operation(doubles, at),
      key: callKeyOf(this.#custody, slot),
      deadlineMs: Frame.deadlineMs(doubles, at),
      bytes: bytes.slice(slot * 4, at * 4 + Frame.length(words, at)),
    });
    this.#custody.free(slot);
  }

  /** Brings back the calls whose deadline has passed, so that they can become dead letters. */
  restoreExpired(nowMs: number): void {
    for (const [id, call] of this.#calls) {
      if (call.deadlineMs === 0 || call.deadlineMs > nowMs) continue;
      call.deadlineMs = 0;
      this.restore(id);
    }
  }

  /** Brings a call back into custody as soon as there is room, and then calls `then`. */
  restore(id: number, then?: () => void): void {
    this.#restores.place(() => {
      const call = this.#calls.get(id);
      if (call !== undefined) {
        // Use the urgent reserve: the other calls in custody may be waiting for this one's answer.
        const slot = this.#custody.allocate(call.bytes.length - SLOT_HEADER_BYTES, true);
        if (slot === FULL) return false;
        this.#custody.bytes.set(call.bytes, slot * 4);
        this.#calls.delete(id);
        this.#onRestored({ ...call.held, slot });
      }
      then?.();
      return true;
    });
  }
}
