/** How slow the journal's disk is, in the journal's control words. The writer measures, and any thread reads. */
import {
  JOURNAL_HELD_F64,
  JOURNAL_SYNC_MS_F64,
  JOURNAL_SYNC_SINCE_F64,
} from "../../mailbox/layout.ts";
import { journalControl, journalDoubles } from "./journal-memory.ts";
import type { MeshPlan } from "./memory.ts";

/** The times of one journal's syncs. All arguments are ms of the mesh clock. */
export class DiskTimes {
  readonly #doubles: Float64Array;
  /** The last three syncs, ms. Their median ignores a single slow one. */
  #recentMs = [0, 0, 0];

  constructor(control: Int32Array) {
    this.#doubles = journalDoubles(control);
  }

  /** Writer only. */
  beginSync(nowMs: number): void {
    this.#doubles[JOURNAL_SYNC_SINCE_F64] = nowMs;
  }

  /** Writer only. */
  endSync(nowMs: number): void {
    const [, older, old] = this.#recentMs;
    const tookMs = nowMs - this.#doubles[JOURNAL_SYNC_SINCE_F64];
    this.#recentMs = [older, old, tookMs];
    this.#doubles[JOURNAL_SYNC_MS_F64] = this.#recentMs.toSorted((a, b) => a - b)[1];
    this.#doubles[JOURNAL_SYNC_SINCE_F64] = 0;
  }

  /** The usual time of a sync, or that of the running one if it is longer, ms. */
  syncMs(nowMs: number): number {
    const sinceMs = this.#doubles[JOURNAL_SYNC_SINCE_F64];
    return Math.max(this.#doubles[JOURNAL_SYNC_MS_F64], sinceMs > 0 ? nowMs - sinceMs : 0);
  }

  /** Whether a turn has had to wait for the disk since `sinceMs`, because its thread's ring was full. */
  hasHeldTurns(sinceMs: number): boolean {
    return this.#doubles[JOURNAL_HELD_F64] >= sinceMs;
  }
}

/** The times of a mesh's disk; undefined without a data directory. */
export function diskTimesOf({ journal }: Pick<MeshPlan, "journal">): DiskTimes | undefined {
  return journal && new DiskTimes(journalControl(journal));
}
