import type { PendingSend } from "../../actors/commit.ts";
import type { AnswerHold, AnswerHolds } from "../../actors/sending/posts.ts";
import { getOrCreate } from "../../coordination/primitives/bounded-map.ts";
import { coordinatorOf } from "../../coordination/topology/topology.ts";
import type { NamedThread } from "../thread.ts";

/** Asks main to answer when the nodes of these coordinators have this node's one-way calls so far. */
export interface DeliveryRequest {
  readonly type: "await delivery";
  readonly targets: readonly number[];
}

/** An agent with one-way calls that other nodes may not have yet. */
interface Sender {
  /** The coordinators that it has called since its last answer. */
  readonly targets: Set<number>;
  heldAnswers: number;
  /** Resolves when its latest held answer has been sent. */
  sent: Promise<void> | undefined;
}

const newSender = (): Sender => ({ targets: new Set(), heldAnswers: 0, sent: undefined });

/**
 * Holds an agent's answers, in order, until other nodes have its one-way calls. Otherwise a call that the caller makes
 * next, through another node, could arrive before them. A node confirms a call when it has journaled it, without any
 * turn, so these waits cannot form a cycle.
 */
export class DeliveryHolds implements AnswerHolds {
  readonly #thread: NamedThread;
  readonly #callMain: (request: DeliveryRequest) => Promise<unknown>;
  /** By row. */
  readonly #senders = new Map<number, Sender>();

  constructor(thread: NamedThread, callMain: (request: DeliveryRequest) => Promise<unknown>) {
    this.#thread = thread;
    this.#callMain = callMain;
  }

  /** Call when the agent in `row` commits these one-way calls. */
  onSends(row: number, sends: readonly PendingSend[]): void {
    const { placement } = this.#thread.view;
    // The agents of other nodes are placed on main.
    for (const { target } of sends)
      if (placement[target] === 0) getOrCreate(this.#senders, row, newSender).targets.add(target);
  }

  has(row: number): boolean {
    return this.#senders.has(row);
  }

  take(row: number): AnswerHold | undefined {
    const sender = this.#senders.get(row);
    if (sender === undefined) return undefined;
    const targets = [...sender.targets];
    sender.targets.clear();
    sender.heldAnswers++;
    return (send) => {
      sender.sent = Promise.all([sender.sent, this.#whenDelivered(targets)]).then(() => {
        if (--sender.heldAnswers === 0 && sender.targets.size === 0) this.#senders.delete(row);
        this.#thread.freezeBarrier.whenRunning(send);
        this.#thread.context.nudge();
      });
    };
  }

  takeInherited(row: number): AnswerHold | undefined {
    const { topology } = this.#thread.view;
    const { targets } = getOrCreate(this.#senders, row, newSender);
    for (let sector = 0; sector < topology.sectors; sector++)
      targets.add(coordinatorOf(topology, sector));
    return this.take(row);
  }

  async #whenDelivered(targets: readonly number[]): Promise<void> {
    if (targets.length === 0) return;
    // Main rejects only while it stops. The action has committed, so its answer is sent in any case.
    await this.#callMain({ type: "await delivery", targets }).catch(() => {});
  }
}
