import type { Entry } from "../stored/records.ts";
import type { HistoryChanges } from "./history-changes.ts";
import type { RunChanges, StepSite, StepWait } from "./run-changes.ts";
import type { StepChanges } from "./step-changes.ts";

/** Follows the attempts of one step, which may change the transaction. If it does, a replay runs it again. */
export class ChangingStep {
  /** Whether the step already has an outcome, and runs only to repeat its changes. Its entry keeps the first outcome. */
  readonly isReplay: boolean;
  /** The same, in a later attempt of the run instead of an enclosing step. */
  readonly isResumed: boolean;
  readonly firstAttempt: number;
  hasChanged = false;
  readonly #history: HistoryChanges;
  readonly #run: RunChanges;
  readonly #changes: StepChanges;
  readonly #wait: StepWait;
  readonly #entry: Entry;
  readonly #site: StepSite;
  readonly #isTracked: boolean;
  /** An enclosing step has failed since, and has taken over this one's stored changes. */
  readonly #isOutdated: boolean;

  /** Unless `isTracked`, no change counts as the step's. */
  constructor(history: HistoryChanges, wait: StepWait, isTracked: boolean) {
    const entry = wait.entry as Entry;
    const site = wait.operation.site as StepSite;
    this.#history = history;
    this.#run = history.run;
    this.#changes = history.run.changesAt(site);
    this.#wait = wait;
    this.#entry = entry;
    this.#site = site;
    this.#isTracked = isTracked;
    this.isReplay = entry.order !== undefined;
    this.isResumed = this.isReplay && history.run.stored !== undefined;
    this.#isOutdated =
      this.isReplay && !entry.changes && site.outer.some((each) => each.failedAttempts);
    this.firstAttempt =
      ((this.isReplay ? entry.failures?.attempts : entry.failedAttempts) ?? 0) + 1;
  }

  /** Restores the changes of earlier failed attempts. Returns false if that has failed the run. */
  restoreFailures(): boolean {
    if (this.#entry.failures === undefined) return true;
    // A finished step's own code restores its variables too, so it runs first wherever a joint result will add the rest.
    const isLeftToResult =
      this.isReplay &&
      !this.#isOutdated &&
      this.#run.changeLog.willRestoreFailures(this.#history.overlaps, this.#entry);
    return isLeftToResult || this.#history.restoreFailures([this.#wait]);
  }

  /** Call it before each attempt. `isAwaited` says that the step's caller does nothing meanwhile. */
  begin(isAwaited: boolean): void {
    if (!this.#isTracked) return;
    const { history } = this.#history;
    const { transaction, abandoned } = this.#run;
    const hasSiblings = history.hasCodeBesides(this.#wait);
    // The caller, or the code of an abandoned step, may change the state through an earlier reference.
    const isShared = transaction.hasState && (!isAwaited || Boolean(abandoned?.size));
    this.#changes.begin(this.#entry, this.#site.outer, history, hasSiblings || isShared);
  }

  /** Call it when an attempt's function has returned a promise. */
  onAwait(): void {
    this.#changes.onAwait(this.#entry);
  }

  /** Call it after each attempt. */
  end(): void {
    this.hasChanged = this.#changes.end(this.#entry) || this.hasChanged;
  }

  /** Runs the program's code between two attempts. */
  between<T>(work: () => T): T {
    return this.#isTracked ? this.#history.asStep(this.#wait, work) : work();
  }

  /**
   * Call it when an attempt has failed. For a step that had succeeded before, it makes the remaining changes, and returns
   * true if the first outcome stands. Throws `error` if that has failed the run.
   */
  completeAfter(error: unknown): boolean {
    if (!this.isReplay) return false;
    const entry = this.#entry;
    const { overlaps, history } = this.#history;
    const { abandoned = [], changeLog } = this.#run;
    // A step inside this one is still running, and would make its changes a second time.
    if (this.isResumed && [...abandoned].some((steps) => steps.includes(entry))) {
      history.departUnrepeatable(entry, error);
      throw error;
    }
    const { ctx, outer } = this.#site;
    const changes = this.#changes.restoreIn(outer, () => changeLog.complete(ctx, overlaps, entry));
    if (changes && this.isResumed) overlaps.onCompleted({ entry, error, changes });
    return changes !== undefined;
  }

  /** Call it when another attempt will follow the failed ones. */
  onRetry(attempts: number): void {
    if (this.isReplay && !this.#isOutdated) return;
    const { overlaps, history } = this.#history;
    const failures = { attempts, after: history.lastOrder };
    this.#run.changeLog.recordFailures(overlaps, this.#entry, failures);
  }

  /** Call it when the last attempt has failed. */
  onFailure(error: unknown): void {
    if (this.#isOutdated) this.#recordAgain();
    if (this.isResumed) this.#history.history.departUnrepeatable(this.#entry, error);
  }

  /** Call it when an attempt has succeeded. */
  onSuccess(): void {
    const entry = this.#entry;
    const { ctx, outer } = this.#site;
    if (this.#isOutdated) this.#recordAgain();
    else if (this.isReplay)
      this.#changes.restoreIn(outer, () =>
        this.#run.changeLog.onRepeated(ctx, this.#history.overlaps, entry),
      );
    // A crash loses the step's uncommitted changes to the transaction, so every replay must run the step again.
    else if (this.hasChanged || entry.failures?.changes) entry.isRepeated = true;
  }

  #recordAgain(): void {
    const entry = this.#entry;
    const writes = this.#changes.takeWrites(entry);
    this.#run.changeLog.record(this.#history.overlaps, entry, writes, false);
    this.#run.touch(entry);
  }
}
