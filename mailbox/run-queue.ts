import type { Mailboxes } from "./mailboxes.ts";

/** Nodes of an {@link AgentQueue}: the one before the first agent and after the last, and that of agent 0. */
const HEAD = 1;
const FIRST_AGENT = 2;
/** From this many runnable agents on, some may be hurried past them. */
const FLOOD = 1024;
/** The most that are hurried at a time, and so the most that a priority-3 message waits for. */
const MAX_HURRIED = 64;

/**
 * The FIFO queue of a thread's runnable agents. Agents with a priority-3 message have a separate queue, so that they do
 * not wait behind a flood; the two queues are served alternately. It is never full.
 */
export class RunQueue {
  readonly #mailboxes: Mailboxes;
  readonly #urgent: AgentQueue;
  readonly #others: AgentQueue;
  #wasUrgent = false;

  constructor(rows: number, mailboxes: Mailboxes) {
    this.#mailboxes = mailboxes;
    this.#urgent = new AgentQueue(rows);
    this.#others = new AgentQueue(rows);
  }

  get length(): number {
    return this.#urgent.length + this.#others.length;
  }

  /** Call after the message is in the mailbox. Harmless if the agent is already queued. */
  push(agent: number): void {
    (this.#mailboxes.isUrgent(agent) ? this.#urgent : this.#others).push(agent);
  }

  /** Whether so many agents are runnable that {@link hurry} is worth its call. */
  get isFlooded(): boolean {
    return this.#others.length >= FLOOD;
  }

  /** Gives a queued agent an early turn, unless many others have one. It also keeps its place. */
  hurry(agent: number): void {
    if (this.#urgent.length < MAX_HURRIED) this.#urgent.push(agent);
  }

  /** The next agent to serve, which may have nothing left to do. The queue must not be empty. */
  shift(): number {
    const { length } = this.#urgent;
    this.#wasUrgent = length > 0 && !(this.#wasUrgent && this.#others.length > 0);
    return (this.#wasUrgent ? this.#urgent : this.#others).shift();
  }
}

/**
 * A FIFO queue in which each agent appears at most once: a circular list, linked through one word per agent. It never
 * grows, and touches only the memory of agents that run.
 */
class AgentQueue {
  length = 0;
  /** By node, the next node; 0 for an agent that is not queued. An agent's node is its index + {@link FIRST_AGENT}. */
  readonly #next: Int32Array;
  #last = HEAD;

  constructor(rows: number) {
    this.#next = new Int32Array(FIRST_AGENT + rows);
  }

  push(agent: number): void {
    const next = this.#next;
    const node = FIRST_AGENT + agent;
    if (next[node] !== 0) return;
    next[node] = HEAD;
    next[this.#last] = node;
    this.#last = node;
    this.length++;
  }

  shift(): number {
    const next = this.#next;
    const node = next[HEAD];
    next[HEAD] = next[node];
    next[node] = 0;
    this.#last = --this.length === 0 ? HEAD : this.#last;
    return node - FIRST_AGENT;
  }
}
