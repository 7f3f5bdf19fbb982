import type { Mailboxes } from "./mailboxes.ts";

/**
 * The FIFO queue of a thread's runnable agents. Agents with a priority-3 message have a separate queue, so that they do
 * not wait behind a flood; the two queues are served alternately. Its capacity is the number of agents, so it is never
 * full.
 */
export class RunQueue {
  readonly #mailboxes: Mailboxes;
  readonly #urgent: Claims;
  readonly #others: Claims;
  #wasUrgent = false;

  constructor(rows: number, mailboxes: Mailboxes) {
    this.#mailboxes = mailboxes;
    this.#urgent = new Claims(rows);
    this.#others = new Claims(rows);
  }

  get length(): number {
    return this.#urgent.length + this.#others.length;
  }

  /** Call after the message is in the mailbox. Harmless if the agent is already queued. */
  push(agent: number): void {
    if (this.#mailboxes.isUrgent(agent)) this.#urgent.push(agent);
    else this.#others.push(agent);
  }

  /** The next agent to serve, which may have nothing left to do. The queue must not be empty. */
  shift(): number {
    const { length } = this.#urgent;
    this.#wasUrgent = length > 0 && !(this.#wasUrgent && this.#others.length > 0);
    return (this.#wasUrgent ? this.#urgent : this.#others).shift();
  }
}

/** A FIFO queue in which each agent appears at most once. */
class Claims {
  readonly #ring: Int32Array;
  readonly #mask: number;
  readonly #queued: Uint8Array;
  #head = 0;
  #tail = 0;

  constructor(rows: number) {
    const capacity = 1 << (32 - Math.clz32(rows));
    this.#ring = new Int32Array(capacity);
    this.#mask = capacity - 1;
    this.#queued = new Uint8Array(rows);
  }

  get length(): number {
    return (this.#tail - this.#head) | 0;
  }

  push(agent: number): void {
    if (this.#queued[agent] !== 0) return;
    this.#queued[agent] = 1;
    this.#ring[this.#tail & this.#mask] = agent;
    this.#tail = (this.#tail + 1) | 0;
  }

  shift(): number {
    const agent = this.#ring[this.#head & this.#mask];
    this.#head = (this.#head + 1) | 0;
    this.#queued[agent] = 0;
    return agent;
  }
}
