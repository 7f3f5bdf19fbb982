import { STARTING } from "../../coordination/registry/agent-state.ts";
import type { ThreadContext } from "../thread/context.ts";

/** Time that the turn of an ask gets to end without awaiting it, ms. */
const CONFIRM_MS = 1;

/** An ask in the wait graph. */
export interface Wait {
  readonly asker: number;
  readonly target: number;
  readonly edge: number;
}

/**
 * For an ask that has closed a cycle of waits: calls `onCycle` if its turn goes on to wait and the cycle still exists.
 * A turn that returns without awaiting the ask is no deadlock, which is not known when the ask is made.
 */
export function confirmCycle(
  thread: ThreadContext,
  wait: Wait,
  onCycle: (path: readonly number[]) => void,
): void {
  const { waits, registry } = thread.view;
  const { asker, target, edge } = wait;
  const version = waits.versionOf(edge);
  const onTimer = (_: number, nowMs: number): void => {
    if (version % 2 === 0 || waits.versionOf(edge) !== version) return;
    if (waits.findCycle(asker, target) === undefined) return;
    // The asker's code may still be running on its own thread.
    const isRunning = registry.currentSinceMs[asker] === 0 && registry.state[asker] !== STARTING;
    const path = isRunning ? undefined : waits.breakCycle(asker, target, edge);
    if (path === undefined) thread.wheel.schedule(nowMs + CONFIRM_MS, { onTimer }, 0);
    else onCycle([...path, asker]);
  };
  thread.wheel.schedule(thread.nowMs + CONFIRM_MS, { onTimer }, 0);
  thread.nudge();
}
