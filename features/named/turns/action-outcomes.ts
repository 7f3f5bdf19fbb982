import type { AgentCell } from "../../../actors/cell/cell.ts";
import { deadlineOf } from "../../../actors/cell/current-message.ts";
import { TurnEnd } from "../../../actors/cell/turn-end.ts";
import { describeError, summaryOf } from "../../../base/api/actor/error-details.ts";
import { MeshError, MeshStoppedError } from "../../../base/api/actor/errors.ts";
import { isRefusal, RefusalError } from "../../../base/api/actor/refusal.ts";
import { isConflict, ready } from "../../../base/api/actor/result.ts";
import { type Call, isWake } from "../../../base/api/named/call.ts";
import { ConflictError } from "../../../base/api/named/conflict-error.ts";
import { withoutSecrets } from "../../../base/api/secrets/error-copy.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { isThenable } from "../../../base/platform/promises.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import { countActionError } from "../action-counters.ts";
import type { Activation } from "../activation.ts";
import { operationConflict, reportConflict } from "../call-conflicts.ts";
import { isAwaited } from "../caller-ties.ts";
import { fieldsOf } from "../calls/call-header.ts";
import { errorReply, resultReply } from "../calls/calls.ts";
import type { LargeResults } from "../calls/large-results.ts";
import { undecided } from "../calls/undecided-errors.ts";
import type { KindEntry } from "../catalog.ts";
import { isOutage } from "../events/notices.ts";
import type { MemoryBudget } from "../loading/memory-budget.ts";
import type { ConcurrentReads } from "../reads/concurrent-reads.ts";
import { statusOfOpen } from "../runs/calls/child-answers.ts";
import {
  type Fate,
  failOrdinary,
  failRun,
  fateOf,
  finishRun,
  isCancellation,
  needsOperator,
  suspendRun,
} from "../runs/endings/run-ending.ts";
import type { Run } from "../runs/run.ts";
import type { EarlyCalls } from "../runs/waiting/early-calls.ts";
import type { SignalDelivery } from "../runs/waiting/signal-delivery.ts";
import { RunSuspension } from "../runs/waiting/suspensions.ts";
import {
  afterRun,
  hasRetries,
  isFrequent,
  isPeriodic,
  withFirst,
  withRetry,
} from "../schedules/schedule-table.ts";
import { deadLetterCall, fitsDeadLetter } from "../schedules/scheduled-letters.ts";
import { fromStore, waitsOutOutages } from "../stores/store-outages.ts";
import type { NamedThread } from "../thread.ts";
import { Transaction } from "../transaction.ts";
import { keepUnchanged } from "../unchanged-agents.ts";
import { ActionDeadline } from "./action-deadline.ts";
import { commitQueue, type EnqueueCommit } from "./commit-queue.ts";
import { type Committer, PendingCommit } from "./committer.ts";
import type { ContextParts } from "./context.ts";
import type { StreamHost } from "./stream-host.ts";
import { tapFailure } from "./tapped-failure.ts";
import type { TurnAnswer, TurnResult, TurnSteps } from "./turn-result.ts";

/** Looks at the live state after an action, and returns the text of an incident if something is wrong with it. */
export type StateInspector = (name: string, kind: string, state: unknown) => string | undefined;

/** The dependencies of {@link ActionOutcomes}. */
export interface OutcomeParts extends ContextParts {
  readonly reads: ConcurrentReads;
  readonly earlyCalls: EarlyCalls;
  readonly signals: SignalDelivery;
  readonly results: LargeResults;
  readonly committer: Committer;
  readonly memory: MemoryBudget;
  readonly streams: StreamHost;
  /** Set only in a test mesh. */
  readonly inspectState: StateInspector | undefined;
}

/**
 * Ends the turn of an action: awaits the action, and commits or rolls back. A method that has to wait returns a {@link
 * TurnEnd}.
 */
export class ActionOutcomes {
  readonly #parts: OutcomeParts;
  readonly #thread: NamedThread;
  readonly #steps: Pick<TurnSteps, "runAction">;
  readonly #enqueueCommit: EnqueueCommit;
  readonly #goneActions = new Set<string>();

  constructor(parts: OutcomeParts, steps: Pick<TurnSteps, "runAction">) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#steps = steps;
    this.#enqueueCommit = commitQueue(parts.thread);
  }

  /** Commits what an action has returned, after awaiting it if it is a promise. */
  finish(transaction: Transaction, message: Call, result: unknown): TurnResult {
    const run = transaction.run as Run | undefined;
    if (run?.stored !== undefined) return this.#await(transaction, message, run.replay(result));
    if (!isThenable(result)) return this.commitAction(transaction, message, result);
    // Send the action's calls in this cycle, instead of leaving them to a microtask.
    run?.starter.startOperations();
    return this.#await(transaction, message, result);
  }

  #await(transaction: Transaction, message: Call, result: PromiseLike<unknown>): TurnEnd {
    const { cell } = transaction;
    const end = new TurnEnd();
    const onValue = (value: unknown): void => {
      if (deadline.end())
        this.#resume(cell, end, () => this.commitAction(transaction, message, value));
    };
    const onError = (error: unknown): void => {
      if (!deadline.end()) return;
      this.#resume(cell, end, () =>
        error instanceof RunSuspension
          ? this.#suspend(transaction.run as Run, error)
          : this.fail(transaction, message, error),
      );
    };
    const leastMs = this.#awaitedUntilMs(transaction);
    const deadline = new ActionDeadline(this.#thread, transaction, leastMs, onError);
    Promise.resolve(result).then(onValue, onError);
    transaction.activation.awaiting = transaction;
    this.#parts.reads.release(transaction.activation);
    this.#parts.earlyCalls.onAwait(transaction);
    return end;
  }

  /** Until when the turn's caller waits, ms of the mesh clock; 0 without a caller. */
  #awaitedUntilMs({ cell, header }: Transaction): number {
    const { view, context } = this.#thread;
    // An action's awaited call carries its timeout in the header, because its message outlasts that.
    if (typeof header === "object" && header.timeoutMs !== undefined)
      return context.nowMs + header.timeoutMs;
    const untilMs = deadlineOf(view, cell.slot);
    return this.frameKind(cell) === FrameKind.ASK || Number.isFinite(untilMs) ? untilMs : 0;
  }

  /** Ends the turn of a run that only waits. Its changes so far are dropped, and its replay makes them again. */
  #suspend(run: Run, { wakeMs }: RunSuspension): TurnResult {
    const { transaction } = run;
    const { activation, kind, cell, action } = transaction;
    run.abandon();
    transaction.close();
    if (transaction.progress !== undefined) this.#parts.progress.suspend(transaction, run.id);
    if (transaction.hasState) activation.rollBack();
    const next = new Transaction(activation, kind, cell);
    next.answer = this.#suspendedOutcome(run, wakeMs);
    return this.#commitRun(next, [activation.name, action], () =>
      suspendRun(this.#parts, next, run, wakeMs),
    );
  }

  /**
   * The answer to the caller of a suspended run. A parent run is told when to ask again. Any other caller gets an
   * error: it has already stopped waiting, or is about to be stopped with the mesh.
   */
  #suspendedOutcome({ transaction, isMeshStopping }: Run, wakeMs: number): TurnAnswer {
    const { cell, header, activation, action } = transaction;
    if (this.frameKind(cell) === FrameKind.TELL) return undefined;
    if (fieldsOf(header).parentRun !== undefined) return ready(statusOfOpen({ wakeMs }));
    const text = `${activation.name} did not finish ${action} within timeoutMs; its run continues`;
    const error = isMeshStopping ? new MeshStoppedError() : new MeshError("MESH_TIMEOUT", text);
    return this.errorOutcome(cell, undecided(error));
  }

  /**
   * Commits the rows that `change` writes for a suspended or failed run, without its action's changes. If that commit
   * fails, the run stays open.
   */
  #commitRun(next: Transaction, message: Call, change: () => void): TurnResult {
    try {
      change();
      this.#relistWith(next);
      const commit = this.#parts.committer.commitTransaction(next);
      return commit instanceof PendingCommit ? this.#commitLater(commit, message) : commit;
    } catch (cause) {
      const text =
        "the failure or suspension of a run could not be stored, so the run stays open and will be resumed";
      this.log(next.activation, message, cause, text);
      return next.answer;
    }
  }

  /**
   * After the commit, lists or unlists the agent under its kind, because storing or ending a run can change whether the
   * agent exists.
   */
  #relistWith(transaction: Transaction): void {
    const { activation } = transaction;
    transaction.whenCommitted(() => this.setListed(activation, activation.exists));
  }

  /** Commits, or rolls back if `result` is a refusal or a conflict, or cannot be sent. */
  commitAction(transaction: Transaction, message: Call, result: unknown): TurnResult {
    if (isRefusal(result)) return this.fail(transaction, message, result);
    if (isConflict(result))
      return this.fail(
        transaction,
        message,
        new ConflictError(result.conflict, transaction.activation.name),
      );
    const { run, activation, isDestroying } = transaction;
    if (run !== undefined || activation.runs !== undefined || isDestroying) {
      try {
        (run as Run | undefined)?.close(false);
        const onlyCreates = activation.isAbsent && transaction.hasOnlyRead(this.#parts.codec);
        finishRun(this.#parts, transaction, result);
        if (onlyCreates) keepUnchanged(transaction);
        if (transaction.newSchedule !== undefined) this.#relistWith(transaction);
      } catch (error) {
        return this.fail(transaction, message, error);
      }
    }
    return this.apply(transaction, message, result);
  }

  /** The second half of {@link commitAction}, for a transaction whose changes to the agent's runs are already made. */
  apply(transaction: Transaction, message: Call, result: unknown): TurnResult {
    const { activation } = transaction;
    transaction.close();
    activation.usedMs = this.#thread.context.nowMs;
    if (
      transaction.largeArguments !== undefined &&
      [...transaction.largeArguments.values()].some(Boolean)
    )
      return this.#storeArguments(transaction, message, result);
    try {
      if (transaction.hasLocal) this.#parts.onLocal(activation.name);
      if (activation.subscribers !== undefined) this.#parts.events.beforeCommit(transaction);
      if (activation.mustCommit && transaction.hasOnlyRead(this.#parts.codec))
        keepUnchanged(transaction);
      transaction.answer = this.resultOutcome(transaction, result);
      const commit = this.#parts.committer.commitTransaction(transaction);
      if (activation.record === undefined) this.setListed(activation, false);
      else if (transaction.hasState && !transaction.isDestroying) {
        this.#inspectState(transaction);
        this.#detachState(transaction, commit instanceof PendingCommit);
      }
      return commit instanceof PendingCommit ? this.#commitLater(commit, message) : commit;
    } catch (error) {
      return this.fail(transaction, message, error);
    }
  }

  /** Writes the large arguments of the transaction's one-way calls to the store, and then commits. */
  #storeArguments(transaction: Transaction, message: Call, result: unknown): TurnEnd {
    const { cell, largeArguments: all } = transaction;
    const store = async (): Promise<void> => {
      for (const [id, bytes] of all ?? []) {
        if (bytes !== undefined) await this.#parts.largeArguments.put(id, bytes, true);
        all?.set(id, undefined);
      }
    };
    return this.after(
      cell,
      fromStore(this.#thread, cell, store),
      () => this.apply(transaction, message, result),
      (error) => this.fail(transaction, message, error),
    );
  }

  #inspectState({ activation, kind }: Transaction): void {
    const text = this.#parts.inspectState?.(activation.name, kind.name, activation.state);
    if (text !== undefined)
      this.#thread.supervisor.reportIncident({ agent: activation.row, text, decision: "watch" });
  }

  /**
   * Detaches the agent's state from the references that the finished action still has. Not done while a generator or a
   * prepared `act` will continue with such references.
   */
  #detachState({ activation }: Transaction, isPending: boolean): void {
    const { streams } = this.#parts;
    const { sectorCoordinator } = this.#thread;
    activation.isPrepared &&= sectorCoordinator.parts.isAddressed(activation.row);
    if (!activation.isPrepared && !streams.usesState(activation)) activation.detachState(isPending);
  }

  #commitLater(pending: PendingCommit, message: Call): TurnEnd {
    const { transaction } = pending;
    const { cell } = transaction;
    const { committer, memory } = this.#parts;
    const end = new TurnEnd();
    const bytes = pending.record?.length ?? 0;
    memory.noteWaitingCommit(bytes);
    const settle = (step: () => unknown): void => {
      memory.noteWaitingCommit(-bytes);
      end.settleWith(step);
    };
    const fail = (error: unknown): void =>
      settle(() => cell.alive && this.fail(transaction, message, error));
    const attempt = (saved: PendingCommit): boolean => {
      const next = cell.alive ? committer.retry(saved) : undefined;
      const fault = this.#thread.journal?.fault;
      if (!(next instanceof PendingCommit)) {
        // The record has the state now, so a large one need not stay in the heap.
        if (next !== undefined && transaction.hasState && !transaction.isDestroying)
          this.#detachState(transaction, false);
        settle(() => next);
      } else if (next !== saved) save(next);
      else if (fault !== undefined && !waitsOutOutages(this.#thread, cell)) fail(fault);
      else return false;
      return true;
    };
    const save = (next: PendingCommit): void => {
      fromStore(this.#thread, cell, () => committer.saveBody(next))
        .then(() => this.#enqueueCommit(() => attempt(next)))
        .catch(fail);
    };
    save(pending);
    return end;
  }

  /** Rolls back, and gives the error to the caller, the dead letters or the schedule. */
  fail(transaction: Transaction, message: Call, thrown: unknown): TurnResult {
    const { activation, cell, hasState, fallback, kind } = transaction;
    const run = transaction.run as Run | undefined;
    const error = run === undefined ? thrown : run.errorFor(thrown);
    // After a failed hook, the turn continues with its fallback.
    if (fallback === undefined || isOutage(error)) tapFailure(transaction, error);
    run?.close(true);
    transaction.close();
    transaction.progress?.end(transaction);
    activation.usedMs = this.#thread.context.nowMs;
    this.observeError(activation, transaction.action, cell, error);
    if (isRefusal(error))
      reportConflict(
        this.#thread,
        cell,
        activation.name,
        this.#callIn(transaction, message),
        error,
      );
    if (transaction.hasLocal) this.#parts.onLocal(activation.name);
    for (const [id, unstored] of transaction.largeArguments ?? [])
      if (unstored === undefined) this.#parts.largeArguments.release(id);
    if (hasState) this.#parts.streams.rollBack(transaction);
    // Skip the fallback after an outage, because the subscription hub will ask again, and the hook must run then.
    if (fallback !== undefined && !isOutage(error)) {
      this.log(activation, message, error, "a hook failed, and was rolled back");
      const next = new Transaction(activation, kind, cell);
      // Pass the run on, so that the fallback's commit deletes the failed hook's history.
      next.run = run;
      return this.#steps.runAction(next, fallback);
    }
    if (isWake(message)) return this.#failScheduled(transaction, error);
    if (run?.storage.log !== undefined) return this.#failRun(run, message, error);
    if (this.frameKind(cell) === FrameKind.TELL)
      this.log(activation, message, error, "a one-way call failed, and is a dead letter");
    return this.read(activation, cell, this.errorOutcome(cell, error));
  }

  /** The turn's call, addressed to its agent by name. For a wake, that is the scheduled call. */
  #callIn({ activation, scheduled }: Transaction, message: Call): Call {
    if (scheduled === undefined) return [activation.name, ...message.slice(1)] as unknown as Call;
    const { action, args } = scheduled.call;
    return [activation.name, action, ...(this.#parts.codec.decode(args) as unknown[])];
  }

  /**
   * Commits the record of a failed run together with the caller's answer. A dead letter, if any, refers to the stored
   * run instead of being the original message.
   */
  #failRun(run: Run, message: Call, error: unknown): TurnResult {
    const { activation, kind, cell } = run.transaction;
    const isOneWay = this.frameKind(cell) === FrameKind.TELL;
    const fate = fateOf(run, error, !isOneWay && isAwaited(cell));
    if (fate === "dead letter")
      this.log(activation, message, error, "a run failed, and is a dead letter");
    const next = new Transaction(activation, kind, cell);
    next.answer = isOneWay ? undefined : this.errorOutcome(cell, error);
    return this.#commitRun(next, message, () =>
      run.isRun || fate === "dead letter"
        ? failRun(this.#parts, next, run, error, fate)
        : failOrdinary(this.#parts, next, run),
    );
  }

  /** Commits what becomes of a scheduled call that has failed: its next period, a retry, or a dead letter. */
  #failScheduled(transaction: Transaction, error: unknown): TurnResult {
    const { activation, kind, cell, scheduled } = transaction;
    const run = transaction.run as Run | undefined;
    const { call } = scheduled as NonNullable<typeof scheduled>;
    const next = new Transaction(activation, kind, cell);
    // Move the call to the front again: if the wall clock was set during the action, the schedule may have been
    // reordered.
    const schedule = withFirst(next.schedule, call);
    const nowMs = wallNowMs(this.#thread.ports.clock);
    const letter = this.#callIn(transaction, [activation.name]);
    const isStored = run?.storage.log !== undefined;
    let fate: Fate = "dead letter";
    if (run === undefined || !needsOperator(run, error)) {
      const canBeLetter = (): boolean => isStored || fitsDeadLetter(this.#thread, letter);
      if (isFrequent(call) || isCancellation(run, error)) fate = "none";
      // A retry of a periodic call could run into its next time.
      else if (isPeriodic(call)) fate = canBeLetter() ? "dead letter" : "none";
      else if (hasRetries(call) || !canBeLetter()) fate = "retry";
    }
    const text = fate === "dead letter" ? "is a dead letter" : "will run again";
    if (
      (fate === "dead letter" || !isCancellation(run, error)) &&
      !this.#isKnownGone(kind, call.action)
    )
      this.log(activation, letter, error, `a scheduled call failed, and ${text}`);
    next.schedule = fate === "retry" ? withRetry(schedule, nowMs) : afterRun(schedule, nowMs);
    if (isStored) failRun(this.#parts, next, run, error, fate);
    else if (fate === "dead letter")
      next.onCommit = () => deadLetterCall(this.#thread, activation.row, letter);
    // Pass `letter` instead of a wake message, so that a failure of this commit does not come back here. The call then
    // stays due.
    return this.apply(next, letter, undefined);
  }

  /**
   * Whether the action no longer exists, and that has been logged before. It is logged once, because every agent of the
   * kind may have such a scheduled call.
   */
  #isKnownGone(kind: KindEntry, action: string): boolean {
    if (kind.actions.has(action) || action.startsWith("\0")) return false;
    const label = `${kind.name}.${action}`;
    const isKnown = this.#goneActions.has(label);
    this.#goneActions.add(label);
    return isKnown;
  }

  /**
   * Converts an action's result to the turn's answer. Throws if the result cannot be sent, so call this before the
   * commit.
   */
  resultOutcome(transaction: Transaction, result: unknown): TurnAnswer {
    const { activation, cell, isUnchangedCall } = transaction;
    const kind = this.frameKind(cell);
    const place =
      kind === FrameKind.ASK ? activation.subscribers?.placeAfter(transaction) : undefined;
    const wasCancelled =
      transaction.wasFirstCopyCancelled ??
      (transaction.run?.cancellation.isDelivered === true ||
        (transaction.isAborted && transaction.hasOnlyRead(this.#parts.codec)));
    const isMarked = (isUnchangedCall || wasCancelled) && kind === FrameKind.ASK;
    if (place === undefined && !isMarked) {
      if (result === undefined || kind === FrameKind.TELL) return undefined;
      if (typeof result === "number" || typeof result === "boolean") return ready(result);
    }
    if (kind === FrameKind.ASK) {
      const reply = isMarked
        ? { result, ...place, isUnchanged: isUnchangedCall, wasCancelled }
        : resultReply(result, place);
      return ready(this.#parts.results.fit(reply, place));
    }
    return ready(this.#parts.results.fitOutcome(result));
  }

  /** An error as the answer of an ask, or as the refusal of any other message. */
  errorOutcome(cell: AgentCell, error: unknown): TurnAnswer {
    cell.extras?.tap?.noteError(error);
    const conflict = operationConflict(this.#thread, cell, error);
    if (conflict !== undefined) return conflict;
    const { maxPayloadBytes } = this.#thread.plan;
    if (this.frameKind(cell) === FrameKind.ASK) return ready(errorReply(error, maxPayloadBytes));
    // A dead letter or an operation's report stores this error.
    const stored = withoutSecrets(error);
    const reply = errorReply(stored, maxPayloadBytes);
    const { code, name, message } = describeError(stored);
    // Attach the error reply, so that `all` can report the same error as a direct call would get.
    return new RefusalError(String(code || name || "Error"), message, undefined, reply);
  }

  /** Continues the turn when `promise` settles. */
  after<T>(
    cell: AgentCell,
    promise: PromiseLike<T>,
    onValue: (value: T) => TurnResult,
    onError: (error: unknown) => TurnResult,
  ): TurnEnd {
    const end = new TurnEnd();
    Promise.resolve(promise).then(
      (value) => this.#resume(cell, end, () => onValue(value)),
      (error) => this.#resume(cell, end, () => onError(error)),
    );
    return end;
  }

  /**
   * Continues the turn that has loaded its agent, through the run queue, and when the worker has memory for its action.
   * The loads of a burst end together, and each action may compute, make a large state or begin a run.
   */
  afterLoad(cell: AgentCell, step: () => TurnResult): TurnEnd {
    const end = new TurnEnd();
    // The run queue does not carry the active span along, as a promise would.
    const resume = this.#thread.spans.bound(() => this.#resume(cell, end, step));
    const enqueue = (): void =>
      this.#thread.turnRunner.continuations.add(cell, () => {
        const { backlog } = this.#parts.memory;
        if (backlog === undefined) resume();
        else void backlog.then(enqueue);
      });
    enqueue();
    return end;
  }

  /** Runs the next step of a turn that has waited, unless the incarnation has ended. */
  #resume(cell: AgentCell, end: TurnEnd, step: () => TurnResult): void {
    this.#thread.freezeBarrier.whenRunning(() =>
      end.settleWith(cell.alive ? step : () => undefined),
    );
  }

  /** The `FrameKind` of the turn's message. */
  frameKind({ slot }: AgentCell): number {
    return this.#thread.view.custody.kindOf(slot);
  }

  /** Logs a call's error as a warning. */
  log({ name }: Activation, [, action]: Call, error: unknown, text: string): void {
    const details = describeError(withoutSecrets(error));
    const fields = { actor: name, action, error: summaryOf(details), stack: details.stack };
    this.#thread.ports.log.warn(fields, text);
  }

  /** Ends a turn that has changed nothing. */
  read(activation: Activation, cell: AgentCell, answer: TurnAnswer): TurnResult {
    const isAsked = this.frameKind(cell) === FrameKind.ASK;
    return isAsked ? this.#parts.committer.read(activation, answer) : answer;
  }

  /** Counts an action's error in the metrics, and marks the turn's trace span as failed. */
  observeError(activation: Activation, action: unknown, cell: AgentCell, error: unknown): void {
    countActionError(this.#thread, activation, action, error);
    this.#thread.spans.failTurn(cell, error);
  }

  /** For a turn without an action: it creates no agent, and takes none out of its kind's selections. */
  createNothing(activation: Activation): void {
    if (activation.exists || this.#parts.table.isConfirmed(activation.row)) return;
    this.keepAbsent(activation);
  }

  /** Makes sure that this turn does not create the agent, which does not exist yet. Its next action then creates and lists it. */
  keepAbsent(activation: Activation): void {
    this.setListed(activation, false);
    if (!activation.isAbsent) activation.setRecord(undefined);
  }

  /**
   * Sets whether selections such as `kind:*` include the agent. An agent that has a row but does not exist must not be
   * included.
   */
  setListed({ row, name, kind }: Activation, isListed: boolean): void {
    const { table } = this.#parts;
    const index = isListed && kind !== undefined ? kind.index : -1;
    if (table.kindOf(row) !== index) table.bind(row, name, index);
  }
}
