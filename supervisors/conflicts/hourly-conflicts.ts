import type { Log } from "../../base/api/actor/ports.ts";
import type { ConflictLog, ConflictMinute } from "../../base/api/services/conflict-log.ts";

const HOUR_MS = 3_600_000;
/** Limits of the pause between two reads of a shared log, ms. */
const MIN_PAUSE_MS = 2_000;
const MAX_PAUSE_MS = 300_000;

/** The parts of the last hour's conflicts that one node knows. Add them to the other live nodes' `own` for the whole. */
export interface ConflictShares {
  /** Those that this node has recorded, also before a restart. */
  readonly own: number;
  /** Those in a shared log whose writer is no live node. */
  readonly departed: number;
}

/** Dependencies of {@link HourlyConflicts}. */
export interface HourlyConflictsPorts {
  readonly log: Pick<ConflictLog, "minutes">;
  /** The date, ms since the epoch. */
  readonly nowMs: () => number;
  readonly lines: Log;
  /** The writers of the other live nodes, which report their conflicts themselves. */
  readonly liveWriters: () => readonly string[];
}

/**
 * Counts the last hour's conflicts that other processes have written to the conflict log, to the minute. A writer is a
 * name in a shared log (`store.node`).
 *
 * The log is read when the live writers change, and then after pauses that double. Those reads find the last writes of a
 * node that has left, without keeping a connection to the database in steady use.
 */
export class HourlyConflicts {
  readonly #ports: HourlyConflictsPorts;
  #earlier: readonly ConflictMinute[] = [];
  #elsewhere: readonly ConflictMinute[] = [];
  /** The live writers as one text, and when they last changed, ms since the epoch. */
  #live = "";
  #changedMs = 0;
  /** When the next read is due, ms since the epoch. */
  #dueMs = 0;
  /** Whether the log is open and no read is running. */
  #isIdle = false;
  #isFailing = false;
  #isClosed = false;

  constructor(ports: HourlyConflictsPorts) {
    this.#ports = ports;
  }

  /** Call before this process records a conflict, so that none of its own is counted. Rejects with the log's error. */
  async open(): Promise<void> {
    this.#changedMs = this.#ports.nowMs();
    this.#earlier = (await this.#read()).filter(({ elsewhere }) => elsewhere === undefined);
  }

  /** Reads the other writers' conflicts again if that is due. After a failure, which is logged, the last counts stay. */
  refresh(): void {
    const { nowMs, lines, liveWriters } = this.#ports;
    if (this.#isClosed || !this.#isIdle) return;
    const live = liveWriters().toSorted().join("\n");
    if (live !== this.#live) [this.#live, this.#changedMs] = [live, nowMs()];
    else if (nowMs() < this.#dueMs) return;
    this.#read().catch(({ message }: Error) => {
      if (!this.#isFailing && !this.#isClosed)
        lines.warn({ error: message }, "could not count the other nodes' conflicts");
      this.#isFailing = true;
    });
  }

  /** Ends the reads. Call it before the log is closed. */
  close(): void {
    this.#isClosed = true;
  }

  /** The conflicts that earlier processes have recorded under this process's name. */
  earlier(): number {
    return this.#countRecent(this.#earlier);
  }

  /** The conflicts of the other writers that are not live, as of the last read. */
  departed(): number {
    const live = this.#ports.liveWriters();
    return this.#countRecent(
      this.#elsewhere.filter(({ elsewhere = "" }) => !live.includes(elsewhere)),
    );
  }

  #countRecent(minutes: readonly ConflictMinute[]): number {
    const sinceMs = this.#ports.nowMs() - HOUR_MS;
    return minutes.reduce((sum, { atMs, count }) => sum + (atMs >= sinceMs ? count : 0), 0);
  }

  async #read(): Promise<readonly ConflictMinute[]> {
    const { log, nowMs } = this.#ports;
    this.#isIdle = false;
    try {
      const minutes = await log.minutes(nowMs() - HOUR_MS);
      this.#elsewhere = minutes.filter(({ elsewhere }) => elsewhere !== undefined);
      this.#isFailing = false;
      return minutes;
    } finally {
      const unchangedMs = nowMs() - this.#changedMs;
      this.#dueMs = nowMs() + Math.min(Math.max(MIN_PAUSE_MS, unchangedMs), MAX_PAUSE_MS);
      this.#isIdle = true;
    }
  }
}
