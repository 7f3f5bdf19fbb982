/** Calls that cancel their agent's open run when they arrive: those of `interrupts` actions, and an operator's. */

import { originIdAt } from "../../actors/envelope.ts";
import { actionOf, type Call, isCall } from "../../api/named/call.ts";
import { evictOldest } from "../../coordination/primitives/bounded-map.ts";
import { isOverflowed } from "../../mailbox/overflow-store.ts";
import { admits } from "../access/rule.ts";
import type { Activation } from "../activation.ts";
import { fieldsOf, headerOf, withoutHeader } from "../calls/call-header.ts";
import { hasResult } from "../idempotency/keyed-calls.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { keyOf, originOf } from "./kept-runs.ts";
import { CANCEL } from "./records.ts";
import type { Run } from "./run.ts";

/** Interrupting calls of one agent that are remembered as used. */
const MAX_USED = 1024;

/** Each such call cancels at most one run: the one that is open when it arrives, or else the next one ahead of it. */
export class Interrupts {
  readonly #parts: WorkerParts;
  /** Agents whose mailbox may have such a call that has cancelled nothing. */
  readonly #waiting = new WeakSet<Activation>();
  /** The ranks of the calls that have. */
  readonly #used = new WeakMap<Activation, Set<number>>();

  constructor(parts: WorkerParts) {
    this.#parts = parts;
  }

  /** Looks at a call that is about to enter the mailbox of a busy agent. */
  onArrival(slot: number, activation: Activation, message: Call): void {
    const action = actionOf(withoutHeader(message));
    if (action !== CANCEL && !activation.kind?.interrupts?.has(action as string)) return;
    const { awaiting } = activation;
    const run = awaiting?.cell.alive ? (awaiting.run as Run | undefined) : undefined;
    if (run?.isRun) this.#cancel(run, slot, message);
    else this.#waiting.add(activation);
  }

  /** Looks for such a call in the mailbox of an agent whose action has become a run. */
  onRun(run: Run): void {
    const { activation } = run.transaction;
    // After a crash, calls are in the mailbox without having arrived here.
    if (!this.#waiting.delete(activation) && run.stored === undefined) return;
    const { mailboxes, payloadReader } = this.#parts.thread;
    let isUsed = false;
    mailboxes.remove(activation.row, (slot) => {
      if (isOverflowed(slot)) return false;
      try {
        const message = payloadReader.decodeSlot(slot);
        if (isUsed) this.#waiting.add(activation);
        else isUsed = isCall(message) && this.#cancel(run, slot, message);
      } catch {
        // Its turn reports that.
      }
      return false;
    });
  }

  /** Whether the call in `slot` is one that cancels `run`. */
  #cancel(run: Run, slot: number, message: Call): boolean {
    const { transaction } = run;
    const { activation, kind } = transaction;
    const { view } = this.#parts.thread;
    const action = actionOf(withoutHeader(message)) as string;
    const header = headerOf(message);
    const { idempotencyKey, ticket, run: id } = fieldsOf(header);
    if (action === CANCEL ? id !== run.id : id !== undefined || !kind.interrupts?.has(action))
      return false;
    const committed = {
      get state(): unknown {
        return activation.committedState();
      },
    };
    if (!admits(this.#parts, activation, header, withoutHeader(message), committed)) return false;
    // A repeat of a call joins it, or gets its result.
    const origin = originOf(action, keyOf(header), () => originIdAt(view, slot));
    const isRepeat =
      origin ===
        originOf(transaction.action, keyOf(transaction.header), () => transaction.originId) ||
      (ticket !== undefined && activation.tickets?.rowOf(ticket) !== undefined);
    const used = this.#used.get(activation) ?? new Set();
    const rank = view.overflow.rankOf(slot);
    if (isRepeat || used.has(rank)) return false;
    this.#used.set(activation, used);
    evictOldest(used.add(rank), MAX_USED);
    if (idempotencyKey === undefined) run.cancel();
    else {
      const cancel = (isKnown?: unknown): unknown => isKnown === true || run.cancel();
      hasResult(this.#parts, activation, action, idempotencyKey).then(cancel, cancel);
    }
    return true;
  }
}
