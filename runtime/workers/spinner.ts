import type { Dispatcher } from "../dispatch/dispatcher.ts";

/** The shortest and the longest spin, ms. */
const MIN_SPIN_MS = 0.06;
const MAX_SPIN_MS = 0.3;
/** Between those, a spin may take this many times as long as the work before it. */
const SPIN_PER_WORK = 2;
/** What a sleep adds to a wait: its two system calls, and the scheduler's delay, ms. */
const WAKING_MS = 0.09;
/** Polls of the lanes between two readings of the clock. */
const POLLS = 64;

/**
 * Polls the lanes briefly before a sleep. That pays while threads exchange messages, but not while they wait for timers or
 * I/O. It learns from recent waits, so an idle thread never spins, and a thread that shares its core soon stops.
 */
export class Spinner {
  readonly #dispatcher: Dispatcher;
  #credit = 0;
  /** Nothing has happened since a spin that found nothing. */
  #isSpent = false;
  /** When the last wait ended, ms. */
  #wokeMs = 0.5;

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
  }

  /** Whether a spin is likely to find work. */
  get pays(): boolean {
    return this.#credit > 0 && !this.#isSpent;
  }

  /** Call after a cycle that has found work. */
  onWork(): void {
    this.#isSpent = false;
  }

  /** True if work has arrived. */
  spin(): boolean {
    const { thread, ports, view } = this.#dispatcher;
    let { nowMs } = thread;
    const untilMs = nowMs + this.#limitMs(nowMs);
    let isFound = false;
    while (!isFound && nowMs < untilMs) {
      for (let i = 0; i < POLLS && !isFound; i++) isFound = view.lanes.mayHaveFrames();
      if (!isFound) nowMs = ports.clock.nowMs();
    }
    thread.clockStale = true;
    this.#isSpent = !isFound;
    this.#learn(isFound, nowMs);
    return isFound;
  }

  /** Learns from a sleep between two readings of the clock, ms. */
  onSlept(fromMs: number, toMs: number): void {
    const isShort = toMs - fromMs < this.#limitMs(fromMs) + WAKING_MS;
    this.#learn(isShort && !this.#dispatcher.view.lanes.empty, toMs);
  }

  /** A thread that has little to do must not spend most of its time spinning, and releases must be punctual. */
  #limitMs(nowMs: number): number {
    const workMs = this.#dispatcher.thread.releases.size > 0 ? 0 : nowMs - this.#wokeMs;
    return Math.max(MIN_SPIN_MS, Math.min(MAX_SPIN_MS, SPIN_PER_WORK * workMs));
  }

  #learn(wasSoon: boolean, nowMs: number): void {
    this.#credit = wasSoon ? Math.min(8, this.#credit + 1) : Math.max(-4, this.#credit - 3);
    this.#wokeMs = nowMs;
  }
}
