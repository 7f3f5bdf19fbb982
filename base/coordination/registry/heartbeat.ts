/**
 * A heartbeat recomputes a row's derived values from its measurements: score, drift and flags. It runs for every agent
 * every few seconds, so it is plain arithmetic on the columns.
 */

import { IMPEDANCE_CLASSES } from "../topology/impedance-class.ts";
import { ACTIVE, DEGRADED } from "./agent-state.ts";
import { FLAG_DEGRADED, FLAG_SPIKING, FLAG_UNSTABLE, type Registry } from "./registry.ts";
import { timingClass } from "./timing-class.ts";

/** The highest impedance score. */
const MAX_SCORE = 1_000;
/** Above this score an agent is flagged slow. */
const DEGRADED_SCORE = 800;
/** Above this drift an agent is flagged unstable. */
const UNSTABLE_DRIFT = 0.5;
/** A score above this multiple of its baseline is a spike. */
const SPIKE_FACTOR = 2;
/** Smallest rise, in points, that is a spike. A rise from 2 to 5 ms is not worth routing around. */
const SPIKE_POINTS = 50;
/** Messages that an agent must handle before it has a baseline. */
const KNOWN_AFTER = 32;

/** Weight of one heartbeat in the baseline: an hour of heartbeats 5 s apart. */
const BASELINE_SHARE = 1 / 720;
/** Floor of the latency that drift is divided by, ms. Variation below one score point is not instability. */
const DRIFT_FLOOR_MS = 1;
// Local aliases of imported constants. V8 inlines a module's own constants but loads imported ones from memory each
// time, which took a fifth of the heartbeat.
const MIN_UP = ACTIVE;
const MAX_UP = DEGRADED;
const SLOW = FLAG_DEGRADED;
const UNSTABLE = FLAG_UNSTABLE;
const SPIKING = FLAG_SPIKING;
const KEPT_FLAGS = ~(SLOW | UNSTABLE | SPIKING);
const POINTS_PER_MS: Float64Array = Float64Array.from(
  IMPEDANCE_CLASSES,
  (entry) => 1 / entry.msPerPoint,
);

/**
 * Computes a row's current impedance score, 0–1000, without storing it. The score is the time until a message sent now
 * would be ready (one-way latency, queued work and processing), in points of the agent's class. The share of messages
 * that fail counts as 1000, so failures always raise the score. Otherwise an agent that fails instantly would look
 * best. A row that was never seeded scores 1000.
 */
export function computeScore(registry: Registry, row: number): number {
  return scoreOf(registry, row, pointsOf(registry, row, queuedAt(registry, row)));
}

/** Messages that wait for an agent, in its mailbox and at its remote system. */
export function queuedAt(registry: Registry, row: number): number {
  return registry.queueDepth[row] + registry.remoteQueueDepth[row];
}

/** The time until a message is ready, with `queued` messages before it, in points of the agent's class. */
function pointsOf(registry: Registry, row: number, queued: number): number {
  const processingMs = registry.processingMs[row];
  const queuedMs = registry.queuedWorkMs[row];
  const waitingMs = queuedMs > 0 ? queuedMs : queued * processingMs;
  const readyMs = registry.latencyMs[row] + waitingMs + processingMs;
  return Math.min(MAX_SCORE, readyMs * POINTS_PER_MS[timingClass(registry, row)]);
}

function scoreOf(registry: Registry, row: number, points: number): number {
  return MAX_SCORE - registry.reliability[row] * (MAX_SCORE - points);
}

/**
 * A row's normal score with an empty mailbox: its average over about an hour or, until it has one, the score from its
 * current latency and processing time.
 */
export function usualScore(registry: Registry, row: number): number {
  const baseline = registry.baselineScore[row];
  return baseline !== 0 && registry.handled[row] >= KNOWN_AFTER
    ? baseline
    : pointsOf(registry, row, 0);
}

/** Whether a row in this state sends heartbeats, that is, takes messages. */
export function isBeating(state: number): boolean {
  return state >= MIN_UP && state <= MAX_UP;
}

/**
 * Refreshes one row at `nowMs` (mesh clock) and returns its score. Call on the row's own thread, and only for running
 * agents ({@link isBeating}), because silence is measured from the last heartbeat.
 *
 * Drift is the latency's spread divided by the latency. As a ratio, its threshold of 0.5 means the same for an edge
 * function and a human. In ms, it would flag every agent more than a millisecond away.
 *
 * The score includes the mailbox, so that delegation prefers idle agents. The flags blame the agent, so they exclude
 * what it does not cause. A mailbox counts as slowness only behind an open turn, since otherwise it is waiting for the
 * worker. A spike is a rise in the agent's own time only.
 */
export function heartbeat(registry: Registry, row: number, nowMs: number): number {
  const queued = queuedAt(registry, row);
  const ownPoints = pointsOf(registry, row, 0);
  const ownScore = scoreOf(registry, row, ownPoints);
  const score = queued === 0 ? ownScore : computeScore(registry, row);
  const isOwnQueue = queued !== 0 && registry.currentSinceMs[row] > 0 && registry.waitsOn[row] < 0;
  const drift = registry.latencySpreadMs[row] / Math.max(registry.latencyMs[row], DRIFT_FLOOR_MS);
  const before = registry.baselineScore[row];
  const isKnown = before !== 0 && registry.handled[row] >= KNOWN_AFTER;
  const baseline = isKnown ? before + (ownScore - before) * BASELINE_SHARE : ownScore;
  const slow = isPositive(((isOwnQueue ? score : ownScore) - DEGRADED_SCORE) / 1_024);
  const unstable = isPositive(Math.min(drift, 1) - UNSTABLE_DRIFT);
  const isSpike = ownPoints > SPIKE_FACTOR * baseline && ownPoints - baseline > SPIKE_POINTS;
  const found = (slow * SLOW) | (unstable * UNSTABLE) | (isSpike ? SPIKING : 0);
  registry.score[row] = score;
  registry.drift[row] = drift;
  registry.baselineScore[row] = baseline;
  registry.flags[row] = (registry.flags[row] & KEPT_FLAGS) | found;
  registry.lastHeartbeatMs[row] = nowMs;
  return score;
}

/** Runs the heartbeat of every running agent in rows [from, to), without updating a summary. */
export function heartbeatRange(registry: Registry, from: number, to: number, nowMs: number): void {
  const { state } = registry;
  for (let row = from; row < to; row++) {
    if (isBeating(state[row])) heartbeat(registry, row, nowMs);
  }
}

/**
 * 1 for a value in (0, 1], 0 for one in (−1, 0]. Rounds up instead of comparing, because the CPU cannot predict which
 * agents are slow or unstable, and each branch miss costs as much as the rest of the heartbeat.
 */
function isPositive(value: number): number {
  return Math.ceil(value) | 0;
}
