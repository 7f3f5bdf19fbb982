import { missingEntryError } from "./departure-errors.ts";
import type { Operation } from "./operation.ts";
import { otherPathError } from "./ordinary/rerun-errors.ts";
import { ACCEPT_OR_CANCEL, RetryCheck } from "./retry-check.ts";
import type { Run } from "./run.ts";
import {
  checkCode,
  checkHeldBack,
  checkReplayedState,
  reportOtherArguments,
  stateDigestOf,
} from "./run-mistakes.ts";
import type { Entry, RunRecord, StoredRun } from "./stored/records.ts";

/** Compares an attempt with the earlier ones of its run, and fails or reports one that differs. */
export class ReplayChecks {
  readonly #run: Run;
  /** The record of a suspended run, until its replay has reached the same wait. */
  #suspended: RunRecord | undefined;
  /** Whether this attempt fails if it would reuse what an earlier one has done with other data. */
  #isChecked = false;

  constructor(run: Run) {
    this.#run = run;
  }

  /** Call when a stored run continues. `isAccepted` is true if an operator accepts what has changed since. */
  onResumed(stored: StoredRun, isAccepted: boolean): void {
    const run = this.#run;
    const { record, call } = stored;
    this.#isChecked = record.status !== "open" && run.format >= 3 && !isAccepted;
    if (this.#isChecked && call.fields !== undefined && this.hasStateChanged())
      run.retryCheck = new RetryCheck(run, stored);
    checkCode(run.mistakes, run.transaction, record);
    if (record.status === "open" && record.wakeMs !== undefined) this.#suspended = record;
  }

  /**
   * Whether the agent's state at this retry differs from its state at the last attempt. False after a migration, when
   * the two cannot be compared.
   */
  hasStateChanged(): boolean {
    const run = this.#run;
    const before = run.stored?.record.status === "open" ? undefined : run.stored?.record.state;
    return before?.[0] === run.transaction.kind.version && before[1] !== run.stateMark()[1];
  }

  /** See `Supervision.depart`. */
  depart(missing: Entry, instead: Operation | undefined): void {
    const { transaction, isRerun } = this.#run;
    this.#run.fail(
      isRerun
        ? otherPathError(transaction.action, transaction.activation.name, missing)
        : missingEntryError(transaction, missing, instead),
    );
  }

  /** Called when an operation takes an entry that was recorded for other arguments. */
  onOtherArguments(entry: Entry): void {
    const run = this.#run;
    const { action, activation } = run.transaction;
    const { type, name, isUnchanged } = entry;
    const mayHaveEffect = (type === "call" || type === "request") && !isUnchanged;
    if (run.isRerun && type !== "model") run.fail(otherPathError(action, activation.name, entry));
    else if (this.#isChecked && mayHaveEffect) {
      const problem = `cannot be retried: its ${type} ${JSON.stringify(name)} now has other arguments than those with which it was sent; ${ACCEPT_OR_CANCEL}`;
      run.refuse("MESH_REPLAY_DIFFERS", problem);
    } else reportOtherArguments(run, entry);
    // The action's own text may be the same, and that of a function that it calls another.
    if (run.stored === undefined) return;
    run.displaced ??= new Set();
    run.displaced.add(entry.request as string);
  }

  /** Call when the replay of a suspended run has reached its wait, or gone past it. */
  checkSuspendedState(): void {
    if (this.#suspended !== undefined) checkReplayedState(this.#run, this.#suspended);
    this.#suspended = undefined;
  }

  /** Before a suspension: checks the attempt, and stores what the next replay is compared with. */
  beforeSuspension(): void {
    const run = this.#run;
    const { kind, action } = run.transaction;
    this.checkSuspendedState();
    checkHeldBack(run);
    // The next replay must still know that the code has changed, because a displaced call may follow this wait.
    const codeHash = run.displaced ? run.stored?.record.codeHash : kind.codeHashes.get(action);
    const digest = run.displaced ? undefined : stateDigestOf(run);
    const waitState = digest === undefined ? digest : ([kind.version, run.size, digest] as const);
    if (waitState ?? run.stored) run.storage.amend({ codeHash, waitState });
  }
}
