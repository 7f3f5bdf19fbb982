/**
 * Calls of actions marked `interrupts`. Each call is checked once, and then cancels ("hits") one run or stream.
 *
 * - Only `runs cancel` interrupts a run that has caught an earlier cancellation. If that cuts off a step and nothing
 *   catches the error, the run is kept as failed, because the step may have been a compensation.
 * - Interrupting calls that arrive before the cancelled run has ended all apply to that run. They do not cancel one
 *   another.
 * - A call that has cancelled a run gets its turn even if its caller has timed out or aborted. A crash loses that call
 *   unless the call is one-way, scheduled or resent. The run stays cancelled in either case.
 * - While the store is down, a keyed or client's call does not interrupt yet. It waits until the store can tell whether
 *   the call is a repeat.
 * - If a repeated call joins a run, the repeat's `signal` cancels that run.
 * - A `signal` cancels nothing once its call has timed out. It also cancels nothing if it aborts while its client is
 *   offline, and the server then restarts.
 * - Once `allow` has admitted an interrupting call, it is not asked again when the call's own action runs, even if the
 *   run's changes have been rolled back by then.
 * - A user's `all` with an `at` reaches only agents whose committed state admits that user too.
 */

import { MeshError } from "../../../../base/api/actor/errors.ts";
import { actionOf, argumentsOf, type Call } from "../../../../base/api/named/call.ts";
import { evictOldest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { FrameKind } from "../../../../mailbox/frame.ts";
import { admits, forbiddenCall } from "../../access/rule.ts";
import type { Activation } from "../../activation.ts";
import { storedArgumentsOf } from "../../arguments/worker-arguments.ts";
import { type CallHeader, fieldsOf, headerOf, withoutHeader } from "../../calls/call-header.ts";
import { errorReply } from "../../calls/calls.ts";
import { argumentsDigest, storedResultOf } from "../../idempotency/keyed-calls.ts";
import { hasTicket } from "../../idempotency/ticketed-calls.ts";
import { originIdOf, type ScheduleEntry } from "../../schedules/schedule-table.ts";
import { fromStore } from "../../stores/store-outages.ts";
import { pause, retryDelayMs, thawed } from "../../thread.ts";
import type { Transaction } from "../../transaction.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import type { Run } from "../run.ts";
import { originOfCall } from "../stored/kept-runs.ts";
import { findVerdict, verdictOf } from "../stored/verdicts.ts";
import { answerWaiting, isWaiting, type WaitingCall } from "./waiting-calls.ts";

/** Maximum number of calls for which an agent remembers, in memory, that they have already cancelled something. */
const MAX_SPENT = 1024;
/** Maximum pause of a run while an interrupting call is checked, ms. A schema or the store may be slow. */
const MAX_PAUSE_MS = 2000;

/**
 * The result of checking an interrupting call. "hits": it cancels. "repeats": it is a copy of an earlier call, so it
 * cancels nothing and waits for its turn. An object: `allow` or the input schema has refused it.
 */
type Judgement = "hits" | "repeats" | { readonly error: unknown; readonly isForbidden: boolean };

/** An interrupting call to check. `origin` is the id that all copies of the call share. */
interface Candidate {
  readonly call: Call;
  readonly header: CallHeader | undefined;
  readonly origin: string;
}

/** The dependencies of {@link Interrupts}. */
export interface InterruptParts
  extends Pick<WorkerParts, "thread" | "codec" | "store" | "largeArguments"> {
  /**
   * Cancels the stream whose step is running in `during`. Without `during`, cancels the agent's most recently active
   * stream.
   */
  interruptStream(activation: Activation, error: MeshError, during?: Transaction): void;
}

/**
 * Whether an interrupting call can cancel the transaction's action, which is true if its history is kept, and for a step
 * of a stream.
 */
export function isInterruptible(transaction: Transaction): boolean {
  const { isOver, cell, signal, isCleaningUp, run } = transaction;
  if (isOver || !cell.alive) return false;
  return signal === undefined ? (run as Run | undefined)?.isKept === true : !isCleaningUp;
}

/** The transaction's run; undefined if its action has ended or is no run. */
export function runIn(transaction: Transaction | undefined): Run | undefined {
  const run = transaction?.run as Run | undefined;
  return run?.isRun && isInterruptible(run.transaction) ? run : undefined;
}

/** The run that has an agent's turn; undefined if there is none, or it is suspended. */
export function openRunOf({ awaiting }: Activation): Run | undefined {
  return runIn(awaiting as Transaction | undefined);
}

/** Judges interrupting calls by `allow` and `input`, and cancels what they hit. */
export class Interrupts {
  readonly #parts: InterruptParts;
  /**
   * For each agent, the interrupting calls that have already cancelled something: from the call's origin to its
   * message's rank.
   */
  readonly #spent = new WeakMap<Activation, Map<string, number>>();

  constructor(parts: InterruptParts) {
    this.#parts = parts;
  }

  /**
   * Whether the message in `slot` has cancelled a run or stream. Such a call gets its turn even if its caller
   * stops waiting.
   */
  hasHit(activation: Activation, slot: number): boolean {
    const rank = this.#parts.thread.view.overflow.rankOf(slot);
    return [...(this.#spent.get(activation)?.values() ?? [])].includes(rank);
  }

  /**
   * Whether the call already passed `allow` when it cancelled a run or stream, so that its own turn need not ask again.
   */
  wasAdmitted(transaction: Transaction, call: Call): boolean {
    const { activation, kind } = transaction;
    if (kind.interrupts?.has(actionOf(call) as string) !== true) return false;
    const origin = originOfCall(transaction, actionOf(call));
    if (this.#spent.get(activation)?.get(origin) === this.#rankOf(transaction)) return true;
    // Compare the arguments too, because another call with the same idempotency key may have different ones.
    return findVerdict(activation.runs, origin)?.request === this.#digestOf(call);
  }

  /**
   * Lets a call in the mailbox cancel the action of `during`, or refuses the call at once. Resolves with false if that
   * action ended first, so that the call must be checked again later. While the store is down and cannot tell whether
   * the call is a repeat, the call waits and the action continues.
   */
  async hitFromMailbox(during: Transaction, waiting: WaitingCall): Promise<boolean> {
    const { thread } = this.#parts;
    for (let failures = 0; ; failures++) {
      try {
        return await this.#tryHitFromMailbox(during, waiting);
      } catch (error) {
        // Retry only for an outage of the store. The call's own turn reads the same rows, and reports any other error.
        if (Object(error).code !== "MESH_STORE") return true;
      }
      await pause(thread, retryDelayMs(failures));
      if (!isInterruptible(during)) return false;
      if (!isWaiting(thread, during.activation.row, waiting)) return true;
    }
  }

  async #tryHitFromMailbox(during: Transaction, waiting: WaitingCall): Promise<boolean> {
    const { thread, largeArguments } = this.#parts;
    const { activation } = during;
    const { origin, rank, frameKind } = waiting;
    let { message } = waiting;
    if (storedArgumentsOf(message) !== undefined) {
      message = await largeArguments.load(message);
      if (!isInterruptible(during)) return false;
    }
    const candidate = { call: withoutHeader(message), header: headerOf(message), origin };
    return this.#whilePaused(during, async () => {
      const judgement = await this.#judge(activation, candidate, during);
      await thawed(thread);
      if (!isInterruptible(during)) return false;
      if (judgement === "repeats" || !isWaiting(thread, activation.row, waiting)) return true;
      if (judgement === "hits") this.#hit(during, candidate, rank);
      // A one-way call with invalid input stays in the mailbox, and becomes a dead letter in its own turn.
      else if (judgement.isForbidden || frameKind === FrameKind.ASK) {
        const reply = errorReply(judgement.error, thread.plan.maxPayloadBytes);
        answerWaiting(thread, activation.row, waiting, reply);
      }
      return true;
    });
  }

  /**
   * Lets scheduled interrupting calls cancel the action of `during`: those that are due now and, for a run, also those
   * that become due later.
   */
  watchSchedule(during: Transaction): void {
    const run = during.signal === undefined ? (during.run as Run) : undefined;
    const judged = new Set<ScheduleEntry>();
    let cancelTimer: (() => void) | undefined;
    const check = (): void => {
      const next = this.#scheduledIn(during).find((each) => !judged.has(each));
      const leftMs = (next?.dueMs ?? Number.POSITIVE_INFINITY) - wallNowMs(during.cell.clock);
      if (run !== undefined) run.interruptDueMs = next?.dueMs ?? Number.POSITIVE_INFINITY;
      if (next === undefined || !isInterruptible(during)) return;
      if (leftMs > 0) cancelTimer = run?.later(leftMs, check);
      else {
        judged.add(next);
        void this.#hitFromSchedule(during, next).then(check);
      }
    };
    if (this.#scheduledIn(during).length === 0) return;
    run?.onEnd(() => cancelTimer?.());
    check();
  }

  /** The agent's committed scheduled calls of interrupting actions that have not cancelled anything yet. */
  #scheduledIn({ activation, kind, scheduled }: Transaction): ScheduleEntry[] {
    if (kind.interrupts === undefined || activation.record === undefined) return [];
    if (!activation.hasSchedule) return [];
    return activation.schedule.calls.filter(
      (call) =>
        kind.interrupts?.has(call.action) &&
        call.id !== scheduled?.call.id &&
        !this.#isSpent(activation, originIdOf(activation.name, call)),
    );
  }

  #hitFromSchedule(during: Transaction, entry: ScheduleEntry): Promise<boolean> {
    const { thread, codec } = this.#parts;
    const { activation } = during;
    const call: Call = [activation.name, entry.action, ...(codec.decode(entry.args) as unknown[])];
    const candidate = { call, header: undefined, origin: originIdOf(activation.name, entry) };
    return this.#whilePaused(during, async () => {
      const judgement = await this.#judge(activation, candidate, during);
      await thawed(thread);
      // The running action may have cancelled this scheduled call, without having committed that yet.
      const isScheduled = during.newSchedule?.calls.some(({ id }) => id === entry.id) !== false;
      if (judgement === "hits" && isScheduled && isInterruptible(during))
        this.#hit(during, candidate, -1);
      return true;
    });
  }

  /**
   * For an interrupting call that has its own turn and has passed `allow`: resolves to whether it must cancel the runs
   * that wait for a retry. If there are none (`hasRuns` is false), it cancels a stream that is between two steps.
   * Rejects with MESH_STORE if a caller is waiting; a one-way call waits for the store instead.
   */
  async hitsInTurn(transaction: Transaction, call: Call, hasRuns: boolean): Promise<boolean> {
    const { activation } = transaction;
    const origin = originOfCall(transaction, actionOf(call));
    const rank = this.#rankOf(transaction);
    const spentRank = this.#spent.get(activation)?.get(origin);
    if (spentRank === rank || spentRank === -1) return true;
    const candidate = { call, header: transaction.header, origin };
    const judge = (): Promise<Judgement> => this.#judge(activation, candidate);
    if ((await fromStore(this.#parts.thread, transaction.cell, judge)) !== "hits") return false;
    this.#spend(activation, origin, rank);
    if (!hasRuns) this.#parts.interruptStream(activation, interrupted(activation, call));
    return true;
  }

  async #whilePaused(during: Transaction, work: () => Promise<boolean>): Promise<boolean> {
    if (during.signal !== undefined) return work();
    const run = during.run as Run;
    const { caughtUp, resume } = run.history.pause();
    await caughtUp;
    const cancelTimer = run.later(MAX_PAUSE_MS, resume);
    try {
      return await work();
    } finally {
      cancelTimer();
      resume();
      run.nudge();
    }
  }

  /** Checks an interrupting call. With `during`, `allow` sees the state including that action's uncommitted changes. */
  async #judge(
    activation: Activation,
    candidate: Candidate,
    during?: Transaction,
  ): Promise<Judgement> {
    const { call, header, origin } = candidate;
    if (during !== undefined && origin === originOfCall(during, during.action)) return "repeats";
    if (await this.#hasRun(activation, candidate)) return "repeats";
    if (during !== undefined && !during.isOver && !admits(this.#parts, activation, header, call))
      return { error: forbiddenCall(call), isForbidden: true };
    try {
      await activation.kind?.interrupts?.get(actionOf(call) as string)?.(argumentsOf(call)[0]);
    } catch (error) {
      return { error, isForbidden: false };
    }
    // Check again, because a copy of the call may have cancelled something during the awaits above.
    return this.#isSpent(activation, origin) ? "repeats" : "hits";
  }

  /** Whether the call has already cancelled something, or has already committed. Rejects with MESH_STORE. */
  async #hasRun(activation: Activation, { call, header, origin }: Candidate): Promise<boolean> {
    if (this.#isSpent(activation, origin)) return true;
    const { idempotencyKey: key, ticket } = fieldsOf(header);
    if (key === undefined) return !!ticket && (await hasTicket(this.#parts, activation, ticket));
    return !!(await storedResultOf(this.#parts, activation, actionOf(call) as string, key));
  }

  #hit(during: Transaction, { call, origin }: Candidate, rank: number): void {
    const { activation } = during;
    if (this.#isSpent(activation, origin)) return;
    this.#spend(activation, origin, rank);
    if (during.signal !== undefined) {
      this.#parts.interruptStream(activation, interrupted(activation, call), during);
      return;
    }
    const run = during.run as Run;
    run.cancellation.cancel(
      verdictOf(origin, actionOf(call) as string, this.#digestOf(call), run.wallMs()),
    );
  }

  #isSpent(activation: Activation, origin: string): boolean {
    const isKnown = this.#spent.get(activation)?.has(origin) === true;
    return isKnown || findVerdict(activation.runs, origin) !== undefined;
  }

  /** Remembers that a call has cancelled something. `rank` is that of its message, or −1 for a scheduled call. */
  #spend(activation: Activation, origin: string, rank: number): void {
    const spent = this.#spent.get(activation) ?? new Map<string, number>();
    this.#spent.set(activation, spent);
    evictOldest(spent.set(origin, rank), MAX_SPENT);
  }

  #rankOf({ cell }: Transaction): number {
    return this.#parts.thread.view.overflow.rankOf(cell.slot);
  }

  #digestOf(call: Call): string {
    return argumentsDigest(this.#parts.codec, argumentsOf(call));
  }
}

function interrupted({ name }: Activation, call: Call): MeshError {
  return new MeshError("MESH_CANCELLED", `a stream of ${name} was cancelled by ${actionOf(call)}`);
}
