import { FRAME_BYTES } from "../../mailbox/frame.ts";
import { MAX_WAITING, MAX_WAITING_BYTES, type WaitingSend } from "./send-backlog.ts";

/** What is staged for one mailbox: messages, and the bytes of their frames. */
export interface StagedLoad {
  messages: number;
  bytes: number;
}

/** Counts the messages that a thread's open turns have staged on the general path, which no mailbox or lane knows of yet. */
export class StagedLoads {
  length = 0;
  #bytes = 0;
  readonly #byTarget = new Map<number, StagedLoad>();

  /** True when one more message with a payload of `bytes` would be too many. */
  isFull(bytes: number): boolean {
    return this.length >= MAX_WAITING || this.#bytes + bytes > MAX_WAITING_BYTES;
  }

  /** What all turns have staged for `target`; undefined when nothing. */
  of(target: number): Readonly<StagedLoad> | undefined {
    return this.#byTarget.get(target);
  }

  /** Adds a message, or removes it. */
  count({ header: { target }, length }: WaitingSend, isForMailbox: boolean, sign: 1 | -1): void {
    this.length += sign;
    this.#bytes += sign * length;
    if (!isForMailbox) return;
    const load = this.#byTarget.get(target) ?? { messages: 0, bytes: 0 };
    load.messages += sign;
    load.bytes += sign * (FRAME_BYTES + length);
    if (load.messages === 0) this.#byTarget.delete(target);
    else this.#byTarget.set(target, load);
  }
}
