import type { ConflictRecord } from "../../base/coordination/conflicts/conflict-entry.ts";

/** Maximum conflicts queued for a strategy. Any others wait in the log. */
export const MAX_QUEUED = 10_000;

/** The queue of conflicts to resolve, ordered by priority and then by due time. */
export class ConflictQueue {
  /** By priority, each in arrival order, which is also the order of due times. */
  readonly #byPriority: ConflictRecord[][] = [[], [], [], [], []];
  /** By id: whether it has been reported as overdue. */
  readonly #ids = new Map<string, boolean>();

  /** Set when a conflict was rejected or evicted. The caller that reloads them from the log resets it. */
  hasLeftOut = false;

  get size(): number {
    return this.#ids.size;
  }

  /** Adds a conflict, unless it is already queued or the queue is full of conflicts at least as urgent. */
  push(record: ConflictRecord): void {
    if (this.#ids.has(record.conflictId)) return;
    if (this.#ids.size >= MAX_QUEUED) {
      this.hasLeftOut = true;
      const least = this.#byPriority.findIndex((queue) => queue.length > 0);
      if (least >= record.priority) return;
      const latest = this.#byPriority[least].pop();
      if (latest !== undefined) this.#ids.delete(latest.conflictId);
    }
    this.#byPriority[record.priority].push(record);
    this.#ids.set(record.conflictId, false);
  }

  /** Takes the next conflict whose priority may start. */
  shift(mayBegin: (priority: number) => boolean): ConflictRecord | undefined {
    for (let priority = 4; priority >= 0 && mayBegin(priority); priority--) {
      const record = this.#byPriority[priority].shift();
      if (record === undefined) continue;
      this.#ids.delete(record.conflictId);
      return record;
    }
    return undefined;
  }

  /** Removes a conflict that no longer needs a strategy. */
  remove(conflictId: string): void {
    if (!this.#ids.delete(conflictId)) return;
    for (const queue of this.#byPriority) {
      const at = queue.findIndex((record) => record.conflictId === conflictId);
      if (at >= 0) queue.splice(at, 1);
    }
  }

  /** The overdue conflicts that have not been reported yet, most urgent first. */
  overdue(nowMs: number): readonly ConflictRecord[] {
    const found: ConflictRecord[] = [];
    for (const queue of this.#byPriority.toReversed()) {
      for (const record of queue) {
        if ((record.dueMs ?? Number.POSITIVE_INFINITY) > nowMs) break;
        if (this.#ids.get(record.conflictId) === true) continue;
        this.#ids.set(record.conflictId, true);
        found.push(record);
      }
    }
    return found;
  }
}
