import type { PendingSend } from "../../../actors/cell/commit.ts";
import type { AnswerHold, AnswerHolds } from "../../../actors/sending/posts.ts";
import { getOrCreate } from "../../../base/coordination/primitives/bounded-map.ts";
import { coordinatorOf } from "../../../base/coordination/topology/topology.ts";
import type { NamedThread } from "../thread.ts";

/** Asks main to wait until the nodes of these coordinators have this node's one-way calls so far. It answers whether they do. */
export interface DeliveryRequest {
  readonly type: "await delivery";
  readonly targets: readonly number[];
  /** When the caller of the held answer gives up, ms; 0 for never. */
  readonly deadlineMs: number;
}

/** An agent with one-way calls that other nodes may not have yet. */
interface Sender {
  /** By coordinator that it has called: the number of the answer that follows its latest call. */
  readonly targets: Map<number, number>;
  /** How many answers have got a hold, and how many of those have been sent. */
  held: number;
  sent: number;
  /** By number: the held answers that are on disk, oldest first. */
  readonly waiting: Map<number, () => void>;
}

const newSender = (): Sender => ({ targets: new Map(), held: 0, sent: 0, waiting: new Map() });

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
    for (const { target } of sends) if (placement[target] === 0) this.#addTarget(row, target);
  }

  #addTarget(row: number, target: number): void {
    const sender = getOrCreate(this.#senders, row, newSender);
    sender.targets.set(target, sender.held + 1);
  }

  has(row: number): boolean {
    return this.#senders.has(row);
  }

  take(row: number, deadlineMs: number): AnswerHold | undefined {
    const sender = this.#senders.get(row);
    if (sender === undefined) return undefined;
    const number = ++sender.held;
    // Includes the targets of earlier answers that are still held, or whose callers have given up.
    const targets = [...sender.targets.keys()];
    return (send) => {
      sender.waiting.set(number, send);
      void this.#callMain({ type: "await delivery", targets, deadlineMs })
        // Main rejects only while it stops. The action has committed, so its answer is sent in any case.
        .catch(() => true)
        .then((isDelivered) => {
          if (isDelivered) this.#sendUpTo(number, row, sender);
          // Nobody awaits this answer any more. Sending it frees its memory.
          else this.#send(number, sender);
        });
    };
  }

  takeInherited(row: number): AnswerHold | undefined {
    const { topology } = this.#thread.view;
    for (let sector = 0; sector < topology.sectors; sector++)
      this.#addTarget(row, coordinatorOf(topology, sector));
    return this.take(row, 0);
  }

  #sendUpTo(number: number, row: number, sender: Sender): void {
    if (!sender.waiting.has(number)) return;
    for (const [target, before] of sender.targets)
      if (before <= number) sender.targets.delete(target);
    for (const each of sender.waiting.keys()) {
      if (each > number) break;
      this.#send(each, sender);
    }
    if (sender.held === sender.sent && sender.targets.size === 0) this.#senders.delete(row);
  }

  #send(number: number, sender: Sender): void {
    const send = sender.waiting.get(number);
    if (send === undefined) return;
    sender.waiting.delete(number);
    sender.sent++;
    this.#thread.freezeBarrier.whenRunning(send);
    this.#thread.context.nudge();
  }
}
