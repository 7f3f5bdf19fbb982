import { type TimerId, TimerWheel } from "../../actors/thread/timer-wheel.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";

/** The cost of reading the clock, ms. Nothing else advances virtual time while a thread works. */
const READING_MS = 0.001;
/** The start of virtual time, ms since the epoch. It is as large as real time, so that rounding is realistic. */
const BEGIN_MS = 1_700_000_000_000;

/** Ticks of the event queue per millisecond. */
const TICKS_PER_MS = 16;

/**
 * The time of a simulated mesh: one clock for all threads, and a queue of outside events (networks, faults, main's
 * timers). The clock advances only when it is read or when the simulation jumps to the next event. Events that are due
 * at the same moment run in the order in which they were scheduled.
 */
export class VirtualTime implements Clock {
  #nowMs: number;
  #wallOffsetMs = 0;
  readonly #beginMs: number;
  readonly #readingMs: number;
  readonly #agenda: TimerWheel;

  /** `beginMs` is in ms since the epoch. With a `readingMs` of 0, work takes no time. */
  constructor(beginMs: number = BEGIN_MS, readingMs: number = READING_MS) {
    this.#nowMs = beginMs;
    this.#beginMs = beginMs;
    this.#readingMs = readingMs;
    this.#agenda = new TimerWheel(beginMs, TICKS_PER_MS);
  }

  /** Reads the clock, which advances it slightly. */
  nowMs(): number {
    this.#nowMs += this.#readingMs;
    return this.#nowMs;
  }

  /** The wall clock minus this clock, ms: the sum of all steps. */
  wallOffsetMs(): number {
    return this.#wallOffsetMs;
  }

  /** Reads the wall clock, ms since the epoch. */
  dateMs(): number {
    return wallNowMs(this);
  }

  /** Sets the wall clock forward, or back if `ms` is negative. To a process, a sleep of `ms` looks the same. */
  stepWallClock(ms: number): void {
    this.#wallOffsetMs += ms;
  }

  /** The time, without advancing the clock; for observers outside the mesh. */
  get currentMs(): number {
    return this.#nowMs;
  }

  /** Since the beginning, ms. */
  get elapsedMs(): number {
    return this.#nowMs - this.#beginMs;
  }

  /** Advances time to `atMs`; does nothing if that is in the past. */
  jumpTo(atMs: number): void {
    if (atMs > this.#nowMs) this.#nowMs = atMs;
  }

  /** When to check the event queue again; Infinity when it is empty. */
  get nextMs(): number {
    return this.#nowMs + this.#agenda.nextDueMs(this.#nowMs);
  }

  /** When the next event is due; Infinity if there is none. Exact, and slower than {@link nextMs}. */
  get earliestMs(): number {
    return this.#agenda.earliestMs();
  }

  /** Schedules `act` for `atMs`, or as soon as possible if that is in the past. */
  at(atMs: number, act: () => void): TimerId {
    return this.#agenda.schedule(Math.max(atMs, this.#nowMs), { onTimer: act }, 0);
  }

  unschedule(id: TimerId): void {
    this.#agenda.cancel(id);
  }

  /** Main's timers: schedules `act` after a delay and returns a function that cancels it. */
  readonly later: Scheduler = (delayMs, act) => {
    const id = this.at(this.#nowMs + delayMs, act);
    return () => this.unschedule(id);
  };

  /** Runs all events that are due, and returns their number. */
  runDueEvents(): number {
    return this.#agenda.advance(this.#nowMs);
  }
}
