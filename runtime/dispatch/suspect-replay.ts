import type { AgentCell } from "../../actors/cell/cell.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import type { Dispatcher } from "./dispatcher.ts";

/** Other agents have the worker to themselves for this long, and up to the longer time while they have work, ms. */
const OTHERS_MS = 100;
const OTHERS_AT_MOST_MS = 1_000;
/** A suspect runs alone for this long at most, ms. */
const ALONE_MS = 1_000;
/** All suspects together are held back for about this long at most, ms. */
const HELD_MS = 10_000;
/** Between two checks whether the running suspect has finished, ms. */
const CHECK_MS = 2;

/**
 * Holds back agents whose turns may kill their worker again. The calls that have waited for other agents meanwhile are
 * answered first. The suspects then take their turns one after another: if the worker dies again, the turn that began
 * last caused it, and the others need not become dead letters with it.
 */
export function replaySuspects(dispatcher: Dispatcher, agents: readonly number[]): void {
  const { wheel, mailboxes, runQueue } = dispatcher.thread;
  const cells = agents.flatMap((agent) => dispatcher.cells.cellOf(agent) ?? []);
  const held = cells.filter(({ alive, busy }) => alive && !busy).reverse();
  const aloneMs = Math.min(ALONE_MS, HELD_MS / agents.length);
  const startMs = dispatcher.ports.clock.nowMs();
  let running: AgentCell | undefined;
  let untilMs = startMs + OTHERS_AT_MOST_MS;
  const isAtWork = (): boolean =>
    running === undefined
      ? runQueue.length > 0 || !dispatcher.view.lanes.empty
      : running.alive && (running.busy || mailboxes.depth[running.self] > 0);
  const timer: TimerTarget = {
    onTimer(_data, nowMs) {
      if (!isAtWork() || nowMs >= untilMs) {
        running = held.pop();
        dispatcher.thread.heldSuspects = held.length;
        if (running === undefined) return;
        untilMs = nowMs + aloneMs;
        running.busy = false;
        dispatcher.turnRunner.wake(running.self);
      }
      wheel.schedule(nowMs + CHECK_MS, timer, 0);
    },
  };
  for (const cell of held) cell.busy = true;
  dispatcher.thread.heldSuspects = held.length;
  wheel.schedule(startMs + OTHERS_MS, timer, 0);
}
