import { arrivalBytes, arrivalColumns, BINS, FLOATS } from "./arrival-columns.ts";
import { upgradeArrivals } from "./arrival-upgrade.ts";

/** An arrival predictor's state for the agents `from` to `to` (exclusive). */
export interface ArrivalShare {
  readonly from: number;
  readonly to: number;
  readonly bytes: Uint8Array;
}

/**
 * Fills a fresh predictor for the agents `from` to `to` from saved states that partitioned the agents differently.
 * Class state is copied from the share that contains the first agent. Cluster state, which matters only for unmeasured
 * agents, is relearned. A share in the first format is upgraded, and one of any other length is skipped.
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
    if (first >= last) continue;
    const agents = share.to - share.from;
    const { buffer } = new Uint8Array(share.bytes);
    if (!upgradeArrivals(buffer, agents) && buffer.byteLength !== arrivalBytes(agents)) continue;
    const columns = arrivalColumns(buffer, agents);
    const move = <T extends Float32Array | Uint8Array>(source: T, goal: T, width: number): void => {
      const rows = source.subarray((first - share.from) * width, (last - share.from) * width);
      goal.set(rows, (first - from) * width);
    };
    move(columns.floats, into.floats, FLOATS);
    move(columns.votes, into.votes, BINS);
    if (first === from) into.classes.set(columns.classes);
  }
}
