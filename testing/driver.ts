import { systemClock } from "../base/platform/clock.ts";
import { pendingImports } from "../base/platform/lazy-imports.ts";
import { microtasksDone, turnOfEventLoop } from "../base/platform/scheduler.ts";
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
/** How long the clock waits for the runtime's own flush at a stop, however short `realWaitMs` is, in real ms. */
const FLUSH_WAIT_MS = 5000;

/** The dependencies of {@link startDriver}. */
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

/** What makes a test mesh run. */
export interface Driver {
  /** Lets up to `ms` pass, and less once `isDone`. */
  pass(ms: number, isDone?: () => boolean): Promise<void>;
  /** Call it whenever the test has given the mesh work, or begins to wait. */
  wake(): void;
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
export function startDriver(ports: DriverPorts): Driver {
  const { time, calls, realWaitMs, process, outsideWaits, onStep } = ports;
  const waits = new Set<Wait>();
  /** By key: when the driver first saw a handler await the outside, in real ms. */
  let outsideSinceMs = new Map<string, number>();
  let isRunning = false;
  let poll: NodeJS.Timeout | undefined;
  /** When the last poll began, in real ms; undefined unless the clock follows real time. */
  let followedMs: number | undefined;
  /** The last round of steps did not come to an end. */
  let isEndless = false;
  let yieldedMs = 0;
  let tickMs = time.currentMs + TICK_MS;
  let detailedUntilMs = 0;
  let failure: { readonly error: unknown } | undefined;

  function pass(ms: number, isDone: () => boolean = () => false): Promise<void> {
    return new Promise((resolve, reject) => {
      waits.add({ untilMs: time.currentMs + ms, isDone, resolve, reject });
      wake();
    });
  }

  function wake(): void {
    detailedUntilMs = time.currentMs + DETAILED_MS;
    resume();
  }

  function resume(): void {
    if (isRunning) return;
    isRunning = true;
    clearTimeout(poll);
    run().catch((error) => {
      isRunning = false;
      failure = { error };
      for (const wait of waits) wait.reject(error);
      waits.clear();
      calls.abandon(error, true);
      calls.deliver();
    });
  }

  async function run(): Promise<void> {
    do {
      // The test's own continuations come first: they may make further calls at this time.
      await continuationsDone();
      if (failure !== undefined) throw failure.error;
      await work();
    } while (tick() || (!process().isStarting && calls.deliver()) || tryAdvance());
    isRunning = false;
  }

  /** Steps until nothing more can happen at this time. */
  async function work(): Promise<void> {
    isEndless = false;
    for (let steps = 0; steps < STEPS_PER_MS; steps++) {
      if (systemClock.nowMs() - yieldedMs > LOOP_SHARE_MS) {
        await turnOfEventLoop();
        yieldedMs = systemClock.nowMs();
      }
      const hasHappened = time.runDueEvents() > 0;
      if (!process().step() && !hasHappened) return;
      await continuationsDone();
      onStep();
    }
    isEndless = true;
  }

  function tick(): boolean {
    if (time.currentMs < tickMs) return false;
    tickMs = time.currentMs + TICK_MS;
    process().tick();
    return true;
  }

  /** Ends a wait or moves the clock. False if the driver has to wait itself: for the test, or for the outside. */
  function tryAdvance(): boolean {
    const isWanted = waits.size > 0 || calls.isAwaited;
    const sinceMs = followedMs;
    followedMs = undefined;
    const outside = externalWaits();
    if (outside === "recent" || !isWanted) {
      if (outside !== "none") pollSoon(isWanted);
      return false;
    }
    let limitMs = isEndless ? time.currentMs + 1 : Number.POSITIVE_INFINITY;
    for (const wait of waits) {
      if (wait.untilMs <= time.currentMs || wait.isDone()) {
        waits.delete(wait);
        wait.resolve();
        return true;
      }
      limitMs = Math.min(limitMs, wait.untilMs);
    }
    // An awaited call must not time out only because its handler needs real time.
    if (outside === "old" && waits.size === 0) {
      if (sinceMs === undefined) {
        followedMs = systemClock.nowMs();
        pollSoon(true);
        return false;
      }
      limitMs = time.currentMs + Math.round(systemClock.nowMs() - sinceMs);
    }
    const nextMs = Math.min(limitMs, nextEventMs(process()));
    if (nextMs === Number.POSITIVE_INFINITY) return false;
    time.jumpTo(nextMs);
    return true;
  }

  function nextEventMs({ threads, isAlive }: VirtualProcess): number {
    if (!isAlive) return time.earliestMs;
    if (time.currentMs < detailedUntilMs) return Math.min(time.earliestMs, threads.nextMs, tickMs);
    return Math.min(time.earliestMs, threads.nextWorkMs);
  }

  /** Whether handlers await the outside, and whether one of them has done so for less than `realWaitMs`. */
  function externalWaits(): "none" | "recent" | "old" {
    const keys = outsideWaits();
    if (keys.length + outsideSinceMs.size === 0) return "none";
    const nowMs = systemClock.nowMs();
    const known = outsideSinceMs;
    outsideSinceMs = new Map(keys.map((key) => [key, known.get(key) ?? nowMs]));
    const patienceMs = process().isFlushing ? Math.max(realWaitMs, FLUSH_WAIT_MS) : realWaitMs;
    for (const sinceMs of outsideSinceMs.values())
      if (nowMs - sinceMs < patienceMs) return "recent";
    return keys.length === 0 ? "none" : "old";
  }

  /** The timer keeps the process alive only while the test waits. */
  function pollSoon(isWanted: boolean): void {
    poll = setTimeout(() => resume(), POLL_MS);
    if (!isWanted) poll.unref();
  }

  return { pass, wake };
}

/** Lets promise callbacks run, also those that follow an import of the runtime, so no result depends on how long that takes. */
async function continuationsDone(): Promise<void> {
  await microtasksDone();
  for (let imports = pendingImports(); imports !== undefined; imports = pendingImports()) {
    await imports;
    await microtasksDone();
  }
}
