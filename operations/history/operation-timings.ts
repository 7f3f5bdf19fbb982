import type { OperationMoments } from "../../base/api/services/live-api.ts";
import {
  ROW_ACT_ERROR,
  ROW_FLOATS,
  ROW_LEAD,
  ROW_READY_ERROR,
  ROW_RELEASE_ERROR,
} from "../../mailbox/operation-frame.ts";
import { errorQuantiles } from "../orchestrator/error-summary.ts";
import type { Gather } from "../orchestrator/gather.ts";
import { errorsOf } from "../orchestrator/gather-outcome.ts";

/** The histograms span from two seconds before T to one second after it. */
const FROM_MS = -2000;
const BIN_MS = 20;
const BINS = 150;
const NO_ROWS = new Float32Array(0);

/** Histograms of when the agents of an operation's attempts were sent to, were READY and acted; undefined without a T. */
export function momentsOf(gathers: readonly Gather[]): OperationMoments | undefined {
  if (gathers[0].plan.arrivalMs === 0) return undefined;
  const released = emptyBins();
  for (const { shares } of gathers)
    for (const { rows = NO_ROWS } of shares.values())
      for (let at = 0; at < rows.length; at += ROW_FLOATS) {
        const releaseError = rows[at + ROW_RELEASE_ERROR];
        if (!Number.isNaN(releaseError)) released[binOf(releaseError - rows[at + ROW_LEAD])]++;
      }
  const readyErrors = errorsOf(gathers, ROW_READY_ERROR);
  const actErrors = errorsOf(gathers, ROW_ACT_ERROR);
  return {
    fromMs: FROM_MS,
    binMs: BIN_MS,
    released,
    ready: binsOf(readyErrors),
    acted: binsOf(actErrors),
    readyError: errorQuantiles(readyErrors),
    actError: errorQuantiles(actErrors),
  };
}

function binsOf(errors: Float64Array): number[] {
  const bins = emptyBins();
  for (let at = 0; at < errors.length; at++) bins[binOf(errors[at])]++;
  return bins;
}

function emptyBins(): number[] {
  return new Array<number>(BINS).fill(0);
}

function binOf(ms: number): number {
  const bin = Math.floor((ms - FROM_MS) / BIN_MS);
  return bin < 0 ? 0 : bin < BINS ? bin : BINS - 1;
}
