/** When a service is restarted or given up, and when its alert stays firing. All of it follows from the stored outages. */
import { backOffMs } from "../../../base/platform/back-off.ts";
import type { StoredOutage } from "./outage-log.ts";

/** Automatic restarts after which the mesh gives a service up. */
export const MAX_RESTARTS = 3;
/** How long one restart may take, ms. */
export const MAX_COMMAND_MS = 60_000;
/** Being up for this long resets that count, and resolves the alert of a service that flaps, ms. */
export const STABLE_MS = 600_000;
/** A service flaps after this many outages within an hour. */
export const FLAPPING_OUTAGES = 5;
const HOUR_MS = 3_600_000;
/** Fewer members than this never count as having a shared cause. */
const MIN_SHARED_OUTAGES = 5;

/** The automatic restarts since the service was last up for {@link STABLE_MS}. */
export function restartCount(outages: readonly StoredOutage[]): number {
  return outages
    .slice(unstableFrom(outages))
    .flatMap(({ restarts }) => restarts)
    .filter(({ isManual }) => isManual !== true).length;
}

/**
 * How long a service that has had `count` restarts is left alone, ms. After the last one, it only gets its time to boot
 * before it is given up.
 */
export function restartWaitMs(startupMs: number, count: number): number {
  if (count >= MAX_RESTARTS) return startupMs;
  return backOffMs({ firstMs: startupMs, mostMs: Number.POSITIVE_INFINITY }, count + 1);
}

/** Whether an outage since the service was last stable was the fifth within an hour. Maintenance does not count. */
export function isFlapping(outages: readonly StoredOutage[]): boolean {
  const unplanned = outages.filter(({ isMaintenance }) => isMaintenance !== true);
  const from = Math.max(unstableFrom(unplanned), FLAPPING_OUTAGES - 1);
  return unplanned.some(
    ({ startMs }, i) =>
      i >= from && startMs - unplanned[i - (FLAPPING_OUTAGES - 1)].startMs <= HOUR_MS,
  );
}

/** Whether so many of a kind's members are down that restarting each is unlikely to help. */
export function hasSharedCause(down: number, members: number): boolean {
  return down >= MIN_SHARED_OUTAGES && down > members / 2;
}

/** The index of the first outage since the service was last up for {@link STABLE_MS}. */
function unstableFrom(outages: readonly StoredOutage[]): number {
  const from = outages.findLastIndex(
    ({ startMs }, i) => i > 0 && startMs - (outages[i - 1].endMs ?? startMs) >= STABLE_MS,
  );
  return Math.max(0, from);
}
