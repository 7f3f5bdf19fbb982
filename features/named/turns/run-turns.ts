import { Postponed } from "../../../actors/cell/commit.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { ready } from "../../../base/api/actor/result.ts";
import { actionOf, argumentsOf, type Call, isWake } from "../../../base/api/named/call.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { FrameKind, repeatFlagOf } from "../../../mailbox/frame.ts";
import type { Activation } from "../activation.ts";
import { detachTurn, handleAbort, isAwaited } from "../caller-ties.ts";
import { callOf, fieldsOf, type HeaderFields } from "../calls/call-header.ts";
import { RESET, Verb } from "../calls/protocol.ts";
import { SUBSCRIBE, UNSUBSCRIBE } from "../events/notices.ts";
import { argumentsDigest, keyReused } from "../idempotency/keyed-calls.ts";
import { needsAttempt, statusOfOpen, storedErrorOf } from "../runs/calls/child-answers.ts";
import { type ChildRequest, childOriginOf, requestOf } from "../runs/child-protocol.ts";
import { updateRuns } from "../runs/endings/run-ending.ts";
import { deadLetterSignals } from "../runs/endings/signal-ending.ts";
import { isSpentKey, spentKeyError, spentKeyOf } from "../runs/endings/spent-keys.ts";
import type { CustodyLog } from "../runs/ordinary/custody-log.ts";
import { lostHistoryError, unkeptError } from "../runs/ordinary/rerun-errors.ts";
import { unsealCall } from "../runs/ordinary/sealed-calls.ts";
import { Run, type RunParts } from "../runs/run.ts";
import { unreceivedIn } from "../runs/signals.ts";
import { KeptRuns, keyOf, originOf, originOfCall } from "../runs/stored/kept-runs.ts";
import {
  CANCEL,
  isOfRun,
  RESUME,
  RUN_FORMAT,
  type RunRecord,
  type StoredRun,
} from "../runs/stored/records.ts";
import { RunRows } from "../runs/stored/run-rows.ts";
import { afterRun, dueOf, originIdOf, withFirst } from "../schedules/schedule-table.ts";
import { fromStore } from "../stores/store-outages.ts";
import type { Transaction } from "../transaction.ts";
import type { ActionOutcomes, OutcomeParts } from "./action-outcomes.ts";
import type { TurnResult, TurnSteps } from "./turn-result.ts";

/** What {@link RunTurns.take} returns for a call that takes an ordinary turn. */
export const NO_RUN: unique symbol = Symbol("no run");

/** Reads the records of a loaded agent's runs. Rejects with MESH_STORE. */
export async function loadRuns(parts: RunParts, activation: Activation): Promise<void> {
  const runs = new KeptRuns();
  for (const record of await new RunRows(parts, { activation }).records()) runs.set(record);
  activation.runs = runs;
}

/**
 * The turns of an agent that has stored runs. Every new attempt of a run starts here: from the run's own message after
 * a crash, a repeat of its idempotency key, the retry of its scheduled call, a replay of its dead letter, or an
 * operator's command.
 */
export class RunTurns {
  readonly #parts: OutcomeParts;
  readonly #outcomes: ActionOutcomes;
  readonly #steps: TurnSteps;

  constructor(parts: OutcomeParts, outcomes: ActionOutcomes, steps: TurnSteps) {
    this.#parts = parts;
    this.#outcomes = outcomes;
    this.#steps = steps;
  }

  /**
   * Continues the run that a call belongs to, or puts the call back into the mailbox if another run must end first.
   * Returns `NO_RUN` if the call needs an ordinary turn.
   */
  take(transaction: Transaction, call: Call): TurnResult | typeof NO_RUN {
    const { activation, cell } = transaction;
    const header = fieldsOf(transaction.header);
    const runs = activation.runs ?? new KeptRuns();
    const request = requestOf(header, call);
    if (request !== undefined) return this.#answerParent(transaction, request, runs);
    const own = this.#runOf(transaction, call, runs);
    const action = actionOf(call);
    if (header.run !== undefined && !isMeant(own, header)) {
      this.#outcomes.createNothing(activation);
      return undefined;
    }
    if (own === undefined && changesNothing(transaction, action)) return NO_RUN;
    if (runs.open !== undefined && runs.open !== own)
      return this.#first(transaction, runs.open, RESUME);
    if (own === undefined) return NO_RUN;
    if (own.wakeMs !== undefined && isWake(call)) {
      if (dueOf(transaction.schedule) > wallNowMs(cell.clock)) return NO_RUN;
      if (this.#parts.suspensions.isMeshStopping) return undefined;
    }
    // Such a run cannot be replayed for its `catch`, which would compensate with the changed data.
    const hasDiffered =
      header.isCommand === true &&
      own.status === "failed" &&
      own.errorCode === "MESH_REPLAY_DIFFERS";
    const deletes =
      action === CANCEL &&
      (own.isCancelled || header.isOutdated || hasDiffered) &&
      own !== runs.open;
    if (deletes && !own.waitingSignals && !hasDiffered)
      return this.#delete(transaction, call, own, undefined);
    const isMessage = header.run === undefined && !isWake(call);
    const result = isMessage ? this.#answerRepeat(transaction, call, own) : NO_RUN;
    if (result !== NO_RUN) return result;
    const rows = new RunRows(this.#parts, { activation });
    const isRepeated = repeatFlagOf(this.#parts.thread.view.custody.typeOf(cell.slot)) !== 0;
    const isJoin = header.isJoin || (isRepeated && header.parentRun !== undefined);
    return this.#outcomes.after(
      cell,
      fromStore(this.#parts.thread, cell, () => rows.load(own)),
      (stored) => {
        if (deletes) {
          deadLetterSignals(this.#parts, transaction, own.id, unreceivedIn(stored.entries));
          const mark = hasDiffered ? spentKeyOf(stored, wallNowMs(cell.clock)) : undefined;
          return this.#delete(transaction, call, own, undefined, mark);
        }
        if (own.status === "finished") return this.#answerFinished(transaction, call, stored);
        const error = isJoin && own.status !== "open" && storedErrorOf(stored.call);
        if (error) return this.#outcomes.read(activation, cell, ready(error));
        return this.#resume(transaction, call, stored, isMessage);
      },
      (error) => this.#outcomes.errorOutcome(cell, error),
    );
  }

  /** Runs an ordinary action again, whose earlier attempt has kept its history in custody. */
  rerun(transaction: Transaction, call: Call, log: CustodyLog): TurnResult {
    const { activation, originId } = transaction;
    const action = actionOf(call) as string;
    if (log.isIncomplete)
      return this.#steps.reject(transaction, call, lostHistoryError(action, activation.name));
    const { first, entries } = log.read();
    // Custody has only these fields of a record.
    const record = { ...first, format: RUN_FORMAT, status: "ordinary" } as RunRecord;
    const stored = { record, call: { args: [], header: undefined, originId }, entries };
    transaction.action = action;
    const run = new Run(this.#parts, transaction, stored);
    transaction.run = run;
    run.rerun(log, stored);
    return this.#steps.runAction(transaction, call);
  }

  /** Answers a repeat of a run's call, if the repeat must not start another attempt. Otherwise returns `NO_RUN`. */
  #answerRepeat(transaction: Transaction, call: Call, own: RunRecord): TurnResult | typeof NO_RUN {
    const { activation, cell } = transaction;
    const { codec, thread, suspensions } = this.#parts;
    const { idempotencyKey, parentRun } = fieldsOf(transaction.header);
    const frameKind = this.#outcomes.frameKind(cell);
    if (own.request !== undefined && own.request !== argumentsDigest(codec, argumentsOf(call)))
      return this.#steps.reject(transaction, call, keyReused(own.action, activation.name));
    if (own.isIncomplete)
      return this.#steps.reject(transaction, call, lostHistoryError(own.action, activation.name));
    // Drop a one-way delivery if the run has failed since it was sent, because the run already has a dead letter.
    const isDead = own.status === "failed" && (!idempotencyKey || own.isCompensationCut);
    if (frameKind === FrameKind.TELL && isDead) return undefined;
    if (own.isCompensationCut) {
      const text = `${own.action} of ${activation.name} was cancelled during a step that may have been a compensation, and waits for an operator to replay or cancel the run`;
      return this.#steps.reject(transaction, call, new MeshError("MESH_CANCELLED", text));
    }
    // Another attempt would run the step again, with its outside effects, and fail in the same way.
    if (own.status === "failed" && own.errorCode === "MESH_STEP_CHANGES") {
      const text = `${own.action} of ${activation.name} waits for an operator to replay or cancel its run, which has failed with ${own.error}`;
      if (frameKind === FrameKind.TELL) return undefined;
      return this.#steps.reject(transaction, call, new MeshError(own.errorCode, text));
    }
    const dueByMs = suspensions.isMeshStopping ? 0 : wallNowMs(cell.clock);
    if (parentRun !== undefined && (own.wakeMs ?? 0) > dueByMs)
      return this.#outcomes.read(activation, cell, ready(statusOfOpen(own)));
    // In a timed operation, do nothing in the turn before T. The run continues in the turn at T.
    const part =
      frameKind === FrameKind.OPERATION
        ? thread.sectorCoordinator.parts.partIn(cell.slot)
        : undefined;
    return part?.holds && !part.isActing(activation.row - part.firstAgent) ? undefined : NO_RUN;
  }

  /**
   * Answers a call from its finished run. The record is kept if the call has a key, because the call may come again,
   * and is deleted otherwise.
   */
  #answerFinished(transaction: Transaction, call: Call, stored: StoredRun): TurnResult {
    const { activation, cell, header } = transaction;
    if (isSpentKey(stored.record))
      return this.#steps.reject(transaction, call, spentKeyError(stored.record, activation.name));
    const result = stored.call?.result;
    if (keyOf(header) === undefined) return this.#delete(transaction, call, stored.record, result);
    return this.#outcomes.read(activation, cell, this.#outcomes.resultOutcome(transaction, result));
  }

  /** The turn of a parent's request about its child. */
  #answerParent(transaction: Transaction, request: ChildRequest, runs: KeptRuns): TurnResult {
    const { activation, cell } = transaction;
    const child = runs.byOrigin.get(childOriginOf(request));
    const reply = (value: unknown): TurnResult =>
      this.#outcomes.read(activation, cell, ready(value));
    this.#outcomes.createNothing(activation);
    if (child !== undefined && needsAttempt(request, child))
      return this.#first(
        transaction,
        runs.open ?? child,
        (runs.open ?? child) === child ? CANCEL : RESUME,
      );
    if (child?.status === "open") return reply(statusOfOpen(child));
    return this.#outcomes.after(
      cell,
      this.#parts.earlyCalls.replyInTurn(activation, request),
      reply,
      (error) => this.#outcomes.errorOutcome(cell, error),
    );
  }

  /** Before the action of an interrupting call: cancels the runs that wait for a retry, or else a stream. */
  interruptInTurn(transaction: Transaction, call: Call, run: () => TurnResult): TurnResult {
    const { activation, cell } = transaction;
    const { interrupts } = this.#parts;
    // If the call has already cancelled something, run its action even though its caller has timed out.
    const isLate = this.#outcomes.frameKind(cell) === FrameKind.ASK && !isAwaited(cell);
    if (isLate && interrupts.hasHit(activation, cell.slot)) {
      detachTurn(cell);
      handleAbort(cell, () => {});
    }
    const retrying = [...(activation.runs?.retrying ?? [])].find(({ isCancelled }) => !isCancelled);
    if (retrying === undefined && !this.#parts.streams.has(activation)) return run();
    const hits = interrupts.hitsInTurn(transaction, call, retrying !== undefined);
    const proceed = (isHit: unknown): TurnResult =>
      isHit === true && retrying !== undefined ? this.#first(transaction, retrying, CANCEL) : run();
    return this.#outcomes.after(cell, hits, proceed, (error) =>
      this.#steps.reject(transaction, call, error),
    );
  }

  /** The turn of a signal that no open run has taken. */
  signalInTurn(transaction: Transaction, call: Call): TurnResult {
    const { activation, cell, header } = transaction;
    const { thread, signals } = this.#parts;
    transaction.action = actionOf(call) as string;
    const sent = { call, header, origin: originOfCall(transaction, actionOf(call)) };
    return this.#outcomes.after(
      cell,
      fromStore(thread, cell, () => signals.inTurn(transaction, sent)),
      (write) => {
        if (write === undefined) return this.#outcomes.read(activation, cell, undefined);
        write();
        return this.#outcomes.apply(transaction, call, undefined);
      },
      (error) => this.#steps.reject(transaction, call, error),
    );
  }

  /** Puts the turn's message back, behind one that resumes or cancels a run. */
  #first(transaction: Transaction, { id, failures }: RunRecord, action: string): Postponed {
    const { activation, cell } = transaction;
    transaction.close();
    this.#parts.earlyCalls.note(cell.slot, activation);
    return new Postponed(callOf(activation.name, { run: id, failures }, action, []));
  }

  /**
   * Whether to skip the checks of `allow` and `create: false` for now: the call passed them before, or an open run must
   * end first and may change the state that they depend on.
   */
  precedesRule(transaction: Transaction, call: Call): boolean {
    const { runs } = transaction.activation;
    if (this.#parts.interrupts.wasAdmitted(transaction, call)) return true;
    if (runs === undefined) return false;
    const own = this.#runOf(transaction, call, runs);
    if (own?.status === "finished") return true;
    return (
      runs.open !== undefined && (own !== undefined || !changesNothing(transaction, actionOf(call)))
    );
  }

  #runOf(transaction: Transaction, call: Call, runs: KeptRuns): RunRecord | undefined {
    const { activation, header, cell } = transaction;
    const { run } = fieldsOf(header);
    if (run !== undefined) return runs.byId.get(run);
    if (!isWake(call))
      return runs.byOrigin.get(originOf(actionOf(call), keyOf(header), () => transaction.originId));
    activation.wokenMs = 0;
    const [next] = activation.record === undefined ? [] : transaction.schedule.calls;
    const isDue = next !== undefined && next.dueMs <= wallNowMs(cell.clock);
    return runs.open ?? (isDue ? runs.byOrigin.get(originIdOf(activation.name, next)) : undefined);
  }

  /** Deletes a run. `next` takes the place of its record. */
  #delete(
    transaction: Transaction,
    call: Call,
    record: RunRecord,
    result: unknown,
    next?: RunRecord,
  ): TurnResult {
    const { activation } = transaction;
    const rows = new RunRows(this.#parts, transaction);
    rows.delete(record);
    if (next !== undefined) rows.write(next, undefined);
    const { schedule } = transaction;
    const isOwn = originIn(activation, record);
    transaction.schedule = { ...schedule, calls: schedule.calls.filter((each) => !isOwn(each)) };
    updateRuns(this.#parts, transaction, { id: record.id, next, staysAbsent: activation.isAbsent });
    return this.#outcomes.apply(transaction, call, result);
  }

  #resume(
    transaction: Transaction,
    message: Call,
    loaded: StoredRun,
    isMessage: boolean,
  ): TurnResult {
    const { activation, cell } = transaction;
    const unsealed = unsealCall(this.#parts, loaded.call);
    const stored = { ...loaded, call: unsealed ?? loaded.call };
    const { record, call } = stored;
    const { name } = activation;
    const { schedule } = transaction;
    const scheduled = schedule.calls.find(originIn(activation, record));
    const { cancelNumber } = fieldsOf(transaction.header);
    // Use the stored header, unless the turn's message is a repeat of the call, whose header has the client's newer
    // ticket.
    if (!isMessage) transaction.header = call.header;
    transaction.action = record.action;
    if (scheduled !== undefined) {
      transaction.scheduled = { call: scheduled, mayRepeat: true };
      // A replay must choose the same next period as the attempt that it continues.
      const beganMs = record.status === "open" ? record.startedMs : wallNowMs(cell.clock);
      transaction.schedule = afterRun(withFirst(schedule, scheduled), beganMs);
    }
    const run = new Run(this.#parts, transaction, stored);
    transaction.run = run;
    run.isRepeat = isMessage && record.status !== "open";
    run.awaitsMessage =
      !isMessage &&
      !record.isMessageTaken &&
      record.failures === 0 &&
      record.scheduleId === undefined &&
      keyOf(call.header) === undefined;
    // Only the command accepts a change. Dead letters are also replayed in bulk, by an operator who has not read them.
    const isCommand = actionOf(message) === RESUME && !isMessage;
    run.resume(stored, isCommand && record.errorCode === "MESH_REPLAY_DIFFERS");
    if (actionOf(message) === CANCEL) run.cancellation.cancelByCommand(cancelNumber);
    const args = record.status === "ordinary" ? argumentsOf(message) : call.args;
    const again = callOf(name, undefined, record.action, args);
    if (unsealed === undefined || record.isIncomplete) {
      const error = (record.isIncomplete ? lostHistoryError : unkeptError)(record.action, name);
      return this.#steps.reject(transaction, again, run.fail(error));
    }
    return this.#steps.runAgain(transaction, again, scheduled === undefined ? again : [name]);
  }
}

/**
 * Whether a dead letter, command or notice still applies to the run. A dead letter or command is for one attempt, and
 * does nothing after a later one.
 */
function isMeant(
  record: RunRecord | undefined,
  { failures, isChildNotice }: HeaderFields,
): boolean {
  if (isChildNotice) return record?.status === "open";
  return record !== undefined && isOfRun(record) && record.failures === failures;
}

/**
 * Whether a call may run without waiting for the agent's open run. That includes a reset, which must reach an agent
 * whose run never ends.
 */
function changesNothing({ kind }: Transaction, action: Call[1]): boolean {
  if (action === SUBSCRIBE) return kind.definition.onSubscribe === undefined;
  if (action === UNSUBSCRIBE) return kind.definition.onUnsubscribe === undefined;
  return action === Verb.LOAD || action === RESET || kind.reads?.has(action as string) === true;
}

function originIn(
  { name }: Activation,
  { origin, scheduleId }: RunRecord,
): (call: Parameters<typeof originIdOf>[1]) => boolean {
  return (call) => call.id === scheduleId && originIdOf(name, call) === origin;
}
