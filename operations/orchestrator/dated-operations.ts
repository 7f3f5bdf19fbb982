import type { ThreadContext } from "../../actors/thread/context.ts";
import { WallStepDetector, wallOffsetMs } from "../../base/platform/clock.ts";
import type { Gather } from "./gather.ts";
import { timesAt } from "./operation-times.ts";
import type { ScatterGather } from "./scatter-gather.ts";

/** The wall clock is checked this often, ms, and less often for a far T: after this share of the time until then. */
const POLL_MS = 50;
const POLL_SHARE = 1 / 1000;

/**
 * Keeps operations whose T is a date on the wall clock, until T, when that clock is set or the machine has slept. Call
 * the returned function about once a second.
 */
export function followWallClock(thread: ThreadContext, gathers: ScatterGather): () => void {
  const { wheel, ports } = thread;
  const steps = new WallStepDetector(ports.clock);
  const pending = new Set<Gather>();
  let timer = 0;
  let checkMs = Number.POSITIVE_INFINITY;

  function check(): void {
    wheel.cancel(timer);
    checkMs = Number.POSITIVE_INFINITY;
    const offsetMs = wallOffsetMs(ports.clock);
    const nowMs = thread.refreshClock();
    for (const gather of pending) {
      const { dated, arrivalMs } = gather.plan;
      if (dated !== undefined && dated.wallOffsetMs !== offsetMs) {
        const times = timesAt(Math.max(1, arrivalMs + dated.wallOffsetMs - offsetMs), dated);
        gather.plan = { ...gather.plan, dated: { ...dated, wallOffsetMs: offsetMs } };
        gathers.move(gather, times);
      }
      if (gather.plan.arrivalMs <= nowMs) pending.delete(gather);
      else checkBy(gather.plan.arrivalMs);
    }
  }

  /** The last check of an operation is at its T. */
  function checkBy(arrivalMs: number): void {
    const { nowMs } = thread;
    const dueMs = Math.min(arrivalMs, nowMs + Math.max(POLL_MS, (arrivalMs - nowMs) * POLL_SHARE));
    if (dueMs >= checkMs) return;
    wheel.cancel(timer);
    checkMs = dueMs;
    timer = wheel.schedule(dueMs, { onTimer: check }, 0);
  }

  gathers.watch({
    began(gather: Gather): void {
      const { plan, gate } = gather;
      if (plan.dated === undefined || plan.arrivalMs === 0) return;
      pending.add(gather);
      thread.view.gates.setTimes(gate, plan);
      checkBy(plan.arrivalMs);
    },

    ended: (gather) => pending.delete(gather),
  });

  return function tick(): void {
    const stepMs = Math.round(steps.takeStepMs());
    if (stepMs === 0) return;
    // Where time is adjusted in small steps, this happens every few minutes.
    if (Math.abs(stepMs) >= POLL_MS)
      ports.log.warn({ stepMs }, "the wall clock was set, or the machine has slept");
    check();
    thread.nudge();
  };
}
