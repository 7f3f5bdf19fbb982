import type { FrameMemory } from "../../mailbox/ring.ts";

/**
 * Main's route to agents on other nodes. To this node's threads they are placed on main, which hands their messages to
 * the gateway. Messages from other nodes enter here too, as if main had sent them.
 */
export interface Gateway {
  readonly departures: DepartureQueue;
  /** Takes charge of a message in main's custody; false when its target is no agent, lead or coordinator. */
  take(slot: number): boolean;
  /** Handles an ANSWER frame; false if it is for main itself. */
  answered(ring: FrameMemory, word: number): boolean;
  /** A message that came from another node with this receipt is finished. */
  finished(receipt: number): void;
}

/** Outbound messages that do not fit in main's custody yet, and those behind them; one queue per urgency. */
export interface DepartureQueue {
  /** Whether messages are waiting, which later ones must not overtake. */
  holdsBack(urgent: boolean): boolean;
  /** Copies the message at `word`, and offers it to `take` until that accepts it. False if the queue is full. */
  keep(
    memory: FrameMemory,
    word: number,
    urgent: boolean,
    take: (frame: FrameMemory) => boolean,
  ): boolean;
}

/** The gateway's receipts and asks are numbered from here, so that they never collide with a thread's ask ids. */
export const GATEWAY_IDS: number = 2 ** 52;
