import { arrivalBytes, arrivalColumns, FLOATS, SAMPLE, SHORTS } from "./arrival-columns.ts";

/** An arrival predictor's state for the agents `from` to `to` (exclusive). */
export interface ArrivalShare {
  readonly from: number;
  readonly to: number;
  readonly bytes: Uint8Array;
}

/**
 * Fills a fresh predictor for the agents `from` to `to` from saved states that partitioned the agents differently.
 * Class state is copied from the share that contains the first agent. Cluster state, which matters only for unmeasured
 * agents, is relearned. A share of unexpected length comes from a version with another layout, and is skipped.
 */
export function moveArrivals(
  shares: readonly ArrivalShare[],
  target: SharedArrayBuffer,
  from: number,
  to: number,
): void {
  const same = shares.find((share) => share.from === from && share.to === to);
  if (same !== undefined && same.bytes.length === target.byteLength) {
    new Uint8Array(target).set(same.bytes);
    return;
  }
  const into = arrivalColumns(target, to - from);
  for (const share of shares) {
    const first = Math.max(from, share.from);
    const last = Math.min(to, share.to);
    if (first >= last || share.bytes.length !== arrivalBytes(share.to - share.from)) continue;
    const columns = arrivalColumns(share.bytes.slice().buffer, share.to - share.from);
    const move = <T extends Float32Array | Int16Array>(source: T, goal: T, width: number): void => {
      const rows = source.subarray((first - share.from) * width, (last - share.from) * width);
      goal.set(rows, (first - from) * width);
    };
    move(columns.floats, into.floats, FLOATS);
    move(columns.shorts, into.shorts, SHORTS);
    move(columns.sample, into.sample, SAMPLE);
    if (first === from) into.classes.set(columns.classes);
  }
}
