import type { ThreadContext } from "../../../actors/thread/context.ts";
import type { NameTable } from "../../../actors/thread/name-table.ts";
import { CONTROL_CYCLES } from "../../../mailbox/layout.ts";
import type { SectorRows } from "./sector-rows.ts";

/**
 * Agents that may wait for their first turn, their load or the journal before admission pauses. More would finish no
 * sooner, and their continuations would hold up the thread's other calls.
 */
const MAX_UNDER_WAY = 64;
/**
 * A run that waits for the journal counts as this many agents. A few steps allocate about 100 kB, so more runs at a time
 * would outlive V8's young generation.
 */
const RUN_WEIGHT = 2;
/** After a pause this long, ms, a few agents are admitted unless as many wait for a turn: the disk may be slow, or the runs in the foreground. */
const MAX_PAUSE_MS = 10;
const AFTER_PAUSE = 16;
/** One cycle counts as at most this much of a pause, ms. A longer one shows that the thread is busy, not the disk. */
const MAX_CYCLE_PAUSE_MS = 1.5;

/** The dependencies of {@link RootQueue}. */
export interface RootQueueParts {
  readonly thread: Pick<ThreadContext, "nowMs" | "view">;
  readonly table: Pick<NameTable, "setAdmitting">;
  /** See `MemoryBudget`. */
  readonly memory: { readonly backlog: Promise<void> | undefined; readonly writingRuns: number };
  /** See `LoadQueue`. */
  readonly loads: { readonly inBackground: number };
  /** Whether the agent in `row` waits for the thread, and has had no turn in that row. */
  awaitsFirstTurn(row: number): boolean;
}

/**
 * Admits a worker's root calls, the one-way and scheduled calls of agents without a row, no faster than earlier ones
 * are loaded and written. A burst therefore waits as messages, and not as agents with open turns. Awaited calls do not
 * pass this queue.
 */
export class RootQueue {
  readonly #parts: RootQueueParts;
  /** The sectors that have both waiting calls and free rows, next first. */
  readonly #sectors = new Set<SectorRows>();
  /** The rows of admitted agents that may not have had a turn yet. */
  #admitted: number[] = [];
  /** How many more agents the cycle `#cycle` admits. */
  #allowance = 0;
  #cycle = -1;
  /** When that cycle began, and how long admission had paused by then, ms. */
  #cycleMs = 0.5;
  #pausedMs = 0.5;

  constructor(parts: RootQueueParts) {
    this.#parts = parts;
  }

  /** Admits a root call that has just arrived to the sector's next free row, unless it has to wait. */
  tryEnter(rows: SectorRows): boolean {
    return this.#sectors.size === 0 && this.#take(rows);
  }

  /** Queues a sector if it {@link SectorRows.hasRoots}, and otherwise removes it. */
  update(rows: SectorRows): void {
    if (rows.hasRoots === this.#sectors.has(rows)) return;
    if (!rows.hasRoots) {
      this.remove(rows);
      return;
    }
    this.#sectors.add(rows);
    this.#parts.table.setAdmitting(rows.sector, true);
  }

  remove(rows: SectorRows): void {
    this.#sectors.delete(rows);
    this.#parts.table.setAdmitting(rows.sector, false);
  }

  /** Has the sectors admit their oldest call in turn, as long as there is room. */
  admit(admitOldest: (rows: SectorRows) => void): void {
    for (const rows of this.#sectors) {
      if (!this.#take(rows)) return;
      admitOldest(rows);
      this.#sectors.delete(rows);
      if (rows.hasRoots) this.#sectors.add(rows);
      else this.remove(rows);
    }
  }

  #take({ free }: SectorRows): boolean {
    const { nowMs, view } = this.#parts.thread;
    if (this.#cycle !== view.control[CONTROL_CYCLES]) {
      this.#cycle = view.control[CONTROL_CYCLES];
      this.#pausedMs += Math.min(MAX_CYCLE_PAUSE_MS, nowMs - this.#cycleMs);
      this.#cycleMs = nowMs;
      this.#allowance = this.#room();
    }
    if (this.#allowance === 0) return false;
    this.#allowance--;
    this.#admitted.push(free[free.length - 1]);
    this.#pausedMs = 0;
    return true;
  }

  #room(): number {
    const { memory, loads, awaitsFirstTurn } = this.#parts;
    if (memory.backlog !== undefined) return 0;
    this.#admitted = this.#admitted.filter(awaitsFirstTurn);
    const underWay = this.#admitted.length + loads.inBackground + RUN_WEIGHT * memory.writingRuns;
    const isStalled = this.#pausedMs >= MAX_PAUSE_MS && this.#admitted.length < AFTER_PAUSE;
    return Math.max(MAX_UNDER_WAY - underWay, isStalled ? AFTER_PAUSE : 0);
  }
}
