import type { Probes } from "../actors/hooks.ts";
import type { TimerTarget } from "../actors/thread/timer-wheel.ts";
import { MODES } from "../base/coordination/safeguards/operating-mode.ts";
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

/** See {@link initialProbes}. */
export type StartProbes = (from: number, to: number) => void;

/**
 * Probes new remote agents more often than heartbeats do, as NTP's `iburst` does for a new server. At one sample per
 * heartbeat, lead times would be guesses for more than a minute after a start.
 */
export function initialProbes(
  parts: HeartbeatsParts,
  unanswered: ProbeRetries,
  probes: Probes,
): StartProbes {
  const { thread, arrivalPlanner } = parts;
  const roundMs = thread.plan.heartbeatMs / ROUNDS_PER_HEARTBEAT;
  const timer: TimerTarget = { onTimer };
  let first = 0;
  let last = 0;
  let next = 0;
  let roundsLeft = 0;
  let dueMs = 0;
  let isScheduled = false;

  function schedule(): void {
    const { wheel, nowMs } = thread;
    const steps = Math.ceil((last - first) / AGENTS_PER_STEP);
    isScheduled = true;
    // Keep the pace when a step is late, but make up for one round at most.
    dueMs = Math.max(dueMs, nowMs - roundMs) + roundMs / steps;
    wheel.schedule(dueMs, timer, 0);
  }

  function onTimer(): void {
    const { view, releases } = thread;
    const { registry, routes } = view;
    const end = Math.min(last, next + AGENTS_PER_STEP);
    // An operation that is being sent needs the thread, and measures its agents anyway.
    const isAllowed =
      MODES[routes.mode].limits.background && !routes.areWeightsLocked && releases.size === 0;
    for (let agent = next; isAllowed && agent < end; agent++) {
      // Without a first sample, its probes measure nothing.
      const samples = arrivalPlanner.samples(agent);
      if (samples === 0 || samples >= WANTED_SAMPLES) continue;
      // A probe that answers from a record of its own has nothing new to say sooner than a real exchange takes.
      const exchangeMs = 2 * registry.latencyMs[agent] + registry.processingMs[agent];
      if ((ROUNDS + 1 - roundsLeft) % Math.max(1, Math.round(exchangeMs / roundMs)) !== 0) continue;
      if (unanswered.size < MAX_UNANSWERED) probes.probe(agent);
    }
    next = end < last ? end : first;
    if (end === last) roundsLeft--;
    isScheduled = false;
    if (roundsLeft > 0) schedule();
  }

  /** Begins, or begins again, for those of the agents [from, to) that have few samples. */
  return function begin(from: number, to: number): void {
    first = from;
    last = to;
    next = from;
    roundsLeft = ROUNDS;
    if (isScheduled) return;
    dueMs = thread.nowMs;
    schedule();
  };
}
