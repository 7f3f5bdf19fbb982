import { createHash } from "node:crypto";
import { wallNowMs } from "../../platform/clock.ts";
import { isOneWay } from "../stores/store-outages.ts";
import { ActionScope } from "../tables/action-scope.ts";
import { AgentTable, type TableParts } from "../tables/agent-table.ts";
import { committed, type NamedThread, pause, retryDelayMs, thawed } from "../thread.ts";
import { Transaction } from "../transaction.ts";

const TABLE = "#steps";
/** The steps of a call that was cut off and never repeated are deleted after this time, ms. */
const KEEP_MS = 7 * 86_400_000;
/** Rows of other calls that one call reads. */
const SAMPLE = 4;
/** The row that counts how often a call with an idempotency key has failed. */
const FAILURES = "failures";

/** How a step has ended. */
export interface StepRow {
  readonly name: string;
  /** Among the steps of its call, if they had run one at a time until then. */
  readonly position?: number | undefined;
  /** It still counts when a scheduled call is retried after an error. */
  readonly isFinal?: boolean;
  readonly value?: unknown;
  /** The JSON of `describeError`. */
  readonly error?: string;
}

type StoredRow = StepRow & { readonly atMs: number };

/** The dependencies of {@link StepLog}. */
export interface StepParts extends TableParts {
  readonly thread: NamedThread;
  readonly committer: { commitRows(rows: Transaction, during: Transaction): Promise<void> };
}

/** A short hash that is safe in URLs and headers. */
export function digestOf(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("base64url").slice(0, 22);
}

/** The finished steps of one call. They are rows of its agent, which commit while the action is still running. */
export class StepLog {
  /** By id, the steps of earlier runs, once they are loaded. */
  readonly earlier: Map<string, StepRow> = new Map();
  readonly #parts: StepParts;
  readonly #transaction: Transaction;
  readonly #call: string;
  /** The rows to delete when the call ends, and whether each is final. */
  readonly #rows = new Map<string, boolean>();
  #hasOthers = true;
  #loaded: Promise<void> | undefined;
  #begun: Promise<void> | undefined;
  #written: Promise<unknown> = Promise.resolve();

  /** `call` is a digest that identifies the call. */
  constructor(parts: StepParts, transaction: Transaction, call: string) {
    this.#parts = parts;
    this.#transaction = transaction;
    this.#call = call;
  }

  /** How often the call has failed, according to {@link countFailure}. */
  get failures(): number {
    return Number(this.earlier.get(FAILURES)?.value ?? 0);
  }

  /** Rejects with MESH_STORE. */
  load(): Promise<void> {
    this.#loaded ??= this.#load();
    return this.#loaded;
  }

  async #load(): Promise<void> {
    const { activation } = this.#transaction;
    const scope = new ActionScope(this.#parts.thread, this.#transaction);
    const table = new AgentTable<string, StoredRow>(this.#parts, scope, TABLE);
    let rows = activation.mayHaveSteps ? await table.list({ limit: SAMPLE }) : [];
    this.#hasOthers = rows.length === SAMPLE;
    if (this.#hasOthers) {
      // Keys are hashes, so the rows after its own are a random sample in which to look for expired ones.
      const end = `${this.#call}~`;
      rows = (
        await Promise.all([
          table.list({ from: this.#call, to: end }),
          table.list({ from: end, limit: SAMPLE }),
        ])
      ).flat();
    }
    if (rows.length === 0) activation.mayHaveSteps = false;
    for (const [key, row] of rows) {
      const isOwn = key.startsWith(this.#call);
      if (isOwn) this.earlier.set(key.slice(this.#call.length), row);
      if (isOwn || this.#nowMs() - row.atMs > KEEP_MS)
        this.#rows.set(key, isOwn && row.isFinal === true);
      else this.#hasOthers = true;
    }
  }

  /**
   * Loads, and resolves when a crash cannot undo what led to the call. A turn may run before its message or schedule
   * entry is on disk. If that were lost, the call would be made anew, and its steps would run again under other ids.
   */
  begin(): Promise<void> {
    this.#begun ??= this.load().then(async () => {
      const { thread } = this.#parts;
      if (thread.journal === undefined) return;
      await thawed(thread);
      while (!thread.journal.includeOtherThreads()) {
        await pause(thread, 1);
        this.#transaction.checkOpen();
      }
      await this.#onDisk();
    });
    return this.#begun;
  }

  /** A caller gets the disk's error. A one-way call waits, or its action would take that for the step's own failure. */
  async #onDisk(): Promise<void> {
    const { thread } = this.#parts;
    for (let failures = 0; ; failures++) {
      try {
        return await committed(thread);
      } catch (error) {
        this.#transaction.checkOpen();
        if (!isOneWay(thread, this.#transaction.cell)) throw error;
        await pause(thread, retryDelayMs(failures));
      }
    }
  }

  /** Resolves when a crash cannot lose the row. Rejects if it cannot be stored, or the action has ended. */
  async add(id: string, row: StepRow): Promise<void> {
    const { activation, kind, cell } = this.#transaction;
    const write = new Transaction(activation, kind, cell);
    this.#set(write, id, row);
    this.#rows.set(this.#call + id, row.isFinal === true);
    // Each record builds on the one before.
    const written = this.#written.then(() =>
      this.#parts.committer.commitRows(write, this.#transaction),
    );
    this.#written = written.catch(() => {});
    await written;
    await this.#onDisk();
  }

  /** Deletes the rows in the transaction that ends the call. */
  clear(last: Transaction, keepsFinal: boolean): void {
    if (this.#rows.size === 0) return;
    const table = new AgentTable(this.#parts, last, TABLE);
    for (const [key, isFinal] of this.#rows) if (!(keepsFinal && isFinal)) table.delete(key);
    const { onCommit } = last;
    last.onCommit = () => {
      last.activation.mayHaveSteps = keepsFinal || this.#hasOthers;
      onCommit?.();
    };
  }

  /** Notes in `last` that the call has failed. */
  countFailure(last: Transaction): void {
    this.#set(last, FAILURES, { name: FAILURES, value: this.failures + 1 });
    this.#hasOthers = true;
  }

  #set(transaction: Transaction, id: string, row: StepRow): void {
    new AgentTable(this.#parts, transaction, TABLE).set(this.#call + id, {
      ...row,
      atMs: this.#nowMs(),
    });
    transaction.activation.mayHaveSteps = true;
  }

  #nowMs(): number {
    return wallNowMs(this.#parts.thread.ports.clock);
  }
}
