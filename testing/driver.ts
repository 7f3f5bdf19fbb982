import { systemClock } from "../platform/clock.ts";
import { microtasksDone, turnOfEventLoop } from "../platform/scheduler.ts";
import type { OpenCalls } from "./open-calls.ts";
import type { VirtualTime } from "./simulator/virtual-time.ts";
import type { VirtualProcess } from "./virtual-process.ts";

/** Interval of main's housekeeping, ms. */
const TICK_MS = 1000;
/**
 * After this much of one wait, heartbeats and housekeeping no longer stop the clock, and run only when something else
 * does. So a year passes as fast as a minute.
 */
const DETAILED_MS = 60_000;
/** Work takes no time, except that this many steps in a row take 1 ms: agents may keep each other busy for ever. */
const STEPS_PER_MS = 1000;
/** The longest that the driver keeps the event loop from running, in real ms. */
const LOOP_SHARE_MS = 10;
/** How often a handler that awaits the outside is checked, in real ms. */
const POLL_MS = 1;

/** The dependencies of {@link Driver}. */
export interface DriverPorts {
  readonly time: VirtualTime;
  readonly calls: OpenCalls;
  readonly realWaitMs: number;
  process(): VirtualProcess;
  /** A key for each wait that virtual time cannot end. */
  outsideWaits(): readonly string[];
  /** Called after each step. What it throws ends the run. */
  onStep(): void;
}

/** A wait for a time, or for a condition before that time. */
interface Wait {
  readonly untilMs: number;
  readonly isDone: () => boolean;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Runs a virtual process. It does all work that needs no time, then hands results to the test, and only then moves the
 * clock: if the test waits for something, and no handler awaits the outside. With nothing to do it holds no timer.
 */
export class Driver {
  readonly #ports: DriverPorts;
  readonly #waits = new Set<Wait>();
  /** By key: when the driver first saw a handler await the outside, in real ms. */
  #outsideSinceMs = new Map<string, number>();
  #isRunning = false;
  #poll: NodeJS.Timeout | undefined;
  /** When the last poll began, in real ms; undefined unless the clock follows real time. */
  #followedMs: number | undefined;
  /** The last round of steps did not come to an end. */
  #isEndless = false;
  #yieldedMs = 0;
  #tickMs: number;
  #detailedUntilMs = 0;
  #failure: { readonly error: unknown } | undefined;

  constructor(ports: DriverPorts) {
    this.#ports = ports;
    this.#tickMs = ports.time.currentMs + TICK_MS;
  }

  /** Lets up to `ms` pass, and less once `isDone`. */
  pass(ms: number, isDone: () => boolean = () => false): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waits.add({ untilMs: this.#ports.time.currentMs + ms, isDone, resolve, reject });
      this.wake();
    });
  }

  /** Call it whenever the test has given the mesh work, or begins to wait. */
  wake(): void {
    this.#detailedUntilMs = this.#ports.time.currentMs + DETAILED_MS;
    this.#resume();
  }

  #resume(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    clearTimeout(this.#poll);
    this.#run().catch((error) => {
      this.#isRunning = false;
      this.#failure = { error };
      for (const wait of this.#waits) wait.reject(error);
      this.#waits.clear();
      this.#ports.calls.abandon(error, true);
      this.#ports.calls.deliver();
    });
  }

  async #run(): Promise<void> {
    const { calls, process } = this.#ports;
    do {
      // The test's own continuations come first: they may make further calls at this time.
      await microtasksDone();
      if (this.#failure !== undefined) throw this.#failure.error;
      await this.#work();
    } while (this.#tick() || (!process().isStarting && calls.deliver()) || this.#tryAdvance());
    this.#isRunning = false;
  }

  /** Steps until nothing more can happen at this time. */
  async #work(): Promise<void> {
    const { time, process, onStep } = this.#ports;
    this.#isEndless = false;
    for (let steps = 0; steps < STEPS_PER_MS; steps++) {
      if (systemClock.nowMs() - this.#yieldedMs > LOOP_SHARE_MS) {
        await turnOfEventLoop();
        this.#yieldedMs = systemClock.nowMs();
      }
      const hasHappened = time.runDueEvents() > 0;
      if (!process().step() && !hasHappened) return;
      await microtasksDone();
      onStep();
    }
    this.#isEndless = true;
  }

  #tick(): boolean {
    const { time, process } = this.#ports;
    if (time.currentMs < this.#tickMs) return false;
    this.#tickMs = time.currentMs + TICK_MS;
    process().tick();
    return true;
  }

  /** Ends a wait or moves the clock. False if the driver has to wait itself: for the test, or for the outside. */
  #tryAdvance(): boolean {
    const { time, calls, process } = this.#ports;
    const isWanted = this.#waits.size > 0 || calls.isAwaited;
    const followedMs = this.#followedMs;
    this.#followedMs = undefined;
    const outside = this.#externalWaits();
    if (outside === "recent" || !isWanted) {
      if (outside !== "none") this.#pollSoon(isWanted);
      return false;
    }
    let limitMs = this.#isEndless ? time.currentMs + 1 : Number.POSITIVE_INFINITY;
    for (const wait of this.#waits) {
      if (wait.untilMs <= time.currentMs || wait.isDone()) {
        this.#waits.delete(wait);
        wait.resolve();
        return true;
      }
      limitMs = Math.min(limitMs, wait.untilMs);
    }
    // An awaited call must not time out only because its handler needs real time.
    if (outside === "old" && this.#waits.size === 0) {
      if (followedMs === undefined) {
        this.#followedMs = systemClock.nowMs();
        this.#pollSoon(true);
        return false;
      }
      limitMs = time.currentMs + Math.round(systemClock.nowMs() - followedMs);
    }
    const nextMs = Math.min(limitMs, this.#nextMs(process()));
    if (nextMs === Number.POSITIVE_INFINITY) return false;
    time.jumpTo(nextMs);
    return true;
  }

  #nextMs({ threads, isAlive }: VirtualProcess): number {
    const { time } = this.#ports;
    if (!isAlive) return time.earliestMs;
    if (time.currentMs < this.#detailedUntilMs)
      return Math.min(time.earliestMs, threads.nextMs, this.#tickMs);
    return Math.min(time.earliestMs, threads.nextWorkMs);
  }

  /** Whether handlers await the outside, and whether one of them has done so for less than `realWaitMs`. */
  #externalWaits(): "none" | "recent" | "old" {
    const keys = this.#ports.outsideWaits();
    if (keys.length + this.#outsideSinceMs.size === 0) return "none";
    const nowMs = systemClock.nowMs();
    const known = this.#outsideSinceMs;
    this.#outsideSinceMs = new Map(keys.map((key) => [key, known.get(key) ?? nowMs]));
    for (const sinceMs of this.#outsideSinceMs.values())
      if (nowMs - sinceMs < this.#ports.realWaitMs) return "recent";
    return keys.length === 0 ? "none" : "old";
  }

  /** The timer keeps the process alive only while the test waits. */
  #pollSoon(isWanted: boolean): void {
    this.#poll = setTimeout(() => this.#resume(), POLL_MS);
    if (!isWanted) this.#poll.unref();
  }
}
