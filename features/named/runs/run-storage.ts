import { argumentsOf, type Call } from "../../../base/api/named/call.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import { withoutHeader } from "../calls/call-header.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";
import { isTimer } from "./entry-timers.ts";
import { drawnSeedOf, firstDates } from "./first-values.ts";
import { firstRecord, ordinaryRecord, reopenedRecord } from "./opening-records.ts";
import type { Wait } from "./operation.ts";
import type { CustodyLog } from "./ordinary/custody-log.ts";
import type { CustodyLogs } from "./ordinary/custody-logs.ts";
import { sealCall } from "./ordinary/sealed-calls.ts";
import { inputOf } from "./schema-output.ts";
import { keyOf } from "./stored/kept-runs.ts";
import {
  type Entry,
  MAX_ORDINARY_BYTES,
  type RunCall,
  type RunRecord,
  type StoredRun,
} from "./stored/records.ts";
import { ENTRY_BYTES, type LogParts, RunLog } from "./stored/run-log.ts";

/** The dependencies of {@link RunStorage}. */
export interface StorageParts extends LogParts {
  readonly custodyLogs: CustodyLogs;
}

/** What the storage needs of its `Run`, which documents the members. */
interface StoringRun {
  readonly id: string;
  readonly transaction: Transaction;
  readonly codec: StateCodec;
  readonly stored: StoredRun | undefined;
  readonly history: { readonly entries: readonly Entry[] };
  readonly tree: { readonly all: readonly Entry[] };
  readonly size: number;
  readonly bytes: number;
  readonly isRun: boolean;
  readonly isKept: boolean;
  readonly isRerun: boolean;
  readonly wasCutOff: boolean;
  readonly hasNodes: boolean;
  wallMs(): number;
}

/** Writes what a later attempt needs: the history, the record and the call. They go to the agent's rows, or to custody. */
export class RunStorage {
  /** Set if the history is or was kept in custody. */
  custodyLog: CustodyLog | undefined = undefined;
  readonly #parts: StorageParts;
  readonly #run: StoringRun;
  readonly #storedArguments: Uint8Array | undefined;
  #log: RunLog | undefined;

  constructor(parts: StorageParts, run: StoringRun) {
    this.#parts = parts;
    this.#run = run;
    if (run.stored !== undefined && !run.isRerun)
      this.#storedArguments = parts.codec.copyOf(run.stored.call.args, "arguments");
  }

  /** Undefined until the run has something to write. */
  get log(): RunLog | undefined {
    return this.#log;
  }

  /** Whether the history is kept in its agent's rows, and so outlasts the process. Its calls then have keys. */
  get writesRows(): boolean {
    return (
      this.#run.isRun ||
      this.#log !== undefined ||
      (this.#run.isKept && this.custodyLog === undefined)
    );
  }

  /** `ctx.now()` before the first outcome of the action, or of its `step`. */
  firstDateMs(step: Entry | undefined): number {
    const run = this.#run;
    if (step !== undefined) {
      step.innerDateMs ??= run.wallMs();
      this.touch(step);
      return step.innerDateMs;
    }
    const record = this.#log?.record;
    if (record?.dateMs !== undefined) return record.dateMs;
    // A stored run may lack its date.
    const earlierMs = run.wasCutOff ? record?.startedMs : firstDates.get(run.transaction);
    const dateMs = earlierMs ?? run.wallMs();
    firstDates.set(run.transaction, dateMs);
    this.amend({ dateMs });
    return dateMs;
  }

  /** Changes fields of the run's record, to be stored by the next write. Does nothing if the run has no record yet. */
  amend(fields: Partial<RunRecord>): void {
    if (this.#log !== undefined) this.#log.record = { ...this.#log.record, ...fields };
  }

  /** Has the next write store `entry`. */
  touch(entry: Entry): void {
    if (this.#log !== undefined) this.#log.touch(entry);
    else if (!this.#run.isRun) this.custodyLog?.touch(entry);
  }

  /** Keeps the history in custody, if only a replaced worker can deliver the call again. */
  keepInCustodyIfLocal(): void {
    const run = this.#run;
    const { thread, custodyLogs } = this.#parts;
    const { cell, header } = run.transaction;
    // A call with a key, an operation, and a call whose agent can move to another node outlast this process.
    const isLocal =
      thread.view.custody.kindOf(cell.slot) === FrameKind.ASK &&
      keyOf(header) === undefined &&
      !run.hasNodes;
    if (isLocal && this.#log === undefined) {
      this.custodyLog = custodyLogs.open(cell);
      for (const entry of run.history.entries) this.touch(entry);
    }
  }

  /** Continues the rows of an earlier attempt, whose record is `record`. */
  reopen(record: RunRecord): void {
    const run = this.#run;
    const reopened = reopenedRecord(record, run.transaction);
    this.#setLog(run.isRerun ? ordinaryRecord(reopened, run.wallMs()) : reopened);
    this.custodyLog = this.#parts.custodyLogs.earlier(run.transaction.cell);
  }

  /** Call when the action has become a run. */
  onRun(): void {
    if (this.#log?.record.status === "ordinary") this.#log.becomeRun(this.call());
  }

  /** Writes the outcome of `wait` if a later attempt needs it. The action gets it only once it is in the rows. */
  writeOutcome(wait: Wait): void {
    const entry = wait.entry as Entry;
    const { type } = entry;
    // These outcomes need no immediate write: a called agent or custody keeps a call's answer, reads and sleeps are safe
    // to repeat, and a signal is already stored.
    const isAnswerKept = entry.id !== undefined || !(this.writesRows || wait.isFetched);
    if (type === "call" ? isAnswerKept : type === "read" || isTimer(type)) return;
    if (this.#log === undefined) {
      void this.flushSoon();
      // The action's next code may end the worker.
      if (wait.isFetched) this.#parts.thread.cycle.commitBetweenCycles();
      return;
    }
    wait.isWriting = true;
    const written = (): void => {
      wait.isWriting = false;
      wait.history.continue();
    };
    this.flush().then(written, written);
  }

  /** Writes the history so far, if it has a log. Never rejects. */
  async flushSoon(): Promise<void> {
    const { transaction } = this.#run;
    if (this.#log !== undefined) await this.flush().catch(() => {});
    else if (!this.#run.isRun)
      this.custodyLog?.write({
        dateMs: firstDates.get(transaction),
        seed: drawnSeedOf(transaction),
      });
  }

  /** Writes the history so far to the agent's rows. Resolves and rejects as {@link RunLog.flush} does. */
  async flush(): Promise<void> {
    const run = this.#run;
    const log = this.openLog();
    if (!run.isRun && run.bytes + run.size * ENTRY_BYTES > MAX_ORDINARY_BYTES)
      this.amend({ isIncomplete: true });
    await log.flush();
  }

  /** The log in the agent's rows, which this creates if there is none. */
  openLog(): RunLog {
    const run = this.#run;
    if (this.#log !== undefined) return this.#log;
    const { originId } = run.transaction;
    const call = run.isRun ? this.call() : { args: [], header: undefined, originId };
    const nowMs = run.wallMs();
    const startedMs = run.isRun ? nowMs : (run.history.entries[0]?.startedMs ?? nowMs);
    const first = { id: run.id, args: call.args, startedMs };
    const record = firstRecord(this.#parts, run.transaction, first);
    const log = this.#setLog(run.isRun ? record : ordinaryRecord(record, nowMs), call);
    for (const entry of run.tree.all) log.touch(entry);
    return log;
  }

  #setLog(record: RunRecord, call?: RunCall): RunLog {
    const { transaction } = this.#run;
    // The run's scheduled RESUME will be due at once. Mark it as running, so that it does not wake the agent again.
    transaction.activation.scheduledRun = transaction;
    this.#log = new RunLog(this.#parts, transaction, record, call);
    return this.#log;
  }

  /** Whether the arguments are those of an ordinary action, which nothing may store in the clear. */
  get hasSecretArguments(): boolean {
    return !this.#run.isRun || this.#run.stored?.call.sealed !== undefined;
  }

  /** Whether the call of `entry` may be a child, which stores its arguments. A step's always may, as in any run. */
  mayBeChild({ parent }: Entry): boolean {
    return !this.hasSecretArguments || parent >= 0;
  }

  /** The call as a run stores it. */
  call(): RunCall {
    const { transaction, stored, codec } = this.#run;
    const { header, originId } = transaction;
    const sealed = stored?.call.sealed;
    if (sealed !== undefined) return { args: [], header: undefined, originId, sealed };
    const args = this.arguments();
    const input = stored?.call.input ?? inputOf(transaction, codec, args);
    const call = { args, header, originId, input };
    return this.hasSecretArguments ? sealCall(this.#parts, call) : call;
  }

  /** The call's arguments, decoded again because the action may have changed its own. */
  arguments(): unknown[] {
    const { thread, codec } = this.#parts;
    if (this.#storedArguments) return codec.decode(this.#storedArguments) as unknown[];
    const { scheduled, operation, cell } = this.#run.transaction;
    if (scheduled !== undefined) return codec.decode(scheduled.call.args) as unknown[];
    const large = this.#parts.largeArguments.copyFor(this.#run.transaction.header);
    if (large !== undefined) return large;
    const call = operation ?? (thread.payloadReader.decodeSlot(cell.slot) as Call);
    return argumentsOf(withoutHeader(call));
  }
}
