import { randomBytes } from "node:crypto";
import { performance } from "node:perf_hooks";
import type { Clock, Random } from "../api/actor/ports.ts";

// Taken at import: a test may install fake timers later.
const { hrtime } = process;
const { now: wallNow } = Date;
const MS_PER_S = 1e3;
const MS_PER_NS = 1e-6;
/** The number of paired readings of both clocks; the closest pair is used. */
const PAIRS = 16;

/** The offset from `hrtime` to ms since the epoch. The two clocks tick at the same rate but have different origins. */
const originMs = findOrigin();

/**
 * The process clock: fractional ms since the epoch, monotonic, and equal on all threads to within about 1 µs, like
 * `performance.timeOrigin + performance.now()`. It is read once per turn, so it uses `hrtime`, which takes half the
 * time.
 */
export const systemClock: Clock = {
  nowMs() {
    const time = hrtime();
    return originMs + time[0] * MS_PER_S + time[1] * MS_PER_NS;
  },
};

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
