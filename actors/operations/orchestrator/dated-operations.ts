import { WallStepDetector, wallOffsetMs } from "../../../platform/clock.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { TimerTarget } from "../../thread/timer-wheel.ts";
import type { Gather } from "./gather.ts";
import { timesAt } from "./operation-times.ts";
import type { GatherWatcher, ScatterGather } from "./scatter-gather.ts";

/** The wall clock is checked this often, ms, and less often for a far T: after this share of the time until then. */
const POLL_MS = 50;
const POLL_SHARE = 1 / 1000;

/** Keeps operations whose T is a date on the wall clock, until T, when that clock is set or the machine has slept. */
export class DatedOperations implements GatherWatcher, TimerTarget {
  readonly #thread: ThreadContext;
  readonly #gathers: Pick<ScatterGather, "move">;
  readonly #steps: WallStepDetector;
  readonly #pending = new Set<Gather>();
  #timer = 0;
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(thread: ThreadContext, gathers: Pick<ScatterGather, "move">) {
    this.#thread = thread;
    this.#gathers = gathers;
    this.#steps = new WallStepDetector(thread.ports.clock);
  }

  began(gather: Gather): void {
    const { plan, gate } = gather;
    if (plan.dated === undefined || plan.arrivalMs === 0) return;
    this.#pending.add(gather);
    this.#thread.view.gates.setTimes(gate, plan);
    this.#checkBy(plan.arrivalMs);
  }

  ended(gather: Gather): void {
    this.#pending.delete(gather);
  }

  /** Call it about once a second. */
  tick(): void {
    const stepMs = Math.round(this.#steps.takeStepMs());
    if (stepMs === 0) return;
    // Where time is adjusted in small steps, this happens every few minutes.
    if (Math.abs(stepMs) >= POLL_MS)
      this.#thread.ports.log.info({ stepMs }, "the wall clock was set, or the machine has slept");
    this.onTimer();
    this.#thread.nudge();
  }

  onTimer(): void {
    this.#thread.wheel.cancel(this.#timer);
    this.#dueMs = Number.POSITIVE_INFINITY;
    const offsetMs = wallOffsetMs(this.#thread.ports.clock);
    const nowMs = this.#thread.refreshClock();
    for (const gather of this.#pending) {
      const { dated, arrivalMs } = gather.plan;
      if (dated !== undefined && dated.wallOffsetMs !== offsetMs) {
        const times = timesAt(Math.max(1, arrivalMs + dated.wallOffsetMs - offsetMs), dated);
        gather.plan = { ...gather.plan, dated: { ...dated, wallOffsetMs: offsetMs } };
        this.#gathers.move(gather, times);
      }
      if (gather.plan.arrivalMs <= nowMs) this.#pending.delete(gather);
      else this.#checkBy(gather.plan.arrivalMs);
    }
  }

  /** The last check of an operation is at its T. */
  #checkBy(arrivalMs: number): void {
    const { wheel, nowMs } = this.#thread;
    const dueMs = Math.min(arrivalMs, nowMs + Math.max(POLL_MS, (arrivalMs - nowMs) * POLL_SHARE));
    if (dueMs >= this.#dueMs) return;
    wheel.cancel(this.#timer);
    this.#dueMs = dueMs;
    this.#timer = wheel.schedule(dueMs, this, 0);
  }
}
