import type { Entry } from "../stored/records.ts";
import { Followers } from "./followers.ts";
import { OverlappingSteps } from "./overlapping-steps.ts";
import type { RunChanges, StepSite, StepWait } from "./run-changes.ts";

/** What this directory needs of a `RunHistory`. */
export interface ReplayedHistory {
  readonly delivered: number;
  readonly lastOrder: number;
  readonly isClosed: boolean;
  readonly recorded: readonly Entry[];
  readonly asked: ReadonlyMap<Entry, StepWait>;
  hasCodeBesides(wait: StepWait): boolean;
  drain(): void;
  awaitGrace(missing: Entry): void;
  graceMs(originalMs: number): number;
  departUnrepeatable(step: Entry, error: unknown): void;
}

/** Stores the changes of one history's steps with their outcomes, and restores them between a replay's outcomes. */
export class HistoryChanges {
  readonly run: RunChanges;
  readonly history: ReplayedHistory;
  readonly overlaps: OverlappingSteps;
  readonly #outer: HistoryChanges | undefined;
  #followers: Followers | undefined;
  /** The steps that the code has asked for, and whose entries have `changeTimes`. */
  #failed: Set<StepWait> | undefined;
  /** The order of the last outcome whose changes the replay has made. */
  #repeatedUpTo = 0;

  /** `entries` are those whose joint results a replay is to restore. `inside` is set for the history of a step or tool. */
  constructor(
    run: RunChanges,
    history: ReplayedHistory,
    entries: readonly Entry[],
    inside?: { readonly step: Entry; readonly outer: HistoryChanges },
  ) {
    this.run = run;
    this.history = history;
    this.#outer = inside?.outer;
    const enclosing = inside && { step: inside.step, overlaps: inside.outer.overlaps };
    this.overlaps = new OverlappingSteps(run, history, enclosing, entries);
  }

  /** Call it when the code asks for a step or tool. */
  onAsked(wait: StepWait): void {
    this.overlaps.onAsked(wait);
  }

  /** Call it when the code has asked for an operation whose outcome is recorded. */
  onRecorded(wait: StepWait, entry: Entry): void {
    if (entry.isRepeated) {
      this.run.run.start(wait);
      return;
    }
    if (!entry.changes || !entry.changeTimes) return;
    this.#failed = (this.#failed ?? new Set()).add(wait);
    // What a failed step changed before its first await is restored among the starts of its siblings.
    const [{ isAtStart, after }] = entry.changeTimes;
    if (!isAtStart || after > this.history.delivered) return;
    wait.onStart = () => {
      wait.onStart = undefined;
      if (!this.history.isClosed) this.#repeatPart(wait);
      this.history.drain();
    };
    this.run.run.start(wait);
  }

  /** Call it when any operation has got its outcome. */
  onSettled(entry: Entry): void {
    if (this.#outer?.overlaps.hasOverlap) entry.seenOutside = this.#outer.#deliveredOutward();
  }

  /** Call it when a step has got its outcome. Unless `isKept`, the history will never be replayed. */
  record(entry: Entry, hasFailed: boolean, isKept: boolean): void {
    const { changes } = this.run;
    // Do not rerun a failed step in replays to repeat its changes, because the action may have compensated for the
    // failure.
    if (hasFailed) entry.isRepeated = undefined;
    const writes = changes?.takeWrites(entry);
    if (writes !== undefined) changes?.reportProgress();
    if (!isKept) return;
    if ((writes ?? entry.changes ?? entry.failures) !== undefined)
      this.run.changeLog.record(this.overlaps, entry, writes, hasFailed);
    this.overlaps.record(entry);
  }

  /** Lets the replays inside this history's steps continue. Call it before each outcome, and at the history's end. */
  wakeInner(): void {
    this.#followers?.wake();
  }

  /** Call it when the code has got an outcome of any type. */
  onDelivered(wait: StepWait | undefined): void {
    this.overlaps.onDelivered(wait);
  }

  /** Makes the changes that preceded a recorded outcome. Returns false if the replay cannot deliver it yet, or has failed. */
  restoreBefore(entry: Entry, wait: StepWait | undefined): boolean {
    const { overlaps, history } = this;
    if (entry.isRepeated && wait?.deliver === undefined) return false;
    if (entry.seenOutside && this.#outer?.holdsBack(history, entry.seenOutside)) return false;
    if (!this.#restoreJoint() || !this.#repeatChanges(entry)) return false;
    const endsReplay = history.recorded.length === 1;
    if (wait && !this.#tryRestoring(wait, () => overlaps.completeAt(wait, endsReplay)))
      return false;
    const conflict = overlaps.conflictAt(wait, endsReplay);
    if (conflict !== undefined) history.departUnrepeatable(conflict.entry, conflict.error);
    return conflict === undefined;
  }

  /**
   * Restores the changes of these steps' failed attempts that ended before the outcome after `order`, at most once.
   * Returns false if that has failed the run.
   */
  restoreFailures(waits: readonly StepWait[], order: number = Number.POSITIVE_INFINITY): boolean {
    for (const wait of waits) {
      const failures = wait.entry?.failures;
      if (failures?.changes === undefined || failures.after > order || wait.hasRepeatedFailures)
        continue;
      wait.hasRepeatedFailures = true;
      const repeat = (): void =>
        this.run.changeLog.repeatFailures(siteOf(wait).ctx, this.overlaps, wait.entry as Entry);
      if (!this.#tryRestoring(wait, () => this.asStep(wait, repeat))) return false;
    }
    return true;
  }

  /** Runs `work` between a step's attempts. What it changes counts as the step's. */
  asStep<T>(wait: StepWait, work: () => T): T {
    const entry = wait.entry as Entry;
    const site = siteOf(wait);
    const changes = this.run.changesAt(site);
    changes.begin(entry, site.outer, this.history, false);
    try {
      return changes.restoreIn([entry, ...site.outer], work);
    } finally {
      changes.end(entry);
    }
  }

  #deliveredOutward(): number[] {
    return [this.history.delivered, ...(this.#outer ? this.#outer.#deliveredOutward() : [])];
  }

  /**
   * Whether `inner` must wait until this history and those around it have replayed the outcomes up to `seen`. Otherwise a
   * repeated step would pass its sleeps and calls at once, and make its changes before those of earlier steps.
   */
  holdsBack(inner: ReplayedHistory, [seen = 0, ...further]: readonly number[]): boolean {
    const { history } = this;
    const next = history.recorded.at(-1);
    if (next !== undefined && (next.order as number) <= seen && !history.isClosed) {
      const { startedMs, endedMs = startedMs } = next;
      this.#followers ??= new Followers((delayMs, act) => this.run.run.later(delayMs, act));
      if (this.#followers.add(inner, history.graceMs(endedMs - startedMs), () => inner.drain()))
        return true;
    }
    return this.#outer?.holdsBack(inner, further) === true;
  }

  /** Restores the joint result that was stored at this point, if any. Returns false until its steps have run again. */
  #restoreJoint(): boolean {
    const order = this.overlaps.due;
    if (order === undefined) return true;
    const { recorded, asked } = this.history;
    const from = recorded.findLastIndex((entry) => (entry.order as number) > order) + 1;
    const steps = recorded
      .slice(from)
      .filter((entry) => entry.isRepeated || entry.changes || entry.order === order)
      .reverse();
    const missing = steps.find((entry) => !asked.has(entry));
    if (missing !== undefined) {
      this.history.awaitGrace(missing);
      return false;
    }
    if (steps.some((entry) => entry.isRepeated && !asked.get(entry)?.deliver)) return false;
    if (!steps.every((entry) => this.#repeatChanges(entry))) return false;
    const step = asked.get(steps.at(-1) as Entry);
    return step === undefined || this.#restoreAsCaller(step, () => this.overlaps.restore(order));
  }

  /** Restores what failed steps had changed before the outcome `order`. Returns false if the replay cannot continue yet. */
  #repeatPartsBefore(order: number): boolean {
    const failed = this.#failed;
    if (failed === undefined) return true;
    for (const wait of failed) if (wait.onStart !== undefined) return false;
    for (const wait of [...failed].sort((a, b) => orderOf(a) - orderOf(b))) {
      const { changeTimes = [] } = wait.entry as Entry;
      while (changeTimes[wait.repeatedParts]?.after < order)
        if (!this.#repeatPart(wait)) return false;
      if (wait.repeatedParts === changeTimes.length) failed.delete(wait);
    }
    return true;
  }

  #repeatPart(wait: StepWait): boolean {
    const index = wait.repeatedParts++;
    return this.#restoreAsCaller(wait, ({ ctx }) =>
      this.run.changeLog.repeatPart(ctx, wait.entry as Entry, index),
    );
  }

  /** Restores the changes of failed steps up to this outcome, at most once. Returns false if the replay cannot continue. */
  #repeatChanges(entry: Entry): boolean {
    const wait = this.history.asked.get(entry);
    const order = entry.order as number;
    if (!this.#repeatPartsBefore(order)) return false;
    if (!wait || !entry.changes || entry.isRepeated || order <= this.#repeatedUpTo) return true;
    this.#repeatedUpTo = order;
    return this.#restoreAsCaller(wait, ({ ctx }) =>
      this.run.changeLog.repeat(ctx, this.overlaps, entry),
    );
  }

  /** Makes stored changes as the code that has called the step. A tool has none. */
  #restoreAsCaller(wait: StepWait, restore: (site: StepSite) => void): boolean {
    const { site } = wait.operation;
    return this.#tryRestoring(wait, () => {
      if (site !== undefined) this.run.changesAt(site).restoreIn(site.outer, () => restore(site));
    });
  }

  /** Restoring can exceed a limit of the transaction. */
  #tryRestoring(wait: StepWait, restore: () => void): boolean {
    try {
      restore();
    } catch (error) {
      // Without a stored run, this is the next attempt of an enclosing step, which gets the error.
      if (this.run.stored === undefined) wait.deliver = () => wait.reject(error);
      else this.history.departUnrepeatable(wait.entry as Entry, error);
    }
    return !this.history.isClosed;
  }
}

function siteOf({ operation }: StepWait): StepSite {
  return operation.site as StepSite;
}

function orderOf({ entry }: StepWait): number {
  return entry?.order ?? 0;
}
