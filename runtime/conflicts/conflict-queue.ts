import type { ConflictRecord } from "../../coordination/conflict-entry.ts";

/** Conflicts that wait for their strategy; more of them wait in the log. */
export const MAX_QUEUED = 10_000;

/** The queue of what is to be resolved: the most urgent first, among those the one that is due first. */
export class ConflictQueue {
  /** By priority, each in the order of coming, which is that of being due. */
  readonly #byPriority: ConflictRecord[][] = [[], [], [], [], []];
  readonly #reported = new Set<string>();
  readonly #ids = new Set<string>();

  /** Something has found no room, or has had to make it; whoever looks for those in the log sets it back. */
  hasLeftOut = false;

  get size(): number {
    return this.#ids.size;
  }

  /** Not when it is full of what is at least as urgent. What is there already is there once. */
  push(record: ConflictRecord): void {
    if (this.#ids.has(record.conflictId)) return;
    if (this.#ids.size >= MAX_QUEUED) {
      this.hasLeftOut = true;
      const least = this.#byPriority.findIndex((queue) => queue.length > 0);
      if (least >= record.priority) return;
      const latest = this.#byPriority[least].pop();
      if (latest !== undefined) this.#forget(latest);
    }
    this.#byPriority[record.priority].push(record);
    this.#ids.add(record.conflictId);
  }

  /** Takes the next one out of those whose priority may begin. */
  shift(mayBegin: (priority: number) => boolean): ConflictRecord | undefined {
    for (let priority = 4; priority >= 0 && mayBegin(priority); priority--) {
      const record = this.#byPriority[priority].shift();
      if (record === undefined) continue;
      this.#forget(record);
      return record;
    }
    return undefined;
  }

  /** It needs no strategy any more. */
  remove(conflictId: string): void {
    if (!this.#ids.has(conflictId)) return;
    for (const queue of this.#byPriority) {
      const at = queue.findIndex((record) => record.conflictId === conflictId);
      if (at >= 0) this.#forget(queue.splice(at, 1)[0]);
    }
  }

  #forget({ conflictId }: ConflictRecord): void {
    this.#ids.delete(conflictId);
    this.#reported.delete(conflictId);
  }

  /** Those whose time is over and of whom this was not said before, the most urgent first. */
  overdue(nowMs: number): readonly ConflictRecord[] {
    const found: ConflictRecord[] = [];
    for (const queue of this.#byPriority.toReversed()) {
      for (const record of queue) {
        if ((record.dueMs ?? Number.POSITIVE_INFINITY) > nowMs) break;
        if (this.#reported.has(record.conflictId)) continue;
        this.#reported.add(record.conflictId);
        found.push(record);
      }
    }
    return found;
  }
}
