import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import { wallNowMs } from "../../platform/clock.ts";
import { ActionScope } from "../tables/action-scope.ts";
import { committed, committedSoon, pause, retryDelayMs } from "../thread.ts";
import type { SideCommitter, Transaction } from "../transaction.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { KeptRuns } from "./kept-runs.ts";
import { type LegacySteps, loadLegacySteps } from "./legacy-steps.ts";
import { type Entry, type RunCall, type RunRecord, withRuns } from "./records.ts";
import { RunRows } from "./run-rows.ts";

/** Outcomes in one commit, besides the last, bytes. One outcome may have 15 MiB, and a commit's rows 16 MiB. */
const BATCH_BYTES = 512 * 1024;
/** What an entry takes besides its outcome and name, bytes. */
const ENTRY_BYTES = 256;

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
}

/** Writes the rows of one run while its action runs. Each flush has all that has happened so far. */
export class RunLog {
  /** As the next write will have it. */
  record: RunRecord;
  legacy: LegacySteps | undefined = undefined;
  readonly #parts: LogParts;
  readonly #transaction: Transaction;
  /** Until it is written. */
  #call: RunCall | undefined;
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
  }

  /** Whether the run has rows. */
  get isStored(): boolean {
    return this.#call === undefined;
  }

  touch(entry: Entry): void {
    this.#changed.add(entry);
  }

  /** Whether {@link keep} could write all that is not on disk yet. */
  get isNearlyWritten(): boolean {
    return this.#flushes === 0 && batchOf(this.#changed).length === this.#changed.size;
  }

  /** Adds a record of another origin to the next write. */
  addRecord(record: RunRecord): void {
    this.#others.push(record);
  }

  /**
   * Resolves when no crash can undo the history so far, or what led to the call. It waits out a failing disk or store.
   * Rejects with MESH_ACTION_ENDED or MESH_TABLE_LIMIT.
   */
  flush(): Promise<void> {
    const write = (): Promise<void> => {
      this.#next = undefined;
      return this.#write().finally(() => this.#flushes--);
    };
    if (this.#next === undefined) this.#flushes++;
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
    const { thread } = this.#parts;
    const transaction = this.#transaction;
    await this.#commitAll();
    // The action would take the disk's error for that of its step.
    for (let failures = 0; !(await this.#isSafe().catch(() => false)); failures++) {
      transaction.checkOpen();
      await pause(thread, retryDelayMs(failures));
    }
    transaction.checkOpen();
  }

  async #commitAll(): Promise<void> {
    const { thread, committer } = this.#parts;
    for (let failures = 0, hasMore = true; hasMore; ) {
      try {
        await committer.commitDuring(this.#transaction, (write) => {
          this.#fill(write);
          hasMore = this.#changed.size > 0;
        });
        this.#writing = [];
      } catch (error) {
        for (const entry of this.#writing) this.#changed.add(entry);
        // The store has to take the agent's earlier rows first.
        if (Object(error).code !== "MESH_STORE") throw error;
        hasMore = true;
        await pause(thread, retryDelayMs(failures++));
      }
    }
  }

  /** Resolves when the writes so far are on disk, with whether the agent's next node would have them too. */
  async #isSafe(): Promise<boolean> {
    const { thread, callMain } = this.#parts;
    // Without a journal, only the commit keeps the write from being lost with the worker.
    await (thread.journal === undefined ? committed(thread) : committedSoon(thread));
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
    this.#writing = batchOf(this.#changed);
    for (const entry of this.#writing) {
      this.#changed.delete(entry);
      rows.writeEntry(record.id, entry);
    }
    this.#writeOthers(write, rows);
    if (runs.open === record) return;
    rows.write(record, this.#call);
    if (runs.open === undefined || runs.open.wakeMs !== undefined)
      write.newSchedule = withRuns(activation.schedule, true, record);
    write.whenCommitted(() => {
      this.#call = undefined;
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
    const left = new Set([...this.#writing, ...this.#changed]);
    const fitting = new Set(batchOf(left));
    // No effect has followed these outcomes, so the next attempt may get the rest again.
    const withoutOutcome = {
      order: undefined,
      bytes: undefined,
      value: undefined,
      error: undefined,
    };
    for (const entry of left)
      rows.writeEntry(record.id, fitting.has(entry) ? entry : { ...entry, ...withoutOutcome });
  }
}

/** The entries for one commit. Outcomes go in their order, so a crash between two commits leaves none out. */
function batchOf(changed: ReadonlySet<Entry>): Entry[] {
  const orderOf = ({ order = Number.MAX_SAFE_INTEGER }: Entry): number => order;
  const entries = [...changed].sort((a, b) => orderOf(a) - orderOf(b));
  let bytes = 0;
  const end = entries.findIndex((entry) => {
    const isFull = bytes > BATCH_BYTES;
    bytes += sizeOf(entry);
    return isFull;
  });
  return end < 0 ? entries : entries.slice(0, end);
}

function sizeOf({ name, bytes, error, value, selection = [] }: Entry): number {
  const text = typeof value === "string" ? Buffer.byteLength(value) : 0;
  const keys = selection.reduce((sum, key) => sum + Buffer.byteLength(key), 0);
  return ENTRY_BYTES + name.length + text + keys + (bytes?.length ?? 0) + (error?.length ?? 0);
}
