import { coordinatorOfName } from "../../../../actors/thread/addresses.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { ActionScope } from "../../tables/action-scope.ts";
import { committed, committedSoon, pause, retryDelayMs } from "../../thread.ts";
import type { SideCommitter, Transaction } from "../../transaction.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import { KeptRuns } from "./kept-runs.ts";
import { type Entry, type RunCall, type RunRecord, withAbsence, withRuns } from "./records.ts";
import { RunRows } from "./run-rows.ts";
import { type LegacySteps, loadLegacySteps } from "./step-rows.ts";

/**
 * A commit takes no further entries once it has this many bytes of them. Its last outcome may add 15 MiB, and a
 * commit's rows are limited to 16 MiB.
 */
const BATCH_BYTES = 512 * 1024;
/** Approximate size of a stored entry without its outcome and name, bytes. */
export const ENTRY_BYTES = 256;

/** The dependencies of {@link RunLog}. */
export interface LogParts
  extends Pick<
    WorkerParts,
    | "thread"
    | "codec"
    | "catalog"
    | "table"
    | "store"
    | "onLocal"
    | "largeArguments"
    | "progress"
    | "callMain"
  > {
  readonly committer: SideCommitter;
  /** The worker's memory budget, which loads no further agents while too many runs wait for the journal. */
  readonly memory: { noteWritingRun(change: 1 | -1): void };
}

/** Writes the table rows of one run while its action is running. Each flush writes all changes so far. */
export class RunLog {
  /** The run's record, including changes that the next write will store. */
  record: RunRecord;
  legacy: LegacySteps | undefined = undefined;
  readonly #parts: LogParts;
  readonly #transaction: Transaction;
  /** The call that started the run; undefined once it has been written. */
  #call: RunCall | undefined;
  #isStored: boolean;
  #changed = new Set<Entry>();
  /** The entries of the write in progress. */
  #writing: Iterable<Entry> = [];
  /** Other records that commit with the next write. */
  readonly #others: RunRecord[] = [];
  #flushes = 0;
  #last: Promise<unknown> | undefined;
  #next: Promise<void> | undefined;

  /** `call` is undefined if an earlier attempt has written it. */
  constructor(parts: LogParts, transaction: Transaction, record: RunRecord, call?: RunCall) {
    this.#parts = parts;
    this.#transaction = transaction;
    this.record = record;
    this.#call = call;
    this.#isStored = call === undefined;
  }

  /** Whether the run has been written to its agent's tables. */
  get isStored(): boolean {
    return this.#isStored;
  }

  /** Makes the history of an ordinary action that of a run, with the next write. */
  becomeRun(call: RunCall): void {
    this.record = { ...this.record, status: "open", expiresMs: undefined, isIncomplete: undefined };
    this.#call = call;
  }

  touch(entry: Entry): void {
    this.#changed.add(entry);
  }

  /** Whether the unwritten entries fit into one commit, so that {@link keep} could write them all. */
  get isNearlyWritten(): boolean {
    return this.#flushes === 0 && batchOf(this.#changed).length === this.#changed.size;
  }

  /** Adds a record other than this run's, such as an interrupting call's verdict, to the next write. */
  addRecord(record: RunRecord): void {
    this.#others.push(record);
  }

  /**
   * Writes the history so far, and resolves when no crash can undo it or the commits that led to the run's call. Keeps
   * retrying while the disk or the store fails. Rejects with MESH_ACTION_ENDED or MESH_TABLE_LIMIT.
   */
  flush(): Promise<void> {
    const write = (): Promise<void> => {
      this.#next = undefined;
      return this.#write().finally(() => this.#countFlush(-1));
    };
    if (this.#next === undefined) this.#countFlush(1);
    this.#next ??= (this.#last ?? this.#loadLegacy()).then(write, write);
    this.#last = this.#next;
    return this.#next;
  }

  #countFlush(change: 1 | -1): void {
    this.#flushes += change;
    this.#parts.memory.noteWritingRun(change);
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
    const { thread } = this.#parts;
    const transaction = this.#transaction;
    await this.#commitAll();
    // Retry instead of rejecting, because the action would mistake a disk error for an error of its step.
    for (let failures = 0; !(await this.#isSafe().catch(() => false)); failures++) {
      transaction.checkOpen();
      await pause(thread, retryDelayMs(failures));
    }
    transaction.checkOpen();
  }

  async #commitAll(): Promise<void> {
    const { thread, committer } = this.#parts;
    for (let failures = 0, hasMore = true; hasMore;) {
      try {
        await committer.commitDuring(this.#transaction, (write) => {
          this.#fill(write);
          hasMore = this.#changed.size > 0 && !this.record.isIncomplete;
        });
        this.#writing = [];
      } catch (error) {
        for (const entry of this.#writing) this.#changed.add(entry);
        // MESH_STORE means that the agent's earlier rows must reach the store first, so wait and retry.
        if (Object(error).code !== "MESH_STORE") throw error;
        hasMore = true;
        await pause(thread, retryDelayMs(failures++));
      }
    }
  }

  /**
   * Waits until the writes so far are on disk. Resolves to whether a node that takes over the agent would have them
   * too.
   */
  async #isSafe(): Promise<boolean> {
    const { thread, callMain } = this.#parts;
    // Without a journal, wait for the end of the cycle, whose commit keeps the write from being lost if the worker
    // dies.
    await (thread.journal === undefined ? committed(thread) : committedSoon(thread));
    if (!thread.plan.hasNodes) return true;
    await callMain({ type: "confirm" });
    // If the sector is moving to another node, its states may already have been read for the move, without this write.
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
    this.#writing = record.isIncomplete ? [] : batchOf(this.#changed);
    for (const entry of this.#writing) {
      this.#changed.delete(entry);
      rows.writeEntry(record.id, entry);
    }
    this.#writeOthers(write, rows);
    // Each commit would otherwise create the agent, and no replay would undo that after a crash.
    const staysAbsent = record.status === "ordinary" && record.isFirst;
    if (runs.byId.get(record.id) === record && !staysAbsent) return;
    const call = this.#call;
    rows.write(record, call);
    const { schedule, revision } = activation;
    if (staysAbsent)
      write.newSchedule = withAbsence(schedule, revision + 1, [...runs.byId.values(), record]);
    else if (record.status === "ordinary") write.newSchedule = withRuns(schedule, true);
    else if (runs.open === undefined || runs.open.wakeMs !== undefined)
      write.newSchedule = withRuns(schedule, true, record);
    write.whenCommitted(() => {
      if (this.#call === call) this.#call = undefined;
      this.#isStored = true;
      runs.set(record);
    });
  }

  #writeOthers(write: Transaction, rows: RunRows): void {
    const others = [...this.#others];
    if (others.length === 0) return;
    for (const record of others) rows.write(record, undefined);
    write.whenCommitted(() => {
      this.#others.splice(0, others.length);
      for (const record of others) write.activation.runs?.set(record);
    });
  }

  /** Writes what is left of the history, and the run's `record`, in the transaction that ends its turn. */
  keep(last: Transaction, record: RunRecord, call: RunCall | undefined = this.#call): void {
    const rows = new RunRows(this.#parts, last);
    rows.write(record, call);
    if (record.isIncomplete) return;
    const left = new Set([...this.#writing, ...this.#changed]);
    const fitting = new Set(batchOf(left));
    // Entries that do not fit are written without their outcomes. No effect depended on those, so the next attempt may
    // run them again.
    const withoutOutcome = {
      order: undefined,
      bytes: undefined,
      value: undefined,
      error: undefined,
      changeList: undefined,
      changes: undefined,
      failures: undefined,
      jointChanges: undefined,
    };
    for (const entry of left) {
      if (fitting.has(entry)) rows.writeEntry(record.id, entry);
      // A finished effect has a row since before it began, and that row may have its outcome already.
      else if (!entry.isFinal) rows.writeEntry(record.id, { ...entry, ...withoutOutcome });
    }
  }
}

/**
 * The entries for one commit. Outcomes are written in the order in which the action got them, so a crash between two
 * commits leaves no gap.
 */
function batchOf(changed: ReadonlySet<Entry>): Entry[] {
  const orderOf = ({ order = Number.MAX_SAFE_INTEGER }: Entry): number => order;
  const entries = [...changed].sort((a, b) => orderOf(a) - orderOf(b));
  let bytes = 0;
  const end = entries.findIndex((entry) => {
    const isFull = bytes > BATCH_BYTES;
    bytes += sizeOfEntry(entry);
    return isFull;
  });
  return end < 0 ? entries : entries.slice(0, end);
}

/** The approximate size of a stored entry, bytes. */
export function sizeOfEntry(entry: Entry): number {
  const { name, changeList, changes, jointChanges, bytes, error, value, selection = [] } = entry;
  const text = typeof value === "string" ? Buffer.byteLength(value) : 0;
  const keys = selection.reduce((sum, key) => sum + Buffer.byteLength(key), 0);
  const encoded = [bytes, error, changeList, changes, jointChanges, entry.failures?.changes];
  return encoded.reduce(
    (sum, part) => sum + (part?.length ?? 0),
    ENTRY_BYTES + name.length + text + keys,
  );
}
