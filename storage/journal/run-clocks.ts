/**
 * How the deadlines in a journal convert to dates. A message is stored as its frame, with times of the mesh clock of the
 * run that wrote it. So the RUN entry has the wall clock's offset from that clock, and is written again when the wall clock
 * is set. That also corrects the messages from before the step.
 */
import type { Clock } from "../../base/api/actor/ports.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { runOf } from "../../mailbox/journal-entry.ts";

/** The part of a RUN entry about clocks. Both fields are absent while all offsets are 0. */
export interface RunClocks {
  /** The wall clock minus the mesh clock of this run, ms. */
  readonly wallOffsetMs?: number;
  /** The same for the messages that the run found in the journal, by the run number in their origin. */
  readonly earlierOffsetsMs?: Readonly<Record<number, number>>;
}

/** The offset that a journal records, ms. It is in whole seconds, so that small adjustments cause no write. */
export function recordedOffsetMs(clock: Clock): number {
  return Math.round(wallOffsetMs(clock) / 1000) * 1000 || 0;
}

/** What to add to a time of a stored message with this origin to get its date, ms. */
export function offsetOfOrigin(clocks: RunClocks | undefined, origin: number): number {
  return clocks?.earlierOffsetsMs?.[runOf(origin)] ?? clocks?.wallOffsetMs ?? 0;
}

/** The offsets that the next run keeps for the unfinished messages with these origins. */
export function carriedClocks(last: RunClocks | undefined, origins: Iterable<number>): RunClocks {
  const offsets = Array.from(origins, (origin) => [runOf(origin), offsetOfOrigin(last, origin)]);
  return { earlierOffsetsMs: Object.fromEntries(offsets) };
}

/** A RUN entry with the run's current offset. Its other fields stay. */
export function withOffset(run: RunClocks, offsetMs: number): RunClocks {
  const { earlierOffsetsMs = {}, ...rest } = run;
  const hasOffsets = offsetMs !== 0 || Object.values(earlierOffsetsMs).some((ms) => ms !== 0);
  return hasOffsets ? { ...run, wallOffsetMs: offsetMs } : rest;
}
