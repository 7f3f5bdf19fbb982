import { CONTROL_CURRENT, CONTROL_TRACED, SLOT_DEATHS } from "../../mailbox/layout.ts";
import type { Dispatcher } from "./dispatcher.ts";

/** Between two checks whether a suspect is left, and the longest trace, ms. */
const CHECK_MS = 1000;
const MAX_TRACE_MS = 600_000;

/**
 * After a death between turns, any suspended turn may have been executing. Until the turns in `slots` have ended, and for
 * at least `leastMs`, this notes in shared memory whose continuation runs, so that another death counts only against
 * that turn and its agent.
 */
export function traceSuspects(
  dispatcher: Dispatcher,
  slots: readonly number[],
  leastMs: number,
): void {
  const { view, ports, thread } = dispatcher;
  const { control, custody, registry } = view;
  const stop = ports.traceContinuations?.(
    () => control[CONTROL_CURRENT],
    (owner) => {
      control[CONTROL_TRACED] = owner;
    },
  );
  if (stop === undefined) return;
  const agents = new Set(slots.map((slot) => custody.targetOf(slot)));
  const isSuspect = (agent: number): boolean => {
    const slot = dispatcher.cells.cellOf(agent)?.slot ?? 0;
    return slot === 0 ? registry.queueDepth[agent] > 0 : custody.words[slot + SLOT_DEATHS] > 0;
  };
  const startedMs = ports.clock.nowMs();
  const onTimer = (_: number, nowMs: number): void => {
    for (const agent of agents) if (!isSuspect(agent)) agents.delete(agent);
    const tracedMs = nowMs - startedMs;
    if ((agents.size > 0 || tracedMs < leastMs) && tracedMs < MAX_TRACE_MS) {
      thread.wheel.schedule(nowMs + CHECK_MS, { onTimer }, 0);
      return;
    }
    stop();
    control[CONTROL_TRACED] = 0;
  };
  thread.wheel.schedule(startedMs + CHECK_MS, { onTimer }, 0);
}
