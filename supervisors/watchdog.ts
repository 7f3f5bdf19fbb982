import { noteDebuggerPause } from "../actors/thread/debugger-pauses.ts";
import type { MeshPlan } from "../actors/thread/memory.ts";
import { StallLog } from "../actors/thread/stalls.ts";
import type { Clock } from "../base/api/actor/ports.ts";
import { startTicker } from "../base/platform/ticker.ts";
import type { DebuggerPort } from "../base/platform/worker-stack.ts";
import { ringDoorbell } from "../mailbox/doorbell.ts";
import { controlDoublesOf, controlOf } from "../mailbox/lanes.ts";
import {
  CONTROL_BOOTED,
  CONTROL_CURRENT,
  CONTROL_CYCLES,
  CONTROL_EPOCH,
  CONTROL_SINCE_F64,
  CONTROL_STATE,
  CONTROL_SYSTEM_THREAD_ID,
  CONTROL_THREAD_ID,
  CONTROL_TRACED,
  CONTROL_TURNS,
  ThreadState,
} from "../mailbox/layout.ts";

/** A thread that makes no progress. */
export interface Hang {
  readonly thread: number;
  /** Index of the agent whose code hangs; −1 in a continuation or callback that is not traced. */
  readonly agent: number;
  /** True when the thread hangs in the agent's `init`, during startup. */
  readonly starting: boolean;
  readonly sinceMs: number;
  /** The option `watchdogMs`. */
  readonly watchdogMs: number;
}

/** The agent whose turn, `init` or traced continuation runs on a thread; −1 if there is none, or it is uncertain. */
export function runningAgentOf(control: Int32Array): number {
  const traced = Math.max(0, Atomics.load(control, CONTROL_TRACED));
  return (Atomics.load(control, CONTROL_CURRENT) || traced) - 1;
}

/** What the machine can tell about a thread that makes no progress. A simulation has neither. */
export interface WatchdogPorts {
  readonly debug?: DebuggerPort;
  /** The total time for which a thread has waited for a core, ms, by its system id. Undefined if that is unknown. */
  readonly coreWaitMs?: (systemThreadId: number) => number | undefined;
}

interface Seen {
  turns: number;
  cycles: number;
  booted: number;
  epoch: number;
  movedMs: number;
  /** The polling interval that ended at `movedMs`, ms. */
  intervalMs: number;
  /** Time since `movedMs` for which the process was suspended, ms. */
  pausedMs: number;
  /** The thread's `coreWaitMs` at the first poll that saw no progress. */
  firstCoreWaitMs?: number;
  /** Whether a debugger held the thread when the inspector was last asked; undefined before its first answer. */
  isDebugged?: boolean;
  /** When to query the inspector again, ms; Infinity while a query is pending. */
  askAtMs?: number;
}

/** Maximum polling interval, ms. Both the start of a hang and its deadline can be noticed this much late. */
const POLL_MS = 80;
/** The polling interval while no thread runs a turn, ms, and how long that must have lasted. */
const IDLE_POLL_MS = 500;
const IDLE_AFTER_MS = 2_000;
/** An idle thread is woken to prove that it is alive after this share of the limit without progress. */
const RING_SHARE = 0.5;
/** With an open inspector, a thread without progress is checked for a breakpoint this often, ms. */
const DEBUG_EVERY_MS = 250;
/** Multiplier of the limit for one `init` during startup, which runs once and may load a lot. */
const START_LIMIT_FACTOR = 5;

/**
 * Polls each thread's control words. Reports a thread that has started no turn or cycle within the limit, or that hangs
 * in an agent's `init` during startup. The only cost to the threads is an occasional doorbell, which makes a sleeping
 * thread prove that it can wake. Time in which the whole process was suspended, a debugger held the thread, or the
 * thread waited for a core does not count. An idle mesh is polled less often; a turn records its own start, so its limit
 * is as exact as before.
 */
export class Watchdog {
  readonly #plan: MeshPlan;
  readonly #clock: Clock;
  readonly #limitMs: number;
  readonly #everyMs: number;
  readonly #onHang: (hang: Hang) => void;
  readonly #seen: Seen[] = [];
  readonly #pauses: StallLog;
  readonly #main: Float64Array;
  readonly #debugger: DebuggerPort | undefined;
  readonly #coreWaitMs: WatchdogPorts["coreWaitMs"];
  #intervalMs: number;
  /** When a thread was last seen to work, or to need watching, ms. */
  #activeMs: number;
  #stopTicker: (() => void) | undefined;

  constructor(
    plan: MeshPlan,
    clock: Clock,
    limitMs: number,
    onHang: (hang: Hang) => void,
    { debug, coreWaitMs }: WatchdogPorts = {},
  ) {
    this.#plan = plan;
    this.#clock = clock;
    this.#limitMs = limitMs;
    this.#everyMs = Math.max(10, Math.min(POLL_MS, limitMs / 4));
    this.#intervalMs = this.#everyMs;
    this.#activeMs = clock.nowMs();
    this.#onHang = onHang;
    this.#debugger = debug;
    this.#coreWaitMs = coreWaitMs;
    this.#main = controlDoublesOf(plan.memory.control, 0);
    this.#pauses = new StallLog(this.#main);
  }

  start(): void {
    this.#stopTicker = startTicker(
      () => this.nextIntervalMs(),
      () => this.check(),
    );
  }

  stop(): void {
    this.#stopTicker?.();
  }

  /** Chooses the time until the next {@link check}, ms. Call it at most once between two looks. */
  nextIntervalMs(): number {
    const isIdle = this.#clock.nowMs() - this.#activeMs >= IDLE_AFTER_MS;
    const idleMs = Math.max(this.#everyMs, Math.min(IDLE_POLL_MS, this.#limitMs / 4));
    this.#intervalMs = isIdle ? idleMs : this.#everyMs;
    this.#pauses.delayPulse(this.#intervalMs - this.#everyMs);
    return this.#intervalMs;
  }

  /** Checks all threads once. */
  check(): void {
    const nowMs = this.#clock.nowMs();
    // A worker cannot make progress while the process is suspended. One interval still counts, so that a hang is
    // eventually found even if the main thread blocks repeatedly.
    const pausedMs = this.#pauses.pulse(nowMs);
    if (pausedMs > 0)
      for (const seen of this.#seen) if (seen) seen.pausedMs += pausedMs - this.#everyMs;
    const debug = this.#debugger?.isOpen() === true ? this.#debugger : undefined;
    if (debug !== undefined) this.#activeMs = nowMs;
    // The main thread itself may have been at a breakpoint.
    if (debug !== undefined && pausedMs > 0) noteDebuggerPause(this.#main, nowMs - pausedMs, nowMs);
    for (let thread = 1; thread < this.#plan.threads; thread++)
      this.#checkThread(thread, nowMs, debug);
  }

  #checkThread(thread: number, nowMs: number, debug: DebuggerPort | undefined): void {
    const control = controlOf(this.#plan.memory.control, thread);
    const turns = Atomics.load(control, CONTROL_TURNS);
    const cycles = Atomics.load(control, CONTROL_CYCLES);
    const booted = Atomics.load(control, CONTROL_BOOTED);
    const epoch = Atomics.load(control, CONTROL_EPOCH);
    const current = Atomics.load(control, CONTROL_CURRENT);
    const state = Atomics.load(control, CONTROL_STATE);
    const starting = state === ThreadState.STARTING && current !== 0;
    const seen = this.#seen[thread];
    if (current !== 0 || state !== ThreadState.RUNNING || seen?.turns !== turns)
      this.#activeMs = nowMs;
    if (
      seen === undefined ||
      !(starting || state === ThreadState.RUNNING) ||
      seen.turns !== turns ||
      seen.cycles !== cycles ||
      seen.booted !== booted ||
      seen.epoch !== epoch
    ) {
      const moved = { movedMs: nowMs, intervalMs: this.#intervalMs, pausedMs: 0 };
      this.#seen[thread] = { turns, cycles, booted, epoch, ...moved };
      return;
    }
    const sinceMs = controlDoublesOf(this.#plan.memory.control, thread)[CONTROL_SINCE_F64];
    // A turn records its start time, which is after the last poll that did not see it. For anything else, we know only
    // that it had started by the poll that first saw it.
    const earliestMs = current === 0 || starting ? seen.movedMs : seen.movedMs - seen.intervalMs;
    const movedMs = Math.min(seen.movedMs, Math.max(sinceMs, earliestMs));
    if (debug !== undefined && this.#mayBeDebugged(debug, control, seen, movedMs, nowMs)) return;
    // Not their sum: on an overloaded machine, this thread and the worker wait for a core at the same time.
    const excusedMs = Math.max(seen.pausedMs, this.#starvedMs(control, seen));
    const stillMs = nowMs - movedMs - excusedMs;
    const limitMs = this.#limitMs * (starting ? START_LIMIT_FACTOR : 1);
    if (stillMs < limitMs) {
      // An idle thread proves that it is alive by waking.
      const overdueMs = stillMs - limitMs * RING_SHARE;
      if (overdueMs >= -this.#intervalMs / 2) ringDoorbell(control);
      if (overdueMs >= this.#intervalMs / 2) this.#activeMs = nowMs;
      return;
    }
    seen.movedMs = nowMs;
    seen.pausedMs = 0;
    delete seen.firstCoreWaitMs;
    this.#onHang({
      thread,
      agent: runningAgentOf(control),
      starting,
      sinceMs: current === 0 ? nowMs - stillMs : sinceMs,
      watchdogMs: this.#limitMs,
    });
  }

  /** How long a thread has waited for a core since it was first seen without progress, ms. */
  #starvedMs(control: Int32Array, seen: Seen): number {
    const totalMs = this.#coreWaitMs?.(Atomics.load(control, CONTROL_SYSTEM_THREAD_ID));
    if (totalMs === undefined) return 0;
    seen.firstCoreWaitMs ??= totalMs;
    return totalMs - seen.firstCoreWaitMs;
  }

  /** True if a thread without progress since `movedMs` is at a breakpoint, or the inspector has not answered yet. */
  #mayBeDebugged(
    debug: DebuggerPort,
    control: Int32Array,
    seen: Seen,
    movedMs: number,
    nowMs: number,
  ): boolean {
    // An idle thread responds to the doorbell, so the inspector is never queried for it.
    ringDoorbell(control);
    if (nowMs >= (seen.askAtMs ?? movedMs + DEBUG_EVERY_MS)) {
      seen.askAtMs = Number.POSITIVE_INFINITY;
      debug.isPaused(Atomics.load(control, CONTROL_THREAD_ID)).then((isPaused) => {
        seen.isDebugged = isPaused;
        seen.askAtMs = this.#clock.nowMs() + DEBUG_EVERY_MS;
      });
    }
    if (seen.isDebugged === true) {
      seen.pausedMs = nowMs - movedMs;
      noteDebuggerPause(this.#main, movedMs, nowMs);
    }
    return seen.isDebugged !== false;
  }
}
