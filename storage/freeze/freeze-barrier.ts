import type { FreezeGate, Hooks } from "../../actors/hooks.ts";
import type { ResourceSnapshots } from "../../actors/lifecycle/resource-snapshots.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { ttlPausesWhenFrozen } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  CONTROL_COMMAND,
  CONTROL_FREEZE,
  CONTROL_FROZEN,
  CONTROL_QUIET,
  CONTROL_STOOD_F64,
  CONTROL_UNKEPT,
  Command,
  SLOT_FRAME,
} from "../../mailbox/layout.ts";

/** Work that is postponed while the thread is frozen, and run in order when it resumes. */
type Continuation = () => void;

/** Whether a thread has taken in all that it can during freeze `number`. If so, the caller sees its latest custody. */
export function isQuiet(control: Int32Array, number: number): boolean {
  return Math.abs(Atomics.load(control, CONTROL_QUIET)) === number;
}

/**
 * The freeze barrier of one thread. The thread reads main's command word at the start of each cycle, a boundary at
 * which no turn is running and everything is committed. While frozen it runs no turns, fires no timers and releases
 * nothing. It still drains its lanes, so that main finds all messages in custody, and answers main's requests. Sends of
 * awaiting handlers wait in the outbox, and the ends of their turns wait here. On resuming, timers and message
 * deadlines are postponed by the length of the freeze.
 */
export class FreezeBarrier implements FreezeGate {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "cycle" | "journal">;
  readonly #outbox: Outbox;
  readonly #resourceSnapshots: ResourceSnapshots;
  /** How often this thread has been frozen. */
  freezes = 0;
  /** Number of the current freeze; 0 while the thread runs. */
  #number = 0;
  /** The agents' timers, children and watches have been saved in custody. */
  #kept = false;
  /** The lanes hold frames that do not fit in custody. */
  #hasUndrainedFrames = false;
  readonly #waiting: Continuation[] = [];

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "cycle" | "journal">,
    outbox: Outbox,
    resourceSnapshots: ResourceSnapshots,
  ) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#outbox = outbox;
    this.#resourceSnapshots = resourceSnapshots;
  }

  get isFrozen(): boolean {
    return this.#number !== 0;
  }

  /** Applies main's command; true if this cycle is a frozen one. */
  applyCommand(): boolean {
    const command = Atomics.load(this.#thread.view.control, CONTROL_COMMAND);
    if (command === Command.FREEZE) {
      if (this.#number === 0) this.#stop();
      return true;
    }
    if (this.#number !== 0) this.#resume();
    return false;
  }

  /** True when {@link applyCommand} would change something, or the lanes have something that can be taken. */
  get busy(): boolean {
    const { control, lanes } = this.#thread.view;
    const command = Atomics.load(control, CONTROL_COMMAND);
    if ((command === Command.FREEZE) !== this.isFrozen) return true;
    return this.isFrozen && !lanes.empty && !this.#hasUndrainedFrames;
  }

  /** One frozen cycle: drains the lanes, and reports to main when they are quiet. */
  cycle(): boolean {
    const { lanes, control } = this.#thread.view;
    let work = this.#outbox.unsent.retry();
    if (!lanes.empty) {
      // Clear the flag first, so that main does not read custody while it changes.
      Atomics.store(control, CONTROL_QUIET, 0);
      const taken = this.#hooks.cycle.drainLanes();
      this.#hasUndrainedFrames = taken === 0;
      work += taken;
    }
    if (!this.#kept) {
      this.#kept = true;
      this.#resourceSnapshots.keep();
      control[CONTROL_UNKEPT] += this.#outbox.posts.stageEvents();
      work++;
    }
    if (work > 0 || this.#thread.dirty) this.#hooks.cycle.commitCycle();
    // An event that moves to main's lane while main reads the cut would be in neither place.
    const { posts } = this.#outbox;
    const isPosting = posts.waitingEventBytes > 0 && posts.waiting > 0;
    if ((lanes.empty || this.#hasUndrainedFrames) && !isPosting)
      Atomics.store(control, CONTROL_QUIET, lanes.empty ? this.#number : -this.#number);
    return work > 0;
  }

  /** Runs `continuation` now, or after the thaw if the thread is frozen. */
  whenRunning(continuation: Continuation): void {
    if (this.#number === 0) continuation();
    else this.#waiting.push(continuation);
  }

  #stop(): void {
    const { view, wheel, releases, nowMs } = this.#thread;
    // The timer of the next checkpoint stops too.
    this.#hooks.journal?.writeNow();
    this.#hooks.cycle.commitCycle();
    this.#outbox.unsent.hold();
    wheel.stop(nowMs);
    releases.stop(nowMs);
    this.#hasUndrainedFrames = false;
    this.#kept = false;
    this.freezes++;
    this.#number = view.control[CONTROL_FREEZE];
    Atomics.store(view.control, CONTROL_FROZEN, this.#number);
  }

  #resume(): void {
    const { view, wheel, releases, nowMs } = this.#thread;
    const pausedMs = view.controlDoubles[CONTROL_STOOD_F64];
    this.#number = 0;
    this.#thread.thawedMs = nowMs;
    this.#resourceSnapshots.onThaw();
    this.#shiftMessages(pausedMs);
    this.#shiftTurns(pausedMs);
    wheel.resume(nowMs, true);
    // T is a wall-clock time, so releases are not postponed.
    releases.resume(nowMs, false);
    this.#outbox.unsent.releaseHeld(pausedMs);
    Atomics.store(view.control, CONTROL_QUIET, 0);
    Atomics.store(view.control, CONTROL_FROZEN, 0);
    for (const continuation of this.#waiting.splice(0)) continuation();
  }

  #shiftMessages(pausedMs: number): void {
    const { view, counters } = this.#thread;
    const { words, doubles } = view.custody;
    view.gauge.addFrozenMs(view.thread, pausedMs);
    for (const slot of view.custody.survey(counters.committed).messages) {
      const at = slot + SLOT_FRAME;
      const deadlineMs = Frame.deadlineMs(doubles, at);
      const kind = Frame.kind(words, at);
      if (deadlineMs === 0) continue;
      if (ttlPausesWhenFrozen(kind, Frame.source(words, at), view.topology.orchestrator))
        Frame.setDeadlineMs(doubles, at, deadlineMs + pausedMs);
    }
  }

  /** Excludes the freeze from the duration of suspended turns. */
  #shiftTurns(pausedMs: number): void {
    const { registry, placement, thread } = this.#thread.view;
    for (let row = 0; row < registry.rows; row++) {
      if (placement[row] === thread && registry.currentSinceMs[row] > 0)
        registry.currentSinceMs[row] += pausedMs;
    }
  }
}
