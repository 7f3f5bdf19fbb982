import type { MomentQuantiles, OperationMoments } from "../../api/services/live-api.ts";
import { Histogram } from "../../coordination/primitives/histogram.ts";
import {
  ROW_ACT_ERROR,
  ROW_FLOATS,
  ROW_LEAD,
  ROW_READY_ERROR,
  ROW_RELEASE_ERROR,
} from "../../mailbox/operation-frame.ts";
import type { Gather } from "../orchestrator/gather.ts";

/** The histograms span from two seconds before T to one second after it. */
const FROM_MS = -2000;
const BIN_MS = 20;
const BINS = 150;

const errors = new Histogram();
const acts = new Histogram();

/** Histograms of when an operation's agents were sent to, were READY and acted; undefined without a T. */
export function momentsOf(gather: Gather): OperationMoments | undefined {
  if (gather.plan.arrivalMs === 0) return undefined;
  const released = emptyBins();
  const ready = emptyBins();
  const acted = emptyBins();
  errors.clear();
  acts.clear();
  for (const share of gather.shares.values()) {
    const { rows } = share;
    if (rows === undefined) continue;
    const bits = [...share.bits()];
    for (let at = 0, place = 0; at < rows.length; at += ROW_FLOATS, place++) {
      const readyError = rows[at + ROW_READY_ERROR];
      const actError = rows[at + ROW_ACT_ERROR];
      const releaseError = rows[at + ROW_RELEASE_ERROR];
      if (!Number.isNaN(releaseError)) released[binOf(releaseError - rows[at + ROW_LEAD])]++;
      // Agents in CONFLICT have a time too, so check the state.
      if (!Number.isNaN(readyError) && share.stateOf(bits[place]) === 1) {
        ready[binOf(readyError)]++;
        errors.add(Math.abs(readyError));
      }
      if (!Number.isNaN(actError)) {
        acted[binOf(actError)]++;
        acts.add(Math.abs(actError));
      }
    }
  }
  return {
    fromMs: FROM_MS,
    binMs: BIN_MS,
    released,
    ready,
    acted,
    readyError: quantilesOf(errors),
    actError: quantilesOf(acts),
  };
}

function emptyBins(): number[] {
  return new Array<number>(BINS).fill(0);
}

function binOf(ms: number): number {
  const bin = Math.floor((ms - FROM_MS) / BIN_MS);
  return bin < 0 ? 0 : bin < BINS ? bin : BINS - 1;
}

function quantilesOf(histogram: Histogram): MomentQuantiles {
  return {
    p50: histogram.quantile(0.5),
    p90: histogram.quantile(0.9),
    p99: histogram.quantile(0.99),
  };
}
