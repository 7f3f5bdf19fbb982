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
export function replaySuspects(dispatcher: Dispatcher, agents: readonly number[]): void {
  const { wheel, mailboxes } = dispatcher.thread;
  const cells = agents.flatMap((agent) => dispatcher.cells.cellOf(agent) ?? []);
  const held = cells.filter(({ alive, busy }) => alive && !busy).reverse();
  const aloneMs = Math.min(ALONE_MS, HELD_MS / agents.length);
  let running: AgentCell | undefined;
  let untilMs = 0;
  const timer: TimerTarget = {
    onTimer(_data, nowMs) {
      const isAtWork =
        running?.alive === true && (running.busy || mailboxes.depth[running.self] > 0);
      if (!isAtWork || nowMs >= untilMs) {
        running = held.pop();
        if (running === undefined) return;
        untilMs = nowMs + aloneMs;
        running.busy = false;
        dispatcher.turnRunner.wake(running.self);
      }
      wheel.schedule(nowMs + CHECK_MS, timer, 0);
    },
  };
  for (const cell of held) cell.busy = true;
  wheel.schedule(dispatcher.ports.clock.nowMs(), timer, 0);
}
