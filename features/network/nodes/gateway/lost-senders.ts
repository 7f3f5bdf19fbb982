/**
 * A takeover does not wait for the messages that only the lost node has. If that node reconnects, what its fixed agents had sent
 * would arrive after their messages from the next node. So those messages wait until it is known which node continues their sector:
 *
 *   this node      they are sent, ahead of the agents' next messages
 *   another node   they become the dead letter `overtaken`, except stored ones and an agent's tells to itself
 */
import { DeadLetterCode } from "../../../../actors/sending/dead-letter-code.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { fixedSectorOf } from "../../../../base/coordination/topology/topology.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { type Held, isResent } from "./held-message.ts";
import type { HeldMessages } from "./held-messages.ts";

/** The collaborators of {@link LostSenders}. */
export interface LostSendersParts {
  readonly thread: ThreadContext;
  readonly held: HeldMessages;
  /** Sends a message to its sector's present host, if {@link LostSenders.intercepts} lets it pass. */
  readonly route: (held: Held) => void;
}

/** Keeps the messages of fixed agents whose sector this node has lost from arriving out of order. */
export class LostSenders {
  readonly #parts: LostSendersParts;
  /** By lost sector whose next node is not known yet: the epoch of the lost lease. */
  readonly #lostEpochs = new Map<number, number>();
  /** By sector: the time up to which its agents' messages are overtaken, ms. The sector may have come back since. */
  readonly #overtakenUntilMs = new Map<number, number>();

  constructor(parts: LostSendersParts) {
    this.#parts = parts;
  }

  /** Whether the messages of the sector's agents wait until its next node is known. */
  isUndecided(sector: number): boolean {
    return this.#lostEpochs.has(sector);
  }

  /** This node has lost the sector's lease with this epoch. */
  onLost(sector: number, epoch: number): void {
    if (!this.isUndecided(sector)) this.#lostEpochs.set(sector, epoch);
  }

  /** The sector's agents have stopped here, and its lease, which this node does not hold, has this epoch. */
  onElsewhere(sector: number, epoch: number): void {
    const lostEpoch = this.#lostEpochs.get(sector);
    if (lostEpoch !== undefined && epoch > lostEpoch) this.overtake(sector);
  }

  /** The sector is about to start here. Each claim raises the epoch by one, so a gap shows that another node has had it. */
  onBack(sector: number, epoch: number): void {
    const lostEpoch = this.#lostEpochs.get(sector);
    if (lostEpoch === undefined) return;
    if (epoch > lostEpoch + 1) this.overtake(sector);
    else this.#release(sector);
  }

  /** Call when the sector's agents have stopped here, and another node may start them without waiting for their messages. */
  overtake(sector: number): void {
    this.#overtakenUntilMs.set(sector, this.#parts.thread.refreshClock());
    this.#release(sector);
  }

  /** Whether a message must not be sent now. It then waits, or has become a dead letter. */
  intercepts(held: Held): boolean {
    if (this.#lostEpochs.size + this.#overtakenUntilMs.size === 0) return false;
    if (!this.isUndecided(this.#sendingSectorOf(held))) return this.#endIfOvertaken(held);
    held.node = undefined;
    return true;
  }

  #release(sector: number): void {
    this.#lostEpochs.delete(sector);
    const { held, route } = this.#parts;
    const sent = held.inCustody.filter((each) => this.#sendingSectorOf(each) === sector);
    // What was left in the mailboxes has reached main after the messages that came later.
    sent.sort((a, b) => this.#createdMsOf(a) - this.#createdMsOf(b));
    for (const each of sent)
      if (!this.#endIfOvertaken(each) && each.node === undefined) route(each);
  }

  #endIfOvertaken(held: Held): boolean {
    const untilMs = this.#overtakenUntilMs.get(this.#sendingSectorOf(held));
    if (untilMs === undefined || this.#createdMsOf(held) > untilMs) return false;
    const { view } = this.#parts.thread;
    if (held.name !== null || !isResent(view, held)) return false;
    // An agent's tell to itself may be all that continues its loop.
    if (view.custody.targetOf(held.slot) === view.custody.sourceOf(held.slot)) return false;
    this.#parts.held.deadLetter(held.id, held.slot, DeadLetterCode.OVERTAKEN);
    return true;
  }

  #sendingSectorOf({ slot }: Held): number {
    const { topology, custody } = this.#parts.thread.view;
    return fixedSectorOf(topology, custody.sourceOf(slot));
  }

  #createdMsOf({ slot }: Held): number {
    return Frame.createdMs(this.#parts.thread.view.custody.doubles, slot + SLOT_FRAME);
  }
}
