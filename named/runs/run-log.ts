import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import { wallNowMs } from "../../platform/clock.ts";
import type { ScheduleTable } from "../schedules/schedule-table.ts";
import { ActionScope } from "../tables/action-scope.ts";
import { committed, pause, retryDelayMs } from "../thread.ts";
import type { SideCommitter, Transaction } from "../transaction.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { KeptRuns } from "./kept-runs.ts";
import { type LegacySteps, loadLegacySteps } from "./legacy-steps.ts";
import { type Entry, type RunCall, type RunRecord, withRuns } from "./records.ts";
import { RunRows } from "./run-rows.ts";

/** The dependencies of {@link RunLog}. */
export interface LogParts extends WorkerParts {
  readonly committer: SideCommitter;
}

/** Writes the rows of one run while its action runs. Each write has all that has happened so far. */
export class RunLog {
  /** As the next write will have it. */
  record: RunRecord;
  legacy: LegacySteps | undefined = undefined;
  readonly #parts: LogParts;
  readonly #transaction: Transaction;
  /** Until it is written. */
  #call: RunCall | undefined;
  #written: RunRecord | undefined;
  #changed = new Set<Entry>();
  /** The entries of the write in progress. */
  #writing: Iterable<Entry> = [];
  #last: Promise<unknown> | undefined;
  #next: Promise<void> | undefined;

  /** `call` is undefined if an earlier attempt has written it. */
  constructor(parts: LogParts, transaction: Transaction, record: RunRecord, call?: RunCall) {
    this.#parts = parts;
    this.#transaction = transaction;
    this.record = record;
    this.#call = call;
  }

  /** Whether this attempt has made sure that the run is on disk as an open one. */
  get isOpen(): boolean {
    return this.#written !== undefined;
  }

  /** Whether the run has rows. */
  get isStored(): boolean {
    return this.#call === undefined;
  }

  touch(entry: Entry): void {
    this.#changed.add(entry);
  }

  /**
   * Resolves when no crash can undo the history so far, or what led to the call. It waits out a failing disk or store.
   * Rejects with MESH_ACTION_ENDED or MESH_TABLE_LIMIT.
   */
  flush(): Promise<void> {
    const write = (): Promise<void> => {
      this.#next = undefined;
      return this.#write();
    };
    this.#next ??= (this.#last ?? this.#loadLegacy()).then(write, write);
    this.#last = this.#next;
    return this.#next;
  }

  async #loadLegacy(): Promise<void> {
    const { activation } = this.#transaction;
    if (activation.rows === undefined || !activation.mayHaveSteps) return;
    const { thread } = this.#parts;
    const scope = new ActionScope(thread, this.#transaction);
    const nowMs = wallNowMs(thread.ports.clock);
    this.legacy = await loadLegacySteps(this.#parts, scope, this.record.id, nowMs);
    activation.mayHaveSteps = this.legacy !== undefined;
    if (this.legacy?.failures) this.record = { ...this.record, keySuffix: this.legacy.failures };
  }

  async #write(): Promise<void> {
    const { thread, committer } = this.#parts;
    const transaction = this.#transaction;
    try {
      await committer.commitDuring(transaction, (write) => this.#fill(write));
    } catch (error) {
      for (const entry of this.#writing) this.#changed.add(entry);
      throw error;
    }
    // The action would take the disk's error for that of its step.
    for (let failures = 0; !(await this.#isSafe().catch(() => false)); failures++) {
      transaction.checkOpen();
      await pause(thread, retryDelayMs(failures));
    }
    transaction.checkOpen();
    this.#written ??= this.record;
  }

  /** Resolves when the writes so far are on disk, with whether the agent's next node would have them too. */
  async #isSafe(): Promise<boolean> {
    const { thread, callMain } = this.#parts;
    await committed(thread);
    if (!thread.plan.hasNodes) return true;
    await callMain({ type: "confirm" });
    // The last states of a sector that is leaving may have been read already.
    const { placement, topology } = thread.view;
    const coordinator = coordinatorOfName(topology, this.#transaction.activation.name);
    return placement[coordinator] === thread.view.thread;
  }

  #fill(write: Transaction): void {
    const { record } = this;
    const { activation } = write;
    activation.runs ??= new KeptRuns();
    const { runs } = activation;
    const rows = new RunRows(this.#parts, write);
    this.#writing = this.#changed;
    this.#changed = new Set();
    for (const entry of this.#writing) rows.writeEntry(record.id, entry);
    if (runs.open === record) return;
    rows.write(record, this.#call);
    const mark = (table: ScheduleTable): ScheduleTable => withRuns(table, true, record.startedMs);
    if (runs.open === undefined) write.newSchedule = mark(activation.schedule);
    write.whenCommitted(() => {
      this.#call = undefined;
      runs.set(record);
    });
  }

  /** Writes what is left of the history, and the run's last `record`, in the transaction that ends its turn. */
  keep(last: Transaction, record: RunRecord): void {
    const rows = new RunRows(this.#parts, last);
    rows.write(record, this.#call);
    for (const entry of [...this.#writing, ...this.#changed]) rows.writeEntry(record.id, entry);
  }
}
