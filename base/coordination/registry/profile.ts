/**
 * An agent's timing profile, kept in its row in constant memory. A streaming median and spread track the samples, which
 * takes 8 bytes and no sorting. A window of 100 samples would take 800 bytes.
 *
 * - Centre: moves toward each sample by at most an eighth of the spread. Distant samples therefore count only by their
 *   side, as in a median, and close ones settle it without jitter.
 * - Spread: the mean absolute deviation over about 16 samples, each clipped. A one-hour outlier cannot spoil it.
 * - Shift: after five consecutive samples far to one side, both start again from those (`shift-detector.ts`).
 *
 * Call these functions only on the thread that owns the row.
 */

import { IMPEDANCE_CLASSES } from "../topology/impedance-class.ts";
import {
  FLAG_ACTS,
  FLAG_LATENCY_MEASURED,
  FLAG_LATENCY_REPORTED,
  FLAG_PROCESSING_MEASURED,
  type Registry,
} from "./registry.ts";
import type { ShiftDetector } from "./shift-detector.ts";
import { timingClass } from "./timing-class.ts";

/** Largest step of the centre, as a share of the spread. */
const CENTRE_STEP = 1 / 8;
/** Weight of one sample in the spread. */
const SPREAD_SHARE = 1 / 16;
/** A deviation counts up to this many spreads, plus a millisecond so that a spread of 0 can grow. */
const CLIP_SPREADS = 4;
/** Initial spread, as a share of the first sample. */
const FIRST_SPREAD = 0.15;
/** Cap on a sample: eleven days. No wait in a mesh is longer, and it fits a 32-bit float. */
const LONGEST_MS = 1e9;
/** Weight, in outcomes, of the prior that a new agent is reliable. */
const RELIABILITY_PRIOR = 8;
/** Outcomes that reliability averages over: about an hour at two requests a minute. */
const RELIABILITY_MEMORY = 128;

/** A hop between threads takes less than this, ms. A message that took longer waited for a busy thread. */
const LONGEST_HOP_MS = 1;

/**
 * Resets a row to the priors of class `classIndex` (0–5), for a new agent or to discard an agent's measurements. Queued
 * work, counters and state are unchanged.
 */
export function seedProfile(registry: Registry, row: number, classIndex: number): void {
  if (!IMPEDANCE_CLASSES[classIndex])
    throw new RangeError(`classIndex: expected 0 to 5, got ${classIndex}`);
  registry.class[row] = classIndex;
  // That is no measurement. Without it, an agent that missed its act would count as READY.
  registry.flags[row] &= FLAG_ACTS;
  applyPriors(registry, row);
  registry.reliability[row] = 1;
  registry.baselineScore[row] = 0;
  registry.drift[row] = 0;
}

/** Sets the latency and the processing time of a row to its class's priors, where they have not been measured. */
export function applyPriors(registry: Registry, row: number): void {
  const { priorLatencyMs, priorProcessingMs } = IMPEDANCE_CLASSES[timingClass(registry, row)];
  if ((registry.flags[row] & FLAG_LATENCY_MEASURED) === 0) {
    registry.latencyMs[row] = priorLatencyMs;
    registry.latencySpreadMs[row] = priorLatencyMs * FIRST_SPREAD;
  }
  if ((registry.flags[row] & FLAG_PROCESSING_MEASURED) === 0) {
    registry.processingMs[row] = priorProcessingMs;
    registry.processingSpreadMs[row] = priorProcessingMs * FIRST_SPREAD;
  }
}

/**
 * Records the one-way latency of one in-process message, ms. The first sample replaces the prior. A negative time or
 * NaN is a clock error and is ignored.
 */
export function observeLatency(registry: Registry, row: number, ms: number): void {
  if (!(ms >= 0)) return;
  const flags = registry.flags[row];
  if ((flags & FLAG_LATENCY_REPORTED) !== 0) return;
  registry.flags[row] = flags | FLAG_LATENCY_MEASURED;
  const first = (flags & FLAG_LATENCY_MEASURED) === 0;
  observe(registry.latencyMs, registry.latencySpreadMs, registry.shifts.latency, row, ms, first);
}

/**
 * Records the one-way latency, in ms, that an agent measured to the remote system it represents. The first report
 * replaces the in-process measurements, which are ignored from then on.
 */
export function reportLatency(registry: Registry, row: number, ms: number): void {
  if (!(ms >= 0)) return;
  const flags = registry.flags[row];
  const first = (flags & FLAG_LATENCY_REPORTED) === 0;
  registry.flags[row] = flags | FLAG_LATENCY_REPORTED | FLAG_LATENCY_MEASURED;
  observe(registry.latencyMs, registry.latencySpreadMs, registry.shifts.latency, row, ms, first);
}

/** Records the time taken to handle one message, ms; otherwise like {@link observeLatency}. */
export function observeProcessing(registry: Registry, row: number, ms: number): void {
  if (!(ms >= 0)) return;
  const flags = registry.flags[row];
  registry.flags[row] = flags | FLAG_PROCESSING_MEASURED;
  const first = (flags & FLAG_PROCESSING_MEASURED) === 0;
  observe(
    registry.processingMs,
    registry.processingSpreadMs,
    registry.shifts.processing,
    row,
    ms,
    first,
  );
}

/** Records a message's time from its sender to the agent's thread, ms, excluding any wait for a busy thread. */
export function observeHop(registry: Registry, row: number, ms: number): void {
  observeLatency(registry, row, Math.min(Math.max(0, ms), LONGEST_HOP_MS));
}

/**
 * Records a turn that took the agent between `leastMs` and `mostMs`. The estimate moves only if it is outside those
 * bounds. Without an estimate, wide bounds give a provisional one that the first precise measurement replaces.
 */
export function observeProcessingWithin(
  registry: Registry,
  row: number,
  leastMs: number,
  mostMs: number,
): void {
  if (leastMs === mostMs) observeProcessing(registry, row, mostMs);
  else if ((registry.flags[row] & FLAG_PROCESSING_MEASURED) !== 0)
    observeProcessing(
      registry,
      row,
      Math.max(leastMs, Math.min(mostMs, registry.processingMs[row])),
    );
  else if (2 * leastMs >= mostMs) observeProcessing(registry, row, leastMs);
  else {
    registry.processingMs[row] = leastMs;
    registry.processingSpreadMs[row] = leastMs * FIRST_SPREAD;
  }
}

/**
 * Records a turn's success (`ok`) or failure in `handled`, `failed` and the success rate of about the last 128 turns.
 * The rate does not decay with time, so an idle agent does not become reliable.
 */
export function observeOutcome(registry: Registry, row: number, ok: boolean): void {
  registry.handled[row]++;
  if (!ok || registry.reliability[row] !== 1) learnOutcome(registry, row, ok);
}

function learnOutcome(registry: Registry, row: number, ok: boolean): void {
  if (!ok) registry.failed[row]++;
  const weight = Math.min(RELIABILITY_PRIOR + registry.handled[row], RELIABILITY_MEMORY);
  const before = registry.reliability[row];
  registry.reliability[row] = before + ((ok ? 1 : 0) - before) / weight;
}

function observe(
  centres: Float32Array,
  spreads: Float32Array,
  shifts: ShiftDetector,
  row: number,
  ms: number,
  first: boolean,
): void {
  const sample = Math.min(ms, LONGEST_MS);
  const spread = spreads[row];
  if (first) shifts.reset(row);
  const level = first ? sample : shifts.levelAfter(row, sample, centres[row], spread);
  if (level >= 0) {
    centres[row] = level;
    spreads[row] = centres[row] * FIRST_SPREAD;
    return;
  }
  const deviation = sample - centres[row];
  const distance = Math.abs(deviation);
  const step = spread * CENTRE_STEP;
  const clip = CLIP_SPREADS * spread + 1;
  // Clamp deviation to ± step, and distance to clip, with absolute values instead of Math.min. Samples fall on either
  // side at random, so half of the branches would be mispredicted.
  const move = (Math.abs(deviation + step) - Math.abs(deviation - step)) / 2;
  const clipped = (distance + clip - Math.abs(distance - clip)) / 2;
  // Rounding can overshoot a sample of 0 slightly, and a time must not be negative.
  centres[row] = Math.abs(centres[row] + move);
  spreads[row] = spread + (clipped - spread) * SPREAD_SHARE;
}
