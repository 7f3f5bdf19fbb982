import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Transaction } from "../transaction.ts";
import type { RunStorage } from "./run-storage.ts";
import type { Entry, RunRecord } from "./stored/records.ts";

/** What a cancellation needs of its run. */
interface CancelledRun {
  readonly transaction: Transaction;
  readonly history: {
    readonly entries: readonly Entry[];
    interrupt(error: MeshError, isFinal: boolean): void;
  };
  readonly storage: Pick<RunStorage, "log" | "openLog" | "amend" | "flushSoon">;
}

/** Cancels a run, and stores that, so that a replay gets each cancellation at the same place. */
export class RunCancellation {
  readonly #run: CancelledRun;
  /** Whether the run has been cancelled. The action may not know yet. */
  isCancelled = false;

  constructor(run: CancelledRun) {
    this.#run = run;
  }

  /** Whether the action has been given MESH_CANCELLED. */
  get isDelivered(): boolean {
    return this.isCancelled && this.#deliveredCancellations > 0;
  }

  /** Whether the last cancellation was taken back, so that a replay can finish the compensation that it had cut off. */
  get isUndone(): boolean {
    const mark = this.#run.history.entries.findLast(isMark);
    return mark !== undefined && mark.order === undefined;
  }

  get #deliveredCancellations(): number {
    return this.#run.history.entries.filter(isMark).length;
  }

  /** Interrupts a resumed run whose earlier attempt did not get its last cancellation. */
  redeliver(record: RunRecord): void {
    if (this.isCancelled && this.#deliveredCancellations < (record.cancellations ?? 1))
      this.#run.history.interrupt(this.#cancelled(), true);
  }

  /**
   * Cancels the run: rejects what the action waits for with MESH_CANCELLED, at most once. `verdict` is the record of
   * the interrupting call, if any, and commits together with the cancellation.
   */
  cancel(verdict?: RunRecord): void {
    if (this.#run.transaction.isOver || (this.isCancelled && verdict === undefined)) return;
    const log = this.#run.storage.openLog();
    if (verdict !== undefined) log.addRecord(verdict);
    if (!this.isCancelled) {
      this.isCancelled = true;
      this.#run.storage.amend({ isCancelled: true, cancelledBy: verdict?.action });
      this.#run.history.interrupt(this.#cancelled(), true);
    }
    void this.#run.storage.flushSoon();
  }

  /**
   * Cancels the run for an operator. With a `cancelNumber`, it interrupts a run that has caught its earlier
   * cancellations, once for each number.
   */
  cancelByCommand(cancelNumber: number | undefined): void {
    this.cancel();
    if (cancelNumber === undefined || this.#run.transaction.isOver) return;
    if (cancelNumber <= (this.#run.storage.openLog().record.cancelNumber ?? 0)) return;
    const cancellations = this.#deliveredCancellations + 1;
    this.#run.storage.amend({ cancelNumber, cancellations, cancelledBy: undefined });
    this.#run.history.interrupt(this.#cancelled(), true);
    void this.#run.storage.flushSoon();
  }

  /** Notes that the action gets a cancellation or its deadline. Returns the action that has cancelled it, if any. */
  onInterrupted(isCancellation: boolean): string {
    if (isCancellation) return this.#run.storage.log?.record.cancelledBy ?? "";
    this.#run.storage.amend({ isPastDeadline: true });
    return "";
  }

  #cancelled(): MeshError {
    const { action, activation } = this.#run.transaction;
    return new MeshError("MESH_CANCELLED", `${action} of ${activation.name} was cancelled`);
  }
}

function isMark({ type, seen }: Entry): boolean {
  return type === "cancel" && seen !== undefined;
}
