import { forgetTimers, isTimer } from "./entry-timers.ts";
import { rollBack } from "./rollback.ts";
import type { Entry, RunRecord } from "./stored/records.ts";

/** What a rollback needs of its `Run`, which documents the members. */
interface RolledBackRun {
  readonly storage: { amend(fields: Partial<RunRecord>): void };
  touch(entry: Entry): void;
  wallMs(): number;
}

/** The entries of one run, nested as its steps and tools are. */
export class EntryTree {
  /** The history entries, grouped by the position of their enclosing step or tool (−1 for the action itself). */
  readonly #inner = new Map<number, Entry[]>();
  readonly #isRecorded: boolean;

  /** Keeps no entries unless the run `isRecorded`. */
  constructor(isRecorded: boolean) {
    this.#isRecorded = isRecorded;
  }

  /** The entries of the history, at any depth. */
  get all(): Entry[] {
    return [...this.#inner.values()].flat();
  }

  /** The entries inside the one at `parent`. */
  entriesIn(parent: number): Entry[] {
    const entries = this.#inner.get(parent) ?? [];
    // Do not keep the entries of a stream, which may run any number of steps.
    if (!this.#isRecorded) return entries;
    this.#inner.set(parent, entries);
    return entries;
  }

  /** The entries inside a step, at any depth. */
  allIn({ position }: Entry): Set<Entry> {
    const inside = new Set(this.#inner.get(position));
    for (const entry of inside)
      for (const each of this.#inner.get(entry.position) ?? []) inside.add(each);
    return inside;
  }

  /** Drops the outcomes and dates that are not final, inside `step` or else in the whole action. */
  rollBack(run: RolledBackRun, step?: Entry): void {
    const entries = this.#inner.get(step?.position ?? -1) ?? [];
    for (const entry of rollBack(entries, (dropped) => this.rollBack(run, dropped)))
      run.touch(entry);
    if (entries.every(({ seen }) => seen === undefined)) {
      if (step === undefined) run.storage.amend({ dateMs: undefined });
      else if (step.innerDateMs !== undefined) step.innerDateMs = undefined;
    }
    for (const entry of entries) {
      if (entry.order !== undefined) continue;
      // Mark the wait as ended, so that it restarts from zero. It may be the timeout of a step that restarts too.
      if (isTimer(entry.type)) entry.endedMs ??= run.wallMs();
      forgetTimers(entry);
      run.touch(entry);
    }
  }
}
