import { MeshError } from "../../../../base/api/actor/errors.ts";
import { actionOf, argumentsOf } from "../../../../base/api/named/call.ts";
import { isOverflowed } from "../../../../mailbox/overflow-store.ts";
import type { Activation } from "../../activation.ts";
import { withoutHeader } from "../../calls/call-header.ts";
import { errorReply } from "../../calls/calls.ts";
import { UNSUBSCRIBE } from "../../events/notices.ts";
import type { NamedThread } from "../../thread.ts";
import { openRunOf } from "./interrupts.ts";
import { answerWaiting, entriesOf, readCall, type WaitingCall } from "./waiting-calls.ts";
import { idleUntilMsOf } from "./wake-times.ts";

/** How long `close()` waits behind a run that sleeps, or awaits a signal or a child, ms. */
const CLOSE_WAIT_MS = 2000;

/**
 * Withdraws the call of a subscription's `close()` that waits behind a run, which may take months. Its hub then stops the
 * listener, resolves `close()`, and repeats the call until `onUnsubscribe` has had its turn.
 */
export class ClosingSubscriptions {
  readonly #thread: NamedThread;
  readonly #watched = new WeakSet<Activation>();

  constructor(thread: NamedThread) {
    this.#thread = thread;
  }

  /** Call it when the agent's mailbox may have such a call. */
  watch(activation: Activation): void {
    if (this.#watched.has(activation)) return;
    this.#watched.add(activation);
    this.#thread.later(CLOSE_WAIT_MS, () => {
      this.#watched.delete(activation);
      if (activation.awaiting?.cell.alive) this.#withdraw(activation);
    });
  }

  #withdraw(activation: Activation): void {
    const thread = this.#thread;
    const calls = entriesOf(thread, activation.row)
      .map((entry) => (isOverflowed(entry) ? undefined : readCall(thread, entry)))
      .filter(isAwaitedClose);
    if (calls.length === 0) return;
    const run = openRunOf(activation);
    if (run === undefined || (idleUntilMsOf(run) === undefined && run.children.openAsks === 0)) {
      this.watch(activation);
      return;
    }
    const error = new MeshError("MESH_TIMEOUT", `${activation.name} has a run that waits`);
    const reply = errorReply(error, thread.plan.maxPayloadBytes);
    for (const call of calls) answerWaiting(thread, activation.row, call, reply);
  }
}

function isAwaitedClose(waiting: WaitingCall | undefined): waiting is WaitingCall {
  const call = waiting && withoutHeader(waiting.message);
  return call !== undefined && actionOf(call) === UNSUBSCRIBE && argumentsOf(call)[3] === true;
}
