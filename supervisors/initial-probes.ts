import type { Probes } from "../actors/hooks.ts";
import type { TimerTarget } from "../actors/thread/timer-wheel.ts";
import { MODES } from "../coordination/safeguards/operating-mode.ts";
import type { HeartbeatsParts } from "./heartbeats.ts";
import type { ProbeRetries } from "./probe-retries.ts";

/** Samples after which an agent's lead time is about as good as it gets. */
const WANTED_SAMPLES = 16;
/** Rounds per heartbeat period, and in all: by default one every 250 ms, for 15 s at most. */
const ROUNDS_PER_HEARTBEAT = 20;
const ROUNDS = 3 * ROUNDS_PER_HEARTBEAT;
/** No extra probe is sent while this many of the thread's probes are unanswered, so a slow fleet is not flooded. */
const MAX_UNANSWERED = 256;
/** Agents per timer callback, so that a round does not hold up the thread's turns. */
const AGENTS_PER_STEP = 1_000;

/**
 * Probes new remote agents more often than heartbeats do, as NTP's `iburst` does for a new server. At one sample per
 * heartbeat, lead times would be guesses for more than a minute after a start.
 */
export class InitialProbes implements TimerTarget {
  readonly #parts: HeartbeatsParts;
  readonly #unanswered: ProbeRetries;
  readonly #probes: Probes;
  #from = 0;
  #to = 0;
  #next = 0;
  #roundsLeft = 0;
  #dueMs = 0;
  #isScheduled = false;

  constructor(parts: HeartbeatsParts, unanswered: ProbeRetries, probes: Probes) {
    this.#parts = parts;
    this.#unanswered = unanswered;
    this.#probes = probes;
  }

  /** Begins, or begins again, for those of the agents [from, to) that have few samples. */
  begin(from: number, to: number): void {
    this.#from = from;
    this.#to = to;
    this.#next = from;
    this.#roundsLeft = ROUNDS;
    if (this.#isScheduled) return;
    this.#dueMs = this.#parts.thread.nowMs;
    this.#schedule();
  }

  onTimer(): void {
    const { view, releases } = this.#parts.thread;
    const { registry, routes } = view;
    const roundMs = this.#roundMs;
    const end = Math.min(this.#to, this.#next + AGENTS_PER_STEP);
    // An operation that is being sent needs the thread, and measures its agents anyway.
    const isAllowed =
      MODES[routes.mode].limits.background && !routes.areWeightsLocked && releases.size === 0;
    for (let agent = this.#next; isAllowed && agent < end; agent++) {
      // Without a first sample, its probes measure nothing.
      const samples = this.#parts.arrivalPlanner.samples(agent);
      if (samples === 0 || samples >= WANTED_SAMPLES) continue;
      // A probe that answers from a record of its own has nothing new to say sooner than a real exchange takes.
      const exchangeMs = 2 * registry.latencyMs[agent] + registry.processingMs[agent];
      if ((ROUNDS + 1 - this.#roundsLeft) % Math.max(1, Math.round(exchangeMs / roundMs)) !== 0)
        continue;
      if (this.#unanswered.size < MAX_UNANSWERED) this.#probes.probe(agent);
    }
    this.#next = end < this.#to ? end : this.#from;
    if (end === this.#to) this.#roundsLeft--;
    this.#isScheduled = false;
    if (this.#roundsLeft > 0) this.#schedule();
  }

  get #roundMs(): number {
    return this.#parts.thread.plan.heartbeatMs / ROUNDS_PER_HEARTBEAT;
  }

  #schedule(): void {
    const { wheel, nowMs } = this.#parts.thread;
    const steps = Math.ceil((this.#to - this.#from) / AGENTS_PER_STEP);
    this.#isScheduled = true;
    // Keep the pace when a step is late, but make up for one round at most.
    this.#dueMs = Math.max(this.#dueMs, nowMs - this.#roundMs) + this.#roundMs / steps;
    wheel.schedule(this.#dueMs, this, 0);
  }
}
