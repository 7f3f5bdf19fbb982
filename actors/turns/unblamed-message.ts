import * as Frame from "../../mailbox/frame-fields.ts";
import { CONTROL_CURRENT_SLOT, SLOT_DEATHS, SLOT_FRAME } from "../../mailbox/layout.ts";
import type { Hooks } from "../hooks.ts";
import type { DeadLetterRouter } from "../messaging/dead-letter-router.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { ThreadContext } from "../thread/context.ts";

/** How long a successor waits for the message to be sent again, ms. */
const WATCH_MS = 60_000;

/** The collaborators of {@link UnblamedMessage}. */
export interface UnblamedMessageParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle">;
  readonly deadLetterRouter: DeadLetterRouter;
}

/**
 * A message whose turn killed the previous worker in the cycle that had sent it. It was never committed, so no slot can
 * count the death, and the repeated turn of its sender would kill this worker in the same way. Until it comes again, its
 * agent is the thread's `suspect`, and gets only committed messages.
 */
export class UnblamedMessage {
  readonly #parts: UnblamedMessageParts;
  #content = "";

  constructor(parts: UnblamedMessageParts) {
    this.#parts = parts;
  }

  /** Looks at the turn of `agent` in which the previous worker died. Call it before custody is recovered. */
  find(agent: number): void {
    const { thread } = this.#parts;
    const { custody, control } = thread.view;
    const slot = control[CONTROL_CURRENT_SLOT];
    if (slot === 0 || !custody.isSentIn(slot, thread.counters.committed + 1)) return;
    if (custody.targetOf(slot) !== agent) return;
    this.#content = this.#contentOf(slot);
    thread.suspect = agent;
    const onTimer = (): void => {
      thread.suspect = -1;
    };
    thread.wheel.schedule(thread.nowMs + WATCH_MS, { onTimer }, 0);
  }

  /** Call before each turn of the suspect. False if the message has become a dead letter instead. */
  admit(slot: number): boolean {
    const { thread, hooks, deadLetterRouter } = this.#parts;
    const { custody } = thread.view;
    if (custody.senderThreadOf(slot) >= 0) return true;
    if (this.#contentOf(slot) === this.#content) {
      thread.suspect = -1;
      if (++custody.words[slot + SLOT_DEATHS] >= thread.plan.maxDeliveries) {
        deadLetterRouter.deadLetter(slot, DeadLetterCode.POISON);
        return false;
      }
    }
    if (custody.isSentIn(slot, thread.counters.cycle)) hooks.cycle.commitCycle();
    return true;
  }

  /** What a repeat of the message has in common with it. A number is in the field `release`. */
  #contentOf(slot: number): string {
    const { words, doubles, bytes } = this.#parts.thread.view.custody;
    const at = slot + SLOT_FRAME;
    const payload = Buffer.from(
      bytes.subarray(Frame.dataByte(at), 4 * at + Frame.length(words, at)),
    );
    const head = [Frame.type(words, at), Frame.source(words, at), Frame.release(doubles, at)];
    return `${head} ${payload.toString("latin1")}`;
  }
}
