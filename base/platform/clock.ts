import { randomBytes } from "node:crypto";
import { performance } from "node:perf_hooks";
import type { AgentClock, Clock, Random } from "../api/actor/ports.ts";

// Taken at import: a test may install fake timers later.
const { hrtime } = process;
const { now: wallNow } = Date;
const MS_PER_S = 1e3;
const MS_PER_NS = 1e-6;
/** The number of paired readings of both clocks; the closest pair is used. */
const PAIRS = 16;
/** The wall clock may differ by this much from its expected reading before that counts as a step, ms. */
const WALL_TOLERANCE_MS = 1;
/** Ends the measurement of a step if the wall clock does not tick, as under fake timers. */
const MAX_WALL_READINGS = 50_000;

/** A smaller change of the wall clock is not remembered as a step, ms. */
const MIN_STEP_MS = 1_000;
/** Steps remembered of one clock. Beyond this, the oldest are merged. */
const MAX_STEPS = 64;
const NO_STEPS: readonly WallStep[] = [];

const stepsByClock = new WeakMap<Clock, readonly WallStep[]>();
/** Spares most processes the look-up at each reading of the date. */
let hasStepped = false;

/** The offset from `hrtime` to ms since the epoch. The two clocks tick at the same rate but have different origins. */
const originMs = findOrigin();

/**
 * The process clock: fractional ms since the epoch, monotonic, and equal on all threads to within about 1 µs, like
 * `performance.timeOrigin + performance.now()`. It is read once per turn, so it uses `hrtime`, which takes half the
 * time. Its `wallOffsetMs` is equal on all threads to within 3 ms.
 */
export const systemClock: Required<AgentClock> = {
  nowMs: monotonicMs,
  dateMs: () => wallNowMs(systemClock),
  wallOffsetMs: trackWallOffset(monotonicMs, wallNow),
};

function monotonicMs(): number {
  const time = hrtime();
  return originMs + time[0] * MS_PER_S + time[1] * MS_PER_NS;
}

/**
 * Makes a `wallOffsetMs` from a monotonic clock and a wall clock that counts whole ms. The offset starts at 0, and is
 * measured again only when a reading contradicts it, so that it can be compared for equality.
 */
export function trackWallOffset(steadyMs: () => number, shownMs: () => number): () => number {
  let offsetMs = 0;
  return () => {
    // The thread may be preempted at any point, so the wall clock is read between two monotonic readings.
    const earliestMs = steadyMs() + offsetMs - 1 - WALL_TOLERANCE_MS;
    const wallMs = shownMs();
    if (wallMs >= earliestMs && wallMs <= steadyMs() + offsetMs + WALL_TOLERANCE_MS)
      return offsetMs;
    // Rounding and preemption can only lower a reading, so the highest over one tick of the wall clock is exact.
    offsetMs = Number.NEGATIVE_INFINITY;
    for (let i = 0, ticks = 0, lastMs = wallMs; i < MAX_WALL_READINGS && ticks < 2; i++) {
      const nextMs = shownMs();
      offsetMs = Math.max(offsetMs, nextMs - steadyMs());
      if (nextMs !== lastMs) ticks++;
      lastMs = nextMs;
    }
    return offsetMs;
  };
}

/** The wall clock minus the monotonic clock, ms. Add it to get a date, and subtract it from a date to set a timer. */
export function wallOffsetMs(clock: Clock): number {
  const offsetMs = clock.wallOffsetMs?.() ?? 0;
  if (offsetMs !== 0 || hasStepped) noteStep(clock, offsetMs);
  return offsetMs;
}

/** A step of the wall clock: its offsets before and after, and when this thread noticed, ms of the mesh clock. */
export interface WallStep {
  readonly fromMs: number;
  readonly toMs: number;
  readonly noticedMs: number;
}

/** The steps of a clock's wall clock that this thread has seen, oldest first. Changes below a second add up. */
export function wallSteps(clock: Clock): readonly WallStep[] {
  wallOffsetMs(clock);
  return stepsByClock.get(clock) ?? NO_STEPS;
}

function noteStep(clock: Clock, toMs: number): void {
  const known = stepsByClock.get(clock) ?? NO_STEPS;
  const fromMs = known.at(-1)?.toMs ?? 0;
  if (Math.abs(toMs - fromMs) < MIN_STEP_MS) return;
  const steps = [...known, { fromMs, toMs, noticedMs: clock.nowMs() }];
  if (steps.length > MAX_STEPS) {
    const [first, second] = steps;
    steps.splice(0, 2, { ...second, fromMs: Math.min(first.fromMs, second.fromMs) });
  }
  stepsByClock.set(clock, steps);
  hasStepped = true;
}

/** The wall-clock time, ms since the epoch. It can jump in both directions. */
export function wallNowMs(clock: Clock): number {
  return wallOffsetMs(clock) + clock.nowMs();
}

/**
 * Detects steps of the wall clock. A sleep of the machine is a step forward, because the monotonic clock pauses
 * during it. The system announces neither, so poll this from a periodic task.
 */
export class WallStepDetector {
  readonly #clock: Clock;
  #offsetMs: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#offsetMs = wallOffsetMs(clock);
  }

  /** How far the wall clock has jumped since the last call, ms: positive forward, and 0 if it has not. */
  takeStepMs(): number {
    const lastMs = this.#offsetMs;
    this.#offsetMs = wallOffsetMs(this.#clock);
    return this.#offsetMs - lastMs;
  }
}

function findOrigin(): number {
  let origin = Number.POSITIVE_INFINITY;
  for (let i = 0; i < PAIRS; i++) {
    const time = hrtime();
    const nowMs = performance.timeOrigin + performance.now();
    // A delay between the two readings can only increase the value, so take the minimum.
    origin = Math.min(origin, nowMs - time[0] * MS_PER_S - time[1] * MS_PER_NS);
  }
  return origin;
}

/** Wall-clock time. It can be set, can go backwards, and keeps running while the machine sleeps. */
export const wallClock: Clock = { nowMs: () => wallNow() };

/**
 * A monotonic clock, in ms since 1970, that advances by whichever of two clocks moved further since the last reading.
 * It is for expiry times that must not be postponed by setting the clock back or suspending the machine.
 */
export function onwardClock(steady: Clock = systemClock, shown: Clock = wallClock): Clock {
  let [steadyMs, shownMs] = [steady.nowMs(), shown.nowMs()];
  let nowMs = shownMs;
  return {
    nowMs() {
      const [wasSteadyMs, wasShownMs] = [steadyMs, shownMs];
      steadyMs = steady.nowMs();
      shownMs = shown.nowMs();
      nowMs += Math.max(0, steadyMs - wasSteadyMs, shownMs - wasShownMs);
      return nowMs;
    },
  };
}

/** A seeded generator (mulberry32): small, fast, good enough for jitter and sampling; never for secrets. */
export function seededRandom(seed: number): Random {
  let state = seed >>> 0;
  return {
    next() {
      state = (state + 0x6d2b79f5) >>> 0;
      let word = state;
      word = Math.imul(word ^ (word >>> 15), word | 1);
      word ^= word + Math.imul(word ^ (word >>> 7), word | 61);
      return ((word ^ (word >>> 14)) >>> 0) / 4294967296;
    },
  };
}

/** A seed from the system's entropy. */
export function systemSeed(): number {
  return randomBytes(4).readUInt32LE();
}
