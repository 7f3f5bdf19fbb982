import { Postponed } from "../../actors/commit.ts";
import { actionOf, argumentsOf, type Call, isWake } from "../../api/named/call.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import { wallNowMs } from "../../platform/clock.ts";
import type { Activation } from "../activation.ts";
import { callOf, fieldsOf, type HeaderFields } from "../calls/call-header.ts";
import { Verb } from "../calls/protocol.ts";
import { SUBSCRIBE } from "../events/notices.ts";
import { argumentsDigest, keyReused } from "../idempotency/keyed-calls.ts";
import { KeptRuns, keyOf, originOf } from "../runs/kept-runs.ts";
import { CANCEL, RESUME, type RunRecord, type StoredRun } from "../runs/records.ts";
import { Run, type RunParts } from "../runs/run.ts";
import { updateRuns } from "../runs/run-ending.ts";
import { RunRows } from "../runs/run-rows.ts";
import { afterRun, originIdOf, withFirst } from "../schedules/schedule-table.ts";
import { fromStore } from "../stores/store-outages.ts";
import type { Transaction } from "../transaction.ts";
import type { ActionOutcomes } from "./action-outcomes.ts";
import { RESET } from "./state-resets.ts";
import type { TurnResult, TurnSteps } from "./turn-result.ts";

/** What {@link RunTurns.take} returns for a call that takes an ordinary turn. */
export const NO_RUN: unique symbol = Symbol("no run");

/** Whether a loaded agent has runs that are not in memory yet. */
export function hasUnloadedRuns(activation: Activation): boolean {
  if (activation.runs !== undefined || activation.record === undefined) return false;
  return activation.hasSchedule && activation.schedule.hasRuns === true;
}

/** Reads the records of a loaded agent's runs. Rejects with MESH_STORE. */
export async function loadRuns(parts: RunParts, activation: Activation): Promise<void> {
  const runs = new KeptRuns();
  for (const record of await new RunRows(parts, { activation }).records()) runs.set(record);
  activation.runs = runs;
}

/**
 * The turns of an agent that has stored runs. Every way to start another attempt ends here: the run's own message after
 * a crash, a repeat of its key, the retry of its scheduled call, its dead letter, and an operator's command.
 */
export class RunTurns {
  readonly #parts: RunParts;
  readonly #outcomes: ActionOutcomes;
  readonly #steps: TurnSteps;

  constructor(parts: RunParts, outcomes: ActionOutcomes, steps: TurnSteps) {
    this.#parts = parts;
    this.#outcomes = outcomes;
    this.#steps = steps;
  }

  /** Continues the run that a call belongs to, or puts the call back behind one that has to end first. */
  take(transaction: Transaction, call: Call): TurnResult | typeof NO_RUN {
    const { activation, kind, cell } = transaction;
    const header = fieldsOf(transaction.header);
    const runs = activation.runs ?? new KeptRuns();
    const own = this.#runOf(transaction, call, runs);
    const action = actionOf(call);
    if (header.run !== undefined && !isMeant(own, header)) return undefined;
    if (own === undefined && changesNothing(transaction, action)) return NO_RUN;
    if (runs.open !== undefined && runs.open !== own) return first(activation, runs.open, RESUME);
    if (own === undefined) {
      if (!kind.interrupts?.has(action as string)) return NO_RUN;
      const retrying = [...runs.retrying].find(({ isCancelled }) => !isCancelled);
      return retrying === undefined ? NO_RUN : first(activation, retrying, CANCEL);
    }
    if (action === CANCEL && own.isCancelled && own !== runs.open)
      return this.#delete(transaction, call, own, undefined);
    const isMessage = header.run === undefined && !isWake(call);
    const frameKind = this.#outcomes.frameKind(cell);
    if (isMessage) {
      const { codec, thread } = this.#parts;
      if (own.request !== undefined && own.request !== argumentsDigest(codec, argumentsOf(call)))
        return this.#steps.reject(transaction, call, keyReused(own.action, activation.name));
      // It has failed since this delivery was sent, and has its dead letter.
      if (frameKind === FrameKind.TELL && own.status === "failed" && !header.idempotencyKey)
        return undefined;
      // The turn before T changes nothing.
      const part =
        frameKind === FrameKind.OPERATION ? thread.sectorCoordinator.partIn(cell.slot) : undefined;
      if (part?.holds && !part.isActing(activation.row - part.firstAgent)) return undefined;
    }
    const rows = new RunRows(this.#parts, { activation });
    return this.#outcomes.after(
      cell,
      fromStore(this.#parts.thread, cell, () => rows.load(own)),
      (stored) =>
        own.status === "finished"
          ? this.#delete(transaction, call, own, stored.call?.result)
          : this.#resume(transaction, stored, action === CANCEL, isMessage),
      (error) => this.#outcomes.errorOutcome(cell, error),
    );
  }

  /** Whether `allow` must not refuse a call yet: its run was admitted before, or an open run may change the state first. */
  precedesRule(transaction: Transaction, call: Call): boolean {
    const { runs } = transaction.activation;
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

  #delete(transaction: Transaction, call: Call, record: RunRecord, result: unknown): TurnResult {
    const { activation } = transaction;
    const runs = activation.runs as KeptRuns;
    if (activation.record === undefined) {
      runs.delete(record.id);
      return this.#outcomes.resultOutcome(transaction, result);
    }
    new RunRows(this.#parts, transaction).delete(record);
    const { schedule } = transaction;
    const isOwn = originIn(activation, record);
    transaction.schedule = { ...schedule, calls: schedule.calls.filter((each) => !isOwn(each)) };
    updateRuns(this.#parts, transaction, record.id);
    return this.#outcomes.apply(transaction, call, result);
  }

  #resume(
    transaction: Transaction,
    stored: StoredRun,
    cancels: boolean,
    isMessage: boolean,
  ): TurnResult {
    const { activation, cell } = transaction;
    const { record, call } = stored;
    const { name } = activation;
    const { schedule } = transaction;
    const scheduled = schedule.calls.find(originIn(activation, record));
    // A client's repeat has a newer ticket.
    if (!isMessage) transaction.header = call.header;
    transaction.action = record.action;
    if (scheduled !== undefined) {
      transaction.scheduled = { call: scheduled, mayRepeat: true };
      transaction.schedule = afterRun(withFirst(schedule, scheduled), wallNowMs(cell.clock));
    }
    const run = new Run(this.#parts, transaction, stored);
    transaction.run = run;
    run.isRepeat = isMessage && record.status !== "open";
    run.awaitsMessage =
      !isMessage &&
      record.failures === 0 &&
      record.scheduleId === undefined &&
      keyOf(call.header) === undefined;
    run.resume(stored);
    if (cancels) run.cancel();
    const again = callOf(name, undefined, record.action, call.args);
    return this.#steps.runAgain(transaction, again, scheduled === undefined ? again : [name]);
  }
}

/** A dead letter or a command is for one attempt. It does nothing once there has been another. */
function isMeant(record: RunRecord | undefined, { failures }: HeaderFields): boolean {
  return record !== undefined && record.status !== "finished" && record.failures === failures;
}

/** Calls that need not wait for a run. A reset must reach an agent whose run never ends. */
function changesNothing({ kind }: Transaction, action: Call[1]): boolean {
  if (action === SUBSCRIBE) return kind.definition.onSubscribe === undefined;
  return action === Verb.LOAD || action === RESET || kind.reads?.has(action as string) === true;
}

/** Puts the turn's message back, behind one that resumes or cancels a run. */
function first({ name }: Activation, { id, failures }: RunRecord, action: string): Postponed {
  return new Postponed(callOf(name, { run: id, failures }, action, []));
}

function originIn(
  { name }: Activation,
  { origin, scheduleId }: RunRecord,
): (call: Parameters<typeof originIdOf>[1]) => boolean {
  return (call) => call.id === scheduleId && originIdOf(name, call) === origin;
}
