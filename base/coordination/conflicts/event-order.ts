/**
 * Restores the causal order of events, for the CLOCK_RECONCILIATION strategy. Lamport timestamps give the causal order
 * and clocks give the time. If they disagree, a clock is off by at least the amount by which an effect appears to
 * precede its cause.
 */
import type { ClockReading } from "../clocks/remote-clocks.ts";
import type { StampedEvent } from "./conflict.ts";

/** Two events whose clock times contradict their Lamport timestamps. */
export interface Inversion {
  readonly cause: StampedEvent;
  readonly effect: StampedEvent;
  /** How much earlier than its cause the effect seems to be, ms. */
  readonly byMs: number;
}

/** A clock that is off. */
export interface ClockDrift {
  /** The agent that owns the clock. */
  readonly agent: string;
  /** That clock minus the mesh clock, ms. If inferred, a lower bound on the magnitude. */
  readonly driftMs: number;
  /** Measured by the agent's probes, or inferred from the inversions. */
  readonly known: "measured" | "inferred";
}

/** The result of ordering events. */
export interface EventOrder {
  /** Sorted by Lamport timestamp. Equal timestamps are concurrent, and sorted by corrected time. */
  readonly ordered: readonly (StampedEvent & { readonly correctedMs: number })[];
  readonly inversions: readonly Inversion[];
  /** The inversions that remain after correcting the clocks. */
  readonly remaining: readonly Inversion[];
  /** The clock at fault; undefined if nothing is wrong or the evidence is inconclusive. */
  readonly drift: ClockDrift | undefined;
}

/** Orders events; `offsets` are the clocks' measured offsets by agent, where there are any. */
export function orderEvents(
  events: readonly StampedEvent[],
  offsets: ReadonlyMap<string, ClockReading>,
): EventOrder {
  const inversions = inversionsOf(events);
  const drift = measured(inversions, offsets) ?? inferred(inversions);
  const corrected = events.map((event) => {
    const { agent, atMs } = event;
    const known = offsets.get(agent)?.offsetMs ?? 0;
    const offsetMs = drift?.agent === agent ? drift.driftMs : known;
    return { ...event, correctedMs: atMs - offsetMs };
  });
  const remaining = inversionsOf(corrected.map((event) => ({ ...event, atMs: event.correctedMs })));
  const ordered = corrected.sort((a, b) => a.lamport - b.lamport || a.correctedMs - b.correctedMs);
  return { ordered, inversions, remaining, drift };
}

/** Checking adjacent events is enough: any inverted pair implies an inverted adjacent pair between them. */
function inversionsOf(events: readonly StampedEvent[]): readonly Inversion[] {
  const sorted = [...events].sort((a, b) => a.lamport - b.lamport || a.atMs - b.atMs);
  const inversions: Inversion[] = [];
  for (let i = 1; i < sorted.length; i++) {
    const cause = sorted[i - 1];
    const effect = sorted[i];
    if (effect.lamport > cause.lamport && effect.atMs < cause.atMs)
      inversions.push({ cause, effect, byMs: cause.atMs - effect.atMs });
  }
  return inversions;
}

/** Among the agents involved, the one with the largest measured offset. An offset within its bound is not blamed. */
function measured(
  inversions: readonly Inversion[],
  offsets: ReadonlyMap<string, ClockReading>,
): ClockDrift | undefined {
  let worst: ClockDrift | undefined;
  for (const agent of inversions.flatMap(({ cause, effect }) => [cause.agent, effect.agent])) {
    const known = offsets.get(agent);
    if (known === undefined || Math.abs(known.offsetMs) <= known.boundMs) continue;
    if (worst === undefined || Math.abs(known.offsetMs) > Math.abs(worst.driftMs))
      worst = { agent, driftMs: known.offsetMs, known: "measured" };
  }
  return worst;
}

/** The agent involved in the most inversions. A single inversion cannot show which of its two clocks is off. */
function inferred(inversions: readonly Inversion[]): ClockDrift | undefined {
  const blamed = new Map<string, { count: number; driftMs: number }>();
  const blame = ({ agent }: StampedEvent, offMs: number): void => {
    const { count, driftMs } = blamed.get(agent) ?? { count: 0, driftMs: 0 };
    const largest = Math.abs(driftMs) > Math.abs(offMs) ? driftMs : offMs;
    blamed.set(agent, { count: count + 1, driftMs: largest });
  };
  for (const { cause, effect, byMs } of inversions) {
    if (cause.agent === effect.agent) continue;
    blame(cause, byMs);
    blame(effect, -byMs);
  }
  const ranked = [...blamed].sort(([, a], [, b]) => b.count - a.count);
  if (ranked.length === 0 || ranked[0][1].count === ranked[1]?.[1].count) return undefined;
  const [agent, { driftMs }] = ranked[0];
  return { agent, driftMs, known: "inferred" };
}
