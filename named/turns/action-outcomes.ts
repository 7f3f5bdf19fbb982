import { isThenable } from "../../actors/awaiting-turns.ts";
import type { AgentCell } from "../../actors/cell.ts";
import type { NameTable } from "../../actors/thread/name-table.ts";
import { TurnEnd } from "../../actors/turn-end.ts";
import { describeError, summaryOf } from "../../api/actor/error-details.ts";
import { PayloadTooLargeError } from "../../api/actor/errors.ts";
import { isRefusal, refuse } from "../../api/actor/refusal.ts";
import { ready } from "../../api/actor/result.ts";
import type { Call } from "../../api/named/call.ts";
import { FRAME_TYPE, FrameKind, frameKind } from "../../mailbox/frame.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { wallNowMs } from "../../platform/clock.ts";
import type { Activation } from "../activation.ts";
import { errorReply, resultReply } from "../calls/calls.ts";
import type { ConcurrentReads } from "../reads/concurrent-reads.ts";
import { afterRun, hasRetries, isPeriodic, withRetry } from "../schedules/schedule-table.ts";
import { deadLetterScheduled, fitsDeadLetter } from "../schedules/scheduled-letters.ts";
import { fromStore } from "../stores/store-outages.ts";
import type { NamedThread } from "../thread.ts";
import { type Steps, Transaction } from "../transaction.ts";
import { ActionDeadline } from "./action-deadline.ts";
import { CommitQueue } from "./commit-queue.ts";
import { type Committer, PendingCommit } from "./committer.ts";
import type { ContextParts } from "./context.ts";
import type { StreamHost } from "./stream-host.ts";

/** Looks at the live state after an action, and returns the text of an incident if something is wrong with it. */
export type StateInspector = (name: string, kind: string, state: unknown) => string | undefined;

/** The dependencies of {@link ActionOutcomes}. */
export interface OutcomeParts extends Pick<ContextParts, "thread" | "codec"> {
  readonly reads: ConcurrentReads;
  readonly committer: Committer;
  readonly streams: StreamHost;
  readonly table: NameTable;
  /** Only in a test. */
  readonly inspectState: StateInspector | undefined;
}

/** Ends the turn of an action: awaits it, and commits or rolls back. A step that has to wait returns a {@link TurnEnd}. */
export class ActionOutcomes {
  readonly #parts: OutcomeParts;
  readonly #thread: NamedThread;
  readonly #steps: Pick<Steps, "runAction">;
  readonly #commits: CommitQueue;

  constructor(parts: OutcomeParts, steps: Pick<Steps, "runAction">) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#steps = steps;
    this.#commits = new CommitQueue(parts.thread);
  }

  /** Commits what an action has returned, after awaiting it if it is a promise. */
  finish(transaction: Transaction, message: Call, result: unknown): unknown {
    return isThenable(result)
      ? this.#await(transaction, message, result)
      : this.commit(transaction, message, result);
  }

  #await(transaction: Transaction, message: Call, result: PromiseLike<unknown>): TurnEnd {
    const { cell } = transaction;
    const end = new TurnEnd();
    const onValue = (value: unknown): void => {
      if (deadline.end()) this.#resume(cell, end, () => this.commit(transaction, message, value));
    };
    const onError = (error: unknown): void => {
      if (deadline.end()) this.#resume(cell, end, () => this.fail(transaction, message, error));
    };
    const hasCaller = this.frameKind(cell) === FrameKind.ASK || Number.isFinite(cell.deadlineMs);
    const leastMs = hasCaller ? cell.deadlineMs : 0;
    const deadline = new ActionDeadline(this.#thread, transaction, leastMs, onError);
    Promise.resolve(result).then(onValue, onError);
    transaction.activation.awaiting = transaction;
    if (transaction.kind.reads !== undefined) this.#parts.reads.release(transaction.activation);
    return end;
  }

  /** Commits, or rolls back if `result` is a refusal or cannot be sent. */
  commit(transaction: Transaction, message: Call, result: unknown): unknown {
    const { activation } = transaction;
    transaction.close();
    activation.usedMs = this.#thread.context.nowMs;
    try {
      if (isRefusal(result)) throw result;
      transaction.answer = this.#resultOutcome(transaction, result);
      transaction.steps?.end(transaction, "committed");
      const commit = this.#parts.committer.commit(transaction);
      const pending = commit instanceof PendingCommit ? commit : undefined;
      if (activation.record === undefined) this.setListed(activation, false);
      else if (transaction.hasState && !transaction.isDestroying)
        this.#detachState(transaction, pending?.record);
      return pending === undefined ? commit : this.#commitLater(pending, message);
    } catch (error) {
      return this.fail(transaction, message, error);
    }
  }

  /** A generator or a prepared `act` continues with its references to the state. Any other action has lost them. */
  #detachState({ activation, kind }: Transaction, next: Buffer | undefined): void {
    const { streams, inspectState } = this.#parts;
    const { sectorCoordinator, supervisor } = this.#thread;
    const problem = inspectState?.(activation.name, kind.name, activation.state);
    if (problem !== undefined)
      supervisor.reportIncident({ agent: activation.row, text: problem, decision: "watch" });
    activation.isPrepared &&= sectorCoordinator.isAddressed(activation.row);
    if (!activation.isPrepared && !streams.usesState(activation)) activation.detachState(next);
  }

  #commitLater(pending: PendingCommit, message: Call): TurnEnd {
    const { transaction } = pending;
    const { cell } = transaction;
    const { committer } = this.#parts;
    const end = new TurnEnd();
    const fail = (error: unknown): void =>
      end.settleWith(() => cell.alive && this.fail(transaction, message, error));
    const attempt = (saved: PendingCommit): boolean => {
      const next = cell.alive ? committer.retry(saved) : undefined;
      const fault = this.#thread.journal?.fault;
      if (!(next instanceof PendingCommit)) end.settleWith(() => next);
      else if (next !== saved) save(next);
      else if (fault !== undefined && this.frameKind(cell) !== FrameKind.TELL) fail(fault);
      else return false;
      return true;
    };
    const save = (next: PendingCommit): void => {
      fromStore(this.#thread, cell, () => committer.saveBody(next))
        .then(() => this.#commits.add(() => attempt(next)))
        .catch(fail);
    };
    save(pending);
    return end;
  }

  /** Rolls back, and gives the error to the caller, the dead letters or the schedule. */
  fail(transaction: Transaction, message: Call, error: unknown): unknown {
    const { activation, cell, hasState } = transaction;
    transaction.close();
    activation.usedMs = this.#thread.context.nowMs;
    this.observeError(activation, transaction.action, cell, error);
    if (hasState) this.#parts.streams.rollBack(transaction);
    const { fallback, kind } = transaction;
    if (fallback !== undefined) {
      this.log(activation, message, error, "a hook failed, and was rolled back");
      return this.#steps.runAction(new Transaction(activation, kind, cell), fallback);
    }
    if (message.length > 1) {
      if (this.frameKind(cell) === FrameKind.TELL)
        this.log(activation, message, error, "a one-way call failed, and is a dead letter");
      const answer = this.errorOutcome(cell, error);
      return this.#endSteps(transaction, message, answer) ?? this.read(activation, cell, answer);
    }
    return this.#failScheduled(transaction, error);
  }

  /** Commits the deletion of a failed call's steps with its answer. Undefined if there is nothing to commit. */
  #endSteps(
    { activation, kind, cell, steps }: Transaction,
    message: Call,
    answer: unknown,
  ): unknown {
    if (steps === undefined) return undefined;
    const next = new Transaction(activation, kind, cell);
    next.answer = answer;
    try {
      steps.end(next, "failed");
      const commit = next.rowWrites && this.#parts.committer.commit(next);
      return commit instanceof PendingCommit ? this.#commitLater(commit, message) : commit;
    } catch {
      // The caller needs the action's error. The steps expire.
      return undefined;
    }
  }

  /** Commits what becomes of a scheduled call that has failed: its next period, a retry, or a dead letter. */
  #failScheduled(
    { activation, kind, cell, scheduled, steps }: Transaction,
    error: unknown,
  ): unknown {
    const { call } = scheduled as NonNullable<typeof scheduled>;
    const next = new Transaction(activation, kind, cell);
    const { calls, ...table } = next.schedule;
    // A step of the wall clock during the action may have changed the order.
    const schedule = { ...table, calls: [call, ...calls.filter(({ id }) => id !== call.id)] };
    const nowMs = wallNowMs(this.#thread.ports.clock);
    const args = this.#parts.codec.decode(call.args) as unknown[];
    const letter: Call = [activation.name, call.action, ...args];
    const isRetried =
      !isPeriodic(call) && (hasRetries(call) || !fitsDeadLetter(this.#thread, letter));
    const isDead = !isPeriodic(call) && !isRetried;
    const fate = isDead ? "is a dead letter" : "will run again";
    this.log(activation, letter, error, `a scheduled call failed, and ${fate}`);
    next.schedule = isRetried ? withRetry(schedule, nowMs) : afterRun(schedule, nowMs);
    if (isDead) next.onCommit = () => deadLetterScheduled(this.#thread, activation.row, letter);
    steps?.end(next, isRetried ? "retried" : "failed");
    // Not as a wake: if this commit fails too, the call stays due.
    return this.commit(next, letter, undefined);
  }

  /** Throws if the caller could not be sent the result, which must be known before the commit. */
  #resultOutcome({ cell, events }: Transaction, result: unknown): unknown {
    const kind = this.frameKind(cell);
    const position = kind === FrameKind.ASK ? events?.events.at(-1)?.position : undefined;
    if (position === undefined) {
      if (result === undefined || kind === FrameKind.TELL) return undefined;
      if (typeof result === "number" || typeof result === "boolean") return ready(result);
    }
    const { codec, plan } = this.#thread;
    const reply = kind === FrameKind.ASK ? resultReply(result, position) : result;
    const bytes = codec.encode(reply, "answer");
    if (bytes > plan.maxPayloadBytes) throw new PayloadTooLargeError(bytes, plan.maxPayloadBytes);
    return ready(reply);
  }

  /** An error as the answer of an ask, or as the refusal of any other message. */
  errorOutcome(cell: AgentCell, error: unknown): unknown {
    if (this.frameKind(cell) === FrameKind.ASK)
      return ready(errorReply(error, this.#thread.plan.maxPayloadBytes));
    const { code, name, message } = describeError(error);
    return refuse(String(code || name || "Error").slice(0, 100), message);
  }

  /** Continues the turn when `promise` settles. */
  after(
    cell: AgentCell,
    promise: PromiseLike<unknown>,
    onValue: (value: unknown) => unknown,
    onError: (error: unknown) => unknown,
  ): TurnEnd {
    const end = new TurnEnd();
    Promise.resolve(promise).then(
      (value) => this.#resume(cell, end, () => onValue(value)),
      (error) => this.#resume(cell, end, () => onError(error)),
    );
    return end;
  }

  /** Runs the next step of a turn that has waited, unless the incarnation has ended. */
  #resume(cell: AgentCell, end: TurnEnd, step: () => unknown): void {
    this.#thread.freezeBarrier.whenRunning(() =>
      end.settleWith(cell.alive ? step : () => undefined),
    );
  }

  /** The `FrameKind` of the turn's message. */
  frameKind({ slot }: AgentCell): number {
    return frameKind(this.#thread.view.custody.words[slot + SLOT_FRAME + FRAME_TYPE]);
  }

  /** Logs a call's error as a warning. */
  log({ name }: Activation, [, action]: Call, error: unknown, text: string): void {
    const details = describeError(error);
    const fields = { actor: name, action, error: summaryOf(details), stack: details.stack };
    this.#thread.ports.log.warn(fields, text);
  }

  /** Ends a turn that has changed nothing. */
  read(activation: Activation, cell: AgentCell, answer: unknown): unknown {
    const isAsked = this.frameKind(cell) === FrameKind.ASK;
    return isAsked ? this.#parts.committer.read(activation, answer) : answer;
  }

  /** Counts an error, and marks the turn's span. */
  observeError({ kind }: Activation, action: unknown, cell: AgentCell, error: unknown): void {
    const counters = kind?.counters.get(action as string);
    if (counters !== undefined) counters.errors++;
    this.#thread.spans.failTurn(cell, error);
  }

  /** An agent that has a row but does not exist must not be selected with its kind. */
  setListed({ row, name, kind }: Activation, isListed: boolean): void {
    const { table } = this.#parts;
    const index = isListed && kind !== undefined ? kind.index : -1;
    if (table.kindOf(row) !== index) table.bind(row, name, index);
  }
}
