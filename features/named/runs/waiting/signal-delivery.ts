/**
 * Checks a signal, and writes it into the history of one run. Its key is stored in the same commit, as the result of a
 * call with an idempotency key is, so a copy of the signal is answered without reaching any run.
 *
 * A signal replays a suspended run, even if the run waits for another signal. A node whose kinds have signals keeps its
 * sectors from nodes whose kinds have none.
 */
import { describeError, summaryOf } from "../../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { actionOf, argumentsOf, type Call } from "../../../../base/api/named/call.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { withDeadline } from "../../../../base/platform/promises.ts";
import { FrameKind } from "../../../../mailbox/frame.ts";
import { admits, forbiddenCall } from "../../access/rule.ts";
import type { Activation } from "../../activation.ts";
import { type CallHeader, fieldsOf, headerOf, withoutHeader } from "../../calls/call-header.ts";
import { CALL_TIMEOUT_MS, errorReply } from "../../calls/calls.ts";
import { errorAbout } from "../../error-subjects.ts";
import {
  argumentsDigest,
  findResult,
  keyReused,
  storeResult,
} from "../../idempotency/keyed-calls.ts";
import { deadLetterCall, fitsDeadLetter } from "../../schedules/scheduled-letters.ts";
import { pause, retryDelayMs, thawed } from "../../thread.ts";
import type { Transaction } from "../../transaction.ts";
import { FORBIDDEN, hasUser } from "../../users.ts";
import { updateRuns } from "../endings/run-ending.ts";
import { signalLetter } from "../endings/signal-ending.ts";
import type { Run } from "../run.ts";
import { keyOf } from "../stored/kept-runs.ts";
import {
  type Entry,
  MAX_ENTRIES,
  MAX_HISTORY_BYTES,
  type RunRecord,
  SIGNALS,
} from "../stored/records.ts";
import type { LogParts } from "../stored/run-log.ts";
import { RunRows } from "../stored/run-rows.ts";
import { isInterruptible } from "./interrupts.ts";
import { answerWaiting, isWaiting, type WaitingCall } from "./waiting-calls.ts";

/** Maximum number of signals that wait in one run's history. */
const MAX_WAITING_SIGNALS = 1000;
/** After these errors a signal stays in the mailbox, and is tried again. */
const OUTAGES: readonly unknown[] = ["MESH_STORE", "MESH_JOURNAL_DISK"];

/** A signal as it has arrived. `origin` is the id that all its copies share. */
export interface SentSignal {
  readonly call: Call;
  readonly header: CallHeader | undefined;
  readonly origin: string;
}

/** A signal that is no repeat. */
interface NewSignal extends SentSignal {
  readonly name: string;
  readonly key: string;
  readonly digest: string;
  /** The rows of expired keys, which are deleted when this signal's key is stored. */
  readonly expired: readonly string[];
}

/** How much of its limits a run has used. */
interface Usage {
  readonly waiting: number;
  readonly entries: number;
  readonly bytes: number;
}

/** Delivers the signals of one worker's agents. */
export class SignalDelivery {
  readonly #parts: LogParts;

  constructor(parts: LogParts) {
    this.#parts = parts;
  }

  /**
   * Delivers or refuses a signal that waits in the mailbox behind `run`. Resolves with false if the run's turn has ended
   * first, so that the signal is still to be handled. Never rejects.
   */
  async toOpenRun(run: Run, waiting: WaitingCall): Promise<boolean> {
    const { thread } = this.#parts;
    const { transaction } = run;
    for (let failures = 0; isInterruptible(transaction); failures++) {
      if (!isWaiting(thread, transaction.activation.row, waiting)) return true;
      try {
        await this.#tryOpenRun(run, waiting);
        return true;
      } catch (error) {
        await thawed(thread);
        if (!isInterruptible(transaction)) break;
        if (!OUTAGES.includes(Object(error).code)) {
          this.#refuse(transaction.activation, waiting, error);
          return true;
        }
      }
      await pause(thread, retryDelayMs(failures));
    }
    return false;
  }

  async #tryOpenRun(run: Run, waiting: WaitingCall): Promise<void> {
    const { thread } = this.#parts;
    const { transaction } = run;
    const { activation } = transaction;
    const { message, origin } = waiting;
    const sent = { call: withoutHeader(message), header: headerOf(message), origin };
    const signal = await this.#unlessRepeat(activation, sent, run);
    if (signal !== undefined) {
      await this.#checkAccess(run, signal);
      const payload = await this.#payloadOf(transaction, signal, run.id);
      await this.#write(run, waiting, signal, payload);
    }
    // A node that takes over the agent must have the signal, too.
    if (run.hasNodes) await run.storage.flush();
    await thawed(thread);
    // Answer before the run can end, because an action that destroys its agent deletes the signal's key.
    if (transaction.cell.alive) answerWaiting(thread, activation.row, waiting, undefined);
    run.signals.confirm();
  }

  async #write(
    run: Run,
    waiting: WaitingCall,
    signal: NewSignal,
    payload: Uint8Array,
  ): Promise<void> {
    const { thread, committer } = this.#parts;
    const { transaction, signals } = run;
    const { activation } = transaction;
    // After a crash the run must continue at once, so it has to be stored as open and awake.
    const stored = activation.runs?.open;
    if (stored?.id !== run.id || stored.wakeMs !== undefined) await run.storage.flush();
    await committer.commitDuring(transaction, (side) => {
      // The sender may have withdrawn the signal meanwhile.
      if (!isWaiting(thread, activation.row, waiting)) return;
      const bytes = run.bytes + payload.length;
      checkLimits(activation, { waiting: signals.waiting.length, entries: run.size, bytes });
      const entry = this.#store(side, run.id, run.size++, signal, payload);
      side.whenCommitted(() => {
        run.bytes += payload.length;
        signals.add(entry);
      });
    });
  }

  /**
   * Handles a signal that has its own turn, and has passed `allow`. No run is open then. Resolves with a function that
   * writes the signal into the run that waits for a retry, or with undefined for a repeat. Rejects with
   * MESH_RUN_NOT_FOUND, MESH_STORE or a refusal of the signal.
   */
  async inTurn(transaction: Transaction, sent: SentSignal): Promise<(() => void) | undefined> {
    const { activation } = transaction;
    const signal = await this.#unlessRepeat(activation, sent);
    if (signal === undefined) return undefined;
    const { signalRun } = fieldsOf(sent.header);
    const record = [...(activation.runs?.retrying ?? [])].find(
      ({ id, isCancelled }) => !isCancelled && id === (signalRun ?? id),
    );
    const payload = await this.#payloadOf(transaction, signal, record?.id);
    const { id, entries, waitingSignals = 0, bytes: before = 0 } = record as RunRecord;
    const bytes = before + payload.length;
    checkLimits(activation, { waiting: waitingSignals, entries, bytes });
    return () => {
      const counts = { entries: entries + 1, waitingSignals: waitingSignals + 1, bytes };
      const next = { ...(record as RunRecord), ...counts };
      this.#store(transaction, id, entries, signal, payload);
      new RunRows(this.#parts, transaction).write(next, undefined);
      updateRuns(this.#parts, transaction, { id, next });
    };
  }

  /** Resolves with undefined if the agent has accepted a copy of the signal. Rejects with MESH_KEY_REUSED or MESH_STORE. */
  async #unlessRepeat(
    activation: Activation,
    sent: SentSignal,
    run?: Run,
  ): Promise<NewSignal | undefined> {
    const { call, header, origin } = sent;
    const name = actionOf(call) as string;
    const key = keyOf(header) ?? origin;
    const { idempotencyKey, isRunCall } = fieldsOf(header);
    const isCompared = idempotencyKey !== undefined && !isRunCall;
    const digest = isCompared ? argumentsDigest(this.#parts.codec, argumentsOf(call)) : "";
    const { first, expired } = await findResult(this.#parts, activation, [name, key]);
    // A run may last longer than a key's row.
    const earlier = first?.digest ?? run?.signals.find(name, key)?.request;
    if (earlier === undefined) return { ...sent, name, key, digest, expired };
    if (earlier !== digest) throw keyReused(name, activation.name);
    return undefined;
  }

  /** Asks `allow`, which sees the run's changes so far. Rejects with MESH_FORBIDDEN or MESH_ACTION_ENDED. */
  async #checkAccess({ transaction, history }: Run, { header, call }: SentSignal): Promise<void> {
    if (transaction.kind.definition.allow === undefined || !hasUser(header)) return;
    const { caughtUp, resume } = history.pause();
    try {
      await caughtUp;
      transaction.checkOpen();
      if (!admits(this.#parts, transaction.activation, header, call)) throw forbiddenCall(call);
    } finally {
      resume();
    }
  }

  /**
   * The encoded value for the run `runId`. Rejects with MESH_INVALID_INPUT or MESH_PAYLOAD_TOO_LARGE, and with
   * MESH_RUN_NOT_FOUND if there is no run or the signal is bound to another.
   */
  async #payloadOf(
    transaction: Transaction,
    signal: NewSignal,
    runId: string | undefined,
  ): Promise<Uint8Array> {
    const { thread, codec } = this.#parts;
    const { activation } = transaction;
    const { signalRun, storedArguments } = fieldsOf(signal.header);
    const what = `the signal ${signal.name} of ${activation.name}`;
    const tooLarge = (): MeshError => {
      const text = `${what} does not fit into a message of ${thread.plan.maxPayloadBytes} bytes (maxPayloadBytes); send a reference to the data`;
      return new MeshError("MESH_PAYLOAD_TOO_LARGE", text);
    };
    if (storedArguments !== undefined) throw tooLarge();
    const [given] = argumentsOf(signal.call);
    // The dead letter of a bound signal has the schema's output, which need not be a valid input.
    const value = signalRun === undefined ? await this.#parse(transaction, signal, given) : given;
    if (runId === undefined || runId !== (signalRun ?? runId))
      throw errorAbout(
        "MESH_RUN_NOT_FOUND",
        { agent: activation.name, action: signal.name },
        `${what} ${whyNoRun(activation, signalRun)}`,
      );
    // The signal must be able to become a dead letter.
    if (!fitsDeadLetter(thread, signalLetter(activation.name, runId, signal.name, value)))
      throw tooLarge();
    return codec.copyOf(value, "signal");
  }

  /** Runs the signal's schema. It has a time limit, because later signals and the run's timeouts wait for it. */
  #parse({ kind }: Transaction, { name }: NewSignal, value: unknown): unknown {
    const parsed = kind.signals?.get(name)?.(value);
    if (!(parsed instanceof Promise)) return parsed;
    const text = `the schema of the signal ${kind.name}.${name} took more than ${CALL_TIMEOUT_MS} ms`;
    const late = (): Error => new MeshError("MESH_TIMEOUT", text);
    return withDeadline(parsed, CALL_TIMEOUT_MS, late, this.#parts.thread.later);
  }

  /** Writes a signal's entry and its key. */
  #store(
    write: Transaction,
    runId: string,
    position: number,
    { name, key, digest, expired }: NewSignal,
    payload: Uint8Array,
  ): Entry {
    const startedMs = Math.round(wallNowMs(write.cell.clock));
    const times = { startedMs, endedMs: startedMs, elapsedMs: 0, attempts: 1 };
    const identity = { name, id: key, request: digest };
    const entry: Entry = {
      position,
      parent: SIGNALS,
      type: "signal",
      ...identity,
      ...times,
      payload,
    };
    new RunRows(this.#parts, write).writeEntry(runId, entry);
    storeResult(this.#parts, write, [name, key], { digest, result: undefined }, expired);
    return entry;
  }

  /** Gives the sender the error. A one-way signal becomes a dead letter, unless `allow` has refused it. */
  #refuse({ row, name }: Activation, waiting: WaitingCall, error: unknown): void {
    const { thread } = this.#parts;
    const { frameKind, message } = waiting;
    const isLetter = frameKind === FrameKind.TELL && Object(error).code !== FORBIDDEN;
    if (!isWaiting(thread, row, waiting) || (isLetter && !fitsDeadLetter(thread, message))) return;
    const reply = errorReply(error, thread.plan.maxPayloadBytes);
    if (!answerWaiting(thread, row, waiting, reply) || !isLetter) return;
    deadLetterCall(thread, row, message);
    const action = actionOf(withoutHeader(message));
    const fields = { actor: name, action, error: summaryOf(describeError(error)) };
    thread.ports.log.warn(fields, "a one-way signal was refused, and is a dead letter");
  }
}

function whyNoRun({ runs }: Activation, signalRun: string | undefined): string {
  if (signalRun !== undefined) return `is for the run ${signalRun}, which is not open`;
  const failed = [...(runs?.byId.values() ?? [])].findLast(({ status }) => status === "failed");
  return failed === undefined
    ? "found no run; send it after the call that starts the run, and before the run ends"
    : `found no open run; a run of ${failed.action} has failed, so send it again once that run is replayed`;
}

function checkLimits({ name }: Activation, { waiting, entries, bytes }: Usage): void {
  if (waiting >= MAX_WAITING_SIGNALS) {
    const text = `the run of ${name} has ${MAX_WAITING_SIGNALS} signals that it has not received, which is the limit; send this one again when the run has received some`;
    throw new MeshError("MESH_SIGNAL_LIMIT", text);
  }
  if (entries >= MAX_ENTRIES || bytes > MAX_HISTORY_BYTES) {
    const text = `the run of ${name} has reached its history limit (${MAX_ENTRIES} entries or ${MAX_HISTORY_BYTES} bytes), and takes no more signals; continue in a scheduled call`;
    throw new MeshError("MESH_SIGNAL_LIMIT", text);
  }
}
