import { getEventListeners } from "node:events";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { RunEntryType } from "../../../base/api/named/runs.ts";
import type { RunningStep } from "../../../base/api/named/steps.ts";
import { errorText } from "../../../base/coordination/primitives/values.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { afterMicrotasks } from "../../../base/platform/scheduler.ts";
import { detachTurn, handleAbort } from "../caller-ties.ts";
import { fieldsOf } from "../calls/call-header.ts";
import type { EventHost } from "../events/event-host.ts";
import type { Mistakes } from "../mistakes.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { ByteString } from "../stores/ordered-keys.ts";
import { ActionScope } from "../tables/action-scope.ts";
import { committedRows } from "../tables/row-reader.ts";
import type { TableReader } from "../tables/table-reads.ts";
import type { Transaction } from "../transaction.ts";
import type { ChangeWatch, WatchedStep } from "./changes/change-watch.ts";
import { ScheduleIds } from "./changes/schedule-ids.ts";
import type { Rows } from "./changes/stored-changes.ts";
import { Children } from "./children.ts";
import { ambiguousStepError, displacedEntryError } from "./departure-errors.ts";
import { Departures } from "./departures.ts";
import { EntryTree } from "./entry-tree.ts";
import { firstDates } from "./first-values.ts";
import { RunHistory } from "./history.ts";
import type { Operation, Wait } from "./operation.ts";
import { OperationStarter } from "./operation-starter.ts";
import type { CustodyLog } from "./ordinary/custody-log.ts";
import type { OpenCall } from "./ordinary/open-call.ts";
import { earlyFailureError } from "./ordinary/rerun-errors.ts";
import { ReplayChecks } from "./replay-checks.ts";
import type { RetryCheck } from "./retry-check.ts";
import { RunCancellation } from "./run-cancellation.ts";
import { checkAwaited, checkHeldCalls } from "./run-mistakes.ts";
import { RunOutcomes } from "./run-outcomes.ts";
import { RunStorage, type StorageParts } from "./run-storage.ts";
import { keepingFor } from "./run-triggers.ts";
import { RunSignals } from "./signals.ts";
import { keyOf } from "./stored/kept-runs.ts";
import {
  digestOf,
  type Entry,
  isEffect,
  isReceipt,
  keyedRunId,
  RUN_FORMAT,
  type RunRecord,
  type StoredRun,
} from "./stored/records.ts";
import type { StoredErrors } from "./stored/stored-errors.ts";

/** A wait of at least this long is written when it begins, so that a replay waits only for the rest, ms. */
const LONG_WAIT_MS = 1000;

/** The reason with which a suspended run's timers are rejected. The action never sees it. */
const SUSPENDED = new Error("the run was suspended");

const invoke = (listener: () => void): void => listener();

/** The dependencies of {@link Run}. */
export interface RunParts extends StorageParts {
  readonly errors: StoredErrors;
  readonly mistakes: Mistakes;
  readonly events: Pick<EventHost, "emit">;
  /** Called when an action can be cancelled (`isNew`), and when it has become a run. */
  readonly onRun: (run: Run, isNew: boolean) => void;
  /** Called when a run begins a long wait. */
  readonly onLongWait: (run: Run) => void;
  readonly suspensions: {
    readonly isMeshStopping: boolean;
    /** `watch` is called when a run may have nothing to do for a while, and `forget` when the run has ended. */
    watch(run: Run): void;
    forget(run: Run): void;
  };
}

/** The {@link Run} of the running action. Throws MESH_ACTION_ENDED. */
export function runOf(parts: RunParts, transaction: Transaction): Run {
  transaction.checkOpen();
  transaction.run ??= new Run(parts, transaction);
  return transaction.run as Run;
}

/**
 * One attempt of a call that awaits something through `ctx`. Once its history is kept (`run-triggers.ts`), every
 * outcome that the action has received is written before the next effect starts. Each awaited call creates one, so its
 * collections are created at their first use.
 */
export class Run {
  readonly transaction: Transaction;
  readonly history: RunHistory;
  readonly tree: EntryTree;
  readonly storage: RunStorage;
  readonly checks: ReplayChecks = new ReplayChecks(this);
  readonly starter: OperationStarter;
  readonly outcomes: RunOutcomes;
  readonly cancellation: RunCancellation = new RunCancellation(this);
  /** Names of operations whose requests have been seen to differ between attempts. */
  varying: Set<string> | undefined = undefined;
  /**
   * Set once a replay has taken an entry that was recorded for other arguments: the requests of such entries. If the
   * code then makes one of them, its earlier operation was a new one.
   */
  displaced: Set<string> | undefined = undefined;
  running: Set<RunningStep> | undefined = undefined;
  /** The steps and receives that the action would drop by ending now, each with the problem that this would be. */
  unawaited: Map<Promise<unknown>, () => string> | undefined = undefined;
  /** Checks for mistakes that are about to run, and that the end of the action must not skip. */
  openChecks: Set<() => void> | undefined = undefined;
  /** The run as an earlier attempt left it. */
  readonly stored: StoredRun | undefined;
  /**
   * Whether outcomes are recorded. False for a stream, which is never replayed, and for a `prepare`, which writes
   * nothing.
   */
  readonly isRecorded: boolean;
  /** Whether the call has become a run, which continues even if its caller stops waiting. */
  isRun = false;
  /** Whether the history is written for a later attempt. That is so for a run, and for some ordinary actions. */
  isKept = false;
  /** The open calls that the action has made as an ordinary one. An interruption stops them, and waits for their answers. */
  readonly ordinaryCalls: Set<OpenCall> = new Set();
  /** Set in a retry whose agent's state has changed. */
  retryCheck: RetryCheck | undefined = undefined;
  /** Whether this attempt began because the caller resent the call after the run had failed. */
  isRepeat = false;
  /**
   * Whether the run was resumed after a crash, before the message that started it was redelivered. That message may
   * still arrive.
   */
  awaitsMessage = false;
  /** Why the runtime has failed the run, such as code that no longer matches the history. Only an operator retries it. */
  departure: MeshError | undefined = undefined;
  /** The number of entries in the run's history. */
  size = 0;
  /** The bytes of the outcomes and signals in the run's history. */
  bytes = 0;
  /** Whether this attempt has begun a wait that is long enough to be stored. */
  hasLongWait = false;
  /** The number of running steps with `cancellable: false`, including nested ones. */
  uncancellableSteps = 0;
  /**
   * Whether an operation of the run has failed because the mesh is stopping, and waits to be retried after the next
   * start.
   */
  isHeldByStop = false;
  /** When the next scheduled call that would cancel this run is due, ms since the epoch. */
  interruptDueMs: number = Number.POSITIVE_INFINITY;
  /** Listeners that are called before the action begins another operation. */
  beforeOperation: Set<() => void> | undefined = undefined;
  /** Is told of each change of the transaction. Undefined until the first step or tool begins. */
  changes: ChangeWatch | undefined = undefined;
  readonly #parts: RunParts;
  readonly #sinceMs: number;
  #hasNewOutcome = false;
  #id: string | undefined;
  #changedBy: Set<Entry> | undefined;
  #scheduleIds: ScheduleIds | undefined;
  #children: Children | undefined;
  #onEnd: (() => void)[] | undefined;
  #signals: RunSignals | undefined;

  constructor(parts: RunParts, transaction: Transaction, stored?: StoredRun) {
    const { activation, kind, action, signal } = transaction;
    this.#parts = parts;
    this.transaction = transaction;
    this.stored = stored;
    this.storage = new RunStorage(parts, this);
    this.outcomes = new RunOutcomes(parts, this);
    this.starter = new OperationStarter(parts, this);
    this.#sinceMs = parts.thread.context.nowMs;
    this.isRecorded = signal === undefined && !(activation.isPrepared && kind.phases.has(action));
    this.tree = new EntryTree(this.isRecorded);
    for (const entry of stored?.entries ?? []) {
      this.tree.entriesIn(entry.parent).push(entry);
      this.bytes += ((entry.bytes ?? entry.payload)?.length ?? 0) + (entry.changeList?.length ?? 0);
      // An effect's entry is written before the effect starts, so a stored entry counts as at least one attempt.
      if (entry.seen !== undefined) entry.attempts ||= 1;
      this.size = entry.position + 1;
    }
    const { cell } = transaction;
    this.history = new RunHistory(
      this,
      { entries: this.tree.entriesIn(-1), id: () => this.id, depth: 0 },
      {
        departures: stored
          ? new Departures(stored, this.checks.hasStateChanged())
          : Departures.NONE,
        depart: (missing, instead) => this.checks.depart(missing, instead),
        departAmbiguous: ({ name }) => this.fail(ambiguousStepError(transaction, name)),
        departDisplaced: (operation) => this.fail(displacedEntryError(transaction, operation)),
        mayInterrupt: () => this.uncancellableSteps === 0 && this.#stopCalls(),
        onReplayed: (entry) => this.retryCheck?.onReplayed(entry),
        onInterrupted: (isFinal) => this.cancellation.onInterrupted(isFinal),
        onNewOutcome: () => {
          this.#hasNewOutcome = true;
          this.checks.checkSuspendedState();
        },
        onWaiting: () => {
          this.#checkHeldCalls();
          if (this.hasLongWait) parts.suspensions.watch(this);
        },
        isListening: () => getEventListeners(cell.signal, "abort").length > 0,
        abortSignal: (error) => {
          // The listeners are the action's, whichever step's code has led here.
          if (!cell.signal.aborted)
            this.within(undefined, () => cell.more.controller?.abort(error));
        },
      },
    );
  }

  /** The run's id, which is the same for every attempt, on any node. */
  get id(): string {
    this.#id ??= this.stored?.record.id;
    if (this.#id !== undefined) return this.#id;
    const { activation, action, header, originId } = this.transaction;
    const key = keyOf(header);
    const call = [originId, !this.isRecorded && activation.isPrepared];
    this.#id =
      key === undefined
        ? digestOf(JSON.stringify([activation.name, action, call]))
        : keyedRunId(activation.name, action, key);
    return this.#id;
  }

  get codec(): StateCodec {
    return this.#parts.codec;
  }

  get mistakes(): Mistakes {
    return this.#parts.mistakes;
  }

  get events(): RunParts["events"] {
    return this.#parts.events;
  }

  /** The tools whose changes the transaction has. */
  get changedBy(): Set<Entry> {
    this.#changedBy ??= new Set();
    return this.#changedBy;
  }

  /** The format in which the run began. Its code is not refused for what that format allowed. */
  get format(): number {
    return this.stored?.record.format ?? RUN_FORMAT;
  }

  /** Whether its steps may change the transaction. */
  get isFormer(): boolean {
    return this.format === 1;
  }

  /** Whether this is a direct call that is no run. Its tasks wait for no agent. */
  get isImpatient(): boolean {
    return !this.isRun && !(this.isRecorded && keyOf(this.transaction.header) !== undefined);
  }

  /** Whether an earlier attempt was that of an ordinary action. */
  get isRerun(): boolean {
    return this.stored?.record.status === "ordinary";
  }

  /** Runs `work`, whose changes count as those of `step`, or else of the action. */
  within<T>(step: WatchedStep | undefined, work: () => T): T {
    return this.changes === undefined ? work() : this.changes.within(step, work);
  }

  nextScheduleId(): number | undefined {
    const { codec, stored, transaction } = this;
    this.#scheduleIds ??=
      stored && new ScheduleIds(codec, stored, transaction.activation.schedule.lastId);
    return this.#scheduleIds?.next();
  }

  committedRows(keys: readonly ByteString[]): Promise<Rows> {
    const { thread, store } = this.#parts;
    const scope = new ActionScope(thread, this.transaction);
    return scope.readStore(() => committedRows(store, scope.activation, keys));
  }

  get children(): Children {
    this.#children ??= new Children(this.#parts, this);
    return this.#children;
  }

  get signals(): RunSignals {
    this.#signals ??= new RunSignals(this);
    return this.#signals;
  }

  /** The names of the signals that the run waits for now. */
  get awaitedSignals(): readonly string[] {
    return this.#signals?.awaited ?? [];
  }

  get isMeshStopping(): boolean {
    return this.#parts.suspensions.isMeshStopping;
  }

  get hasNodes(): boolean {
    return this.#parts.thread.plan.hasNodes === true;
  }

  /** Whether this attempt continues the run's first one, which a crash or a suspension has ended. */
  get wasCutOff(): boolean {
    return this.stored?.record.status === "open" && this.stored.record.failures === 0;
  }

  /** Whether the action is running code that an earlier attempt may have run too. */
  get isRepeating(): boolean {
    return this.stored !== undefined && !this.#hasNewOutcome;
  }

  /**
   * Whether the run may have changed something outside its transaction, or has waited for long. A repeat of its call
   * must then continue the history or get its outcome, instead of starting over.
   */
  get hasEffects(): boolean {
    if (this.hasLongWait || this.storage.log?.record.wasSuspended) return true;
    // The parent may have been told that this child is stored, and would take a missing outcome for a deletion.
    if (fieldsOf(this.stored?.call.header).parentRun !== undefined) return true;
    const isChange = ({ type, isUnchanged, error }: Entry): boolean =>
      isEffect(type) && !(isUnchanged && error === undefined);
    return this.history.entries.some((entry) => isChange(entry) || isReceipt(entry));
  }

  /** Runs an ordinary action again, whose history was kept in custody. */
  rerun(log: CustodyLog, { record }: StoredRun): void {
    this.isKept = true;
    this.storage.custodyLog = log;
    if (record.dateMs !== undefined) firstDates.set(this.transaction, record.dateMs);
    this.#becomeCancellable();
  }

  /** Continues a history from its agent's rows. `isAccepted` is true if an operator accepts what has changed since. */
  resume(stored: StoredRun, isAccepted: boolean): void {
    const { record } = stored;
    this.storage.reopen(record);
    this.checks.onResumed(stored, isAccepted);
    // The run was woken early. Store that, so that after a crash it does not stay suspended until its old wake time.
    if ((record.wakeMs ?? 0) > this.wallMs()) void this.storage.flushSoon();
    // Set this before `#becomeRun` scans the mailbox, which again has the interrupting call that cancelled the run.
    this.cancellation.isCancelled = record.isCancelled === true;
    if (this.isRerun) this.#keepHistory();
    else this.#becomeRun();
    this.cancellation.redeliver(record);
  }

  /**
   * Resolves with the result of a resumed action, once the action has replayed its whole history.
   */
  async replay(result: unknown): Promise<unknown> {
    const value = await result;
    await this.history.replayed();
    return value;
  }

  /** Cancels the calls of other agents that were made inside a step, and resolves when they have ended. */
  async stopChildrenIn(step: Entry): Promise<void> {
    const inside = this.tree.allIn(step);
    await this.#children?.stopWhere((entry) => inside.has(entry));
  }

  /** Whether an earlier attempt was cut off while it cancelled a call inside a step, before that call's own timeout. */
  wasStoppingChildIn(step: Entry): boolean {
    if (this.stored === undefined) return false;
    return [...this.tree.allIn(step)].some(
      ({ isStopping, dueMs = Number.POSITIVE_INFINITY }) => isStopping && dueMs > this.wallMs(),
    );
  }

  /**
   * Lets the history continue, for example with a pending interruption, after the action's queued microtasks have run.
   */
  continueSoon(): void {
    afterMicrotasks(() => {
      this.history.continue();
      this.nudge();
    });
  }

  /**
   * Called when an operation begins to wait for `delayMs`. Stores the start of a long wait, so that after a crash the
   * run waits only for the remaining time.
   */
  onIdle({ entry }: Wait, delayMs: number): void {
    if (!this.isRun || delayMs < LONG_WAIT_MS) return;
    this.hasLongWait = true;
    this.storage.openLog();
    if (entry !== undefined) this.touch(entry);
    this.#parts.suspensions.watch(this);
    this.#parts.onLongWait(this);
    // Wait 1 ms, so that an immediate suspension, which writes the same data, can go first.
    this.later(1, () => this.transaction.isOver || this.storage.flushSoon());
    if (this.transaction.sends !== undefined) afterMicrotasks(() => this.#checkHeldCalls());
  }

  #checkHeldCalls(): void {
    const { sends, isOver, waits } = this.transaction;
    if (sends === undefined || isOver || waits.open > 0 || !this.isRun || this.isFormer) return;
    checkHeldCalls(this, sends, this.history.idleEntries);
  }

  /** Calls `then` when this attempt has ended. */
  onEnd(then: () => void): void {
    this.#onEnd ??= [];
    this.#onEnd.push(then);
  }

  /** Records an operation in `history`, or replays it. */
  perform(operation: Operation, history: RunHistory = this.history): Promise<unknown> {
    this.beforeOperation?.forEach(invoke);
    if (!this.isRun && this.isRecorded) {
      const keeping = keepingFor(this.#parts.thread, this.transaction, operation, this.isKept);
      if (keeping === "run") this.#becomeRun();
      else if (keeping === "history" && !this.isKept) this.#keepHistory();
    }
    return history.perform(operation);
  }

  /** Stops the calls of other agents, and returns whether all of them have ended. */
  #stopCalls(): boolean {
    for (const call of this.ordinaryCalls) call.interrupt();
    return this.children.stopAll() && this.ordinaryCalls.size === 0 && !this.starter.isResumingCall;
  }

  /** From now on, the action can be cancelled: by an interrupting call, or by its caller's abort. */
  #becomeCancellable(): void {
    const { cell } = this.transaction;
    handleAbort(cell, () => this.cancellation.cancel());
    // The calling action has cancelled this one before it had a history, which has only aborted the signal.
    if (cell.extras?.controller?.signal.reason?.code === "MESH_CANCELLED")
      this.cancellation.cancel();
    this.#parts.onRun(this, true);
  }

  #keepHistory(): void {
    this.isKept = true;
    this.storage.keepInCustodyIfLocal();
    this.#becomeCancellable();
  }

  #becomeRun(): void {
    const { cell, isAborted } = this.transaction;
    const isNew = !this.isKept;
    this.isRun = true;
    this.isKept = true;
    this.storage.onRun();
    // A run outlives its caller's timeout, so replace a signal that this timeout has already aborted.
    if (!isAborted && cell.extras?.controller?.signal.aborted) cell.extras.controller = undefined;
    detachTurn(cell);
    if (isNew) this.#becomeCancellable();
    else this.#parts.onRun(this, false);
  }

  /**
   * The history for a new attempt of a step or tool. If the previous attempt `hasFailed`, only its final outcomes are
   * replayed.
   */
  historyIn(
    { entry, history }: Wait,
    hasFailed: boolean,
    reader: TableReader & { readonly watched: WatchedStep | undefined },
  ): RunHistory {
    const step = entry as Entry;
    if (hasFailed) this.tree.rollBack(this, step);
    const entries = this.tree.entriesIn(step.position);
    const depth = history.depth + 1;
    const id = (): string => step.id as string;
    return new RunHistory(this, { entries, id, depth, step, watched: reader.watched, reader });
  }

  add(parent: number, type: RunEntryType, name: string): Entry {
    const { nowMs } = this.#parts.thread.context;
    const entry: Entry = {
      position: this.size++,
      parent,
      type,
      name,
      startedMs: this.wallMs(),
      elapsedMs: Math.round(nowMs - this.#sinceMs),
      attempts: 0,
    };
    this.touch(entry);
    return entry;
  }

  /** Has the next write store `entry`. */
  touch(entry: Entry): void {
    this.storage.touch(entry);
  }

  /** Calls `onTimer` after `delayMs`. Returns a function that cancels the timer. */
  later(delayMs: number, onTimer: () => void): () => void {
    return this.#parts.thread.later(delayMs, onTimer);
  }

  /** Tells the thread that an action has continued. */
  nudge(): void {
    this.#parts.thread.context.touch();
    this.#parts.thread.context.nudge();
  }

  /** The error with which an attempt ends that has thrown `error`. A refusal must not hide an earlier attempt's calls. */
  errorFor(error: unknown): unknown {
    const { action, activation } = this.transaction;
    this.openChecks?.forEach(invoke);
    if (this.departure !== undefined) return this.departure;
    const skipped = this.isRerun ? this.history.skipped(false) : undefined;
    return skipped ? earlyFailureError(action, activation.name, skipped, error) : error;
  }

  /** The version and a digest of its agent's committed state. */
  stateMark(): NonNullable<RunRecord["state"]> {
    const { activation, kind } = this.transaction;
    return [kind.version, digestOf(this.codec.copyOf(activation.committedState(), "state"))];
  }

  /** Fails the run, because `error` keeps a replay from making the changes of a finished step or tool again. */
  failRestoring({ type, name }: Entry, error: unknown): void {
    this.refuse(
      "MESH_STEP_CHANGES",
      `cannot restore the changes of the ${type} ${JSON.stringify(name)}: ${errorText(error)}; check what it has done, and cancel the run`,
    );
  }

  /** Fails the run for a mistake of its code, and returns the error. `problem` continues "ACTION of AGENT". */
  refuse(code: string, problem: string): MeshError {
    const { action, activation } = this.transaction;
    return this.fail(new MeshError(code, `${action} of ${activation.name} ${problem}`));
  }

  /** Ends the turn past any `catch`. The action gets no further outcome. */
  fail(error: MeshError): MeshError {
    if (this.departure !== undefined) return this.departure;
    const { transaction } = this;
    this.departure = error;
    transaction.isAbandoned = true;
    // The code that has made the mistake may still be running, and must not find its transaction rolled back.
    queueMicrotask(() => {
      transaction.waits.deadline?.endTurn(error);
      this.nudge();
    });
    return error;
  }

  /**
   * Ends the attempt. Calls that the action made without awaiting them are still sent. If `hasFailed`, drops the
   * outcomes that the next attempt must not replay. Otherwise throws the {@link departure}, if the run has one.
   */
  close(hasFailed: boolean): void {
    // The fallback of a hook that has failed closes the hook's run again.
    if (!hasFailed && !this.transaction.isOver) {
      this.openChecks?.forEach(invoke);
      if (this.isRecorded && !this.isFormer) checkAwaited(this);
      if (this.departure !== undefined) throw this.departure;
      // A child that stores no result counts as cancelled, so it must not have an effect now.
      if (!this.transaction.isUnchangedCall) this.history.dropInterruption();
    }
    this.history.close();
    this.#end();
    this.starter.close(hasFailed);
    if (hasFailed) this.tree.rollBack(this);
  }

  /**
   * Ends an idle attempt without settling what the action awaits. The action never continues, and is garbage-collected.
   */
  abandon(): void {
    this.checks.beforeSuspension();
    this.history.suspend();
    this.#end();
    this.transaction.cell.ownTimers?.rejectSleeps(SUSPENDED);
  }

  #end(): void {
    this.retryCheck?.close();
    this.changes?.close();
    if (this.hasLongWait) this.#parts.suspensions.forget(this);
    for (const then of this.#onEnd?.splice(0) ?? []) then();
  }

  /** The current wall-clock time, ms since the epoch. */
  wallMs(): number {
    return Math.round(wallNowMs(this.#parts.thread.ports.clock));
  }
}
