import { FRAME_BYTES } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { DEAD_BYTES, type DeadMark, writeDead } from "../../mailbox/journal-entry.ts";
import type { Ring } from "../../mailbox/ring.ts";
import type { RingSpace } from "./ring-space.ts";

/** One thread's DEAD entries. Each is written with the open cycle if there is space, and otherwise as soon as there is. */
export class DeadLetterEntries {
  readonly #ring: Ring;
  readonly #space: RingSpace;
  /** Dead letters that wait for space in the ring, each with its frame if the journal does not have that yet. */
  readonly #dead: { readonly mark: DeadMark; readonly frame: Uint8Array | undefined }[] = [];

  constructor(ring: Ring, space: RingSpace) {
    this.#ring = ring;
    this.#space = space;
  }

  /** Whether a dead letter waits for space in the ring. */
  get isWaiting(): boolean {
    return this.#dead.length > 0;
  }

  add(mark: DeadMark, frame: Uint8Array | undefined): void {
    if (this.#dead.push({ mark, frame }) === 1) this.write();
  }

  /** Writes those that fit, in order. */
  write(): void {
    const space = this.#space;
    // Write handovers first: one of these letters may have come back from another node.
    space.writeHandedOver();
    const ring = this.#ring;
    let written = 0;
    for (const { mark, frame } of this.#dead) {
      const length = frame === undefined ? 0 : Frame.length(new Int32Array(frame.buffer), 0);
      if (!space.hasRoomFor(frame === undefined ? [0] : [length - FRAME_BYTES, 0])) break;
      if (frame !== undefined) ring.bytes.set(frame.subarray(0, length), space.claim(length) * 4);
      writeDead(ring, space.claim(DEAD_BYTES), mark);
      written++;
    }
    this.#dead.splice(0, written);
    if (this.#dead.length > 0) ring.wantRoom();
  }
}
