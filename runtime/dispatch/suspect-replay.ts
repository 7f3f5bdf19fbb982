import type { AgentCell } from "../../actors/cell.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import type { Dispatcher } from "./dispatcher.ts";

/** A suspect runs alone for this long at most, ms. */
const ALONE_MS = 1_000;
/** All suspects together are held back for about this long at most, ms. */
const HELD_MS = 10_000;
/** Between two checks whether the running suspect has finished, ms. */
const CHECK_MS = 2;

/**
 * Lets the agents whose turns were all open at several deaths of their worker take those turns one after another. If
 * the worker dies again, the turn that began last caused it, and the others need not become dead letters with it.
 */
export class SuspectReplay implements TimerTarget {
  readonly #dispatcher: Dispatcher;
  readonly #held: AgentCell[];
  readonly #aloneMs: number;
  #running: AgentCell | undefined;
  #untilMs = 0;

  /** Holds the agents back. Call {@link start} once their messages are in the mailboxes. */
  constructor(dispatcher: Dispatcher, agents: readonly number[]) {
    this.#dispatcher = dispatcher;
    const cells = agents.flatMap((agent) => dispatcher.cells.cellOf(agent) ?? []);
    this.#held = cells.filter(({ alive, busy }) => alive && !busy).reverse();
    this.#aloneMs = Math.min(ALONE_MS, HELD_MS / agents.length);
    for (const cell of this.#held) cell.busy = true;
  }

  start(): void {
    this.#dispatcher.thread.wheel.schedule(this.#dispatcher.ports.clock.nowMs(), this, 0);
  }

  onTimer(_data: number, nowMs: number): void {
    const { turnRunner } = this.#dispatcher;
    const { wheel, mailboxes } = this.#dispatcher.thread;
    const running = this.#running;
    const isAtWork = running?.alive === true && (running.busy || mailboxes.depth[running.self] > 0);
    if (!isAtWork || nowMs >= this.#untilMs) {
      const next = this.#held.pop();
      if (next === undefined) return;
      this.#running = next;
      this.#untilMs = nowMs + this.#aloneMs;
      next.busy = false;
      turnRunner.wake(next.self);
    }
    wheel.schedule(nowMs + CHECK_MS, this, 0);
  }
}
