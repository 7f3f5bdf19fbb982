/** Calls of `interrupts` actions. Each is judged once, and then hits one run or stream. */

import { MeshError } from "../../api/actor/errors.ts";
import { actionOf, argumentsOf, type Call } from "../../api/named/call.ts";
import { evictOldest } from "../../coordination/primitives/bounded-map.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import { wallNowMs } from "../../platform/clock.ts";
import { admits, forbiddenCall } from "../access/rule.ts";
import type { Activation } from "../activation.ts";
import { storedArgumentsOf } from "../arguments/worker-arguments.ts";
import { type CallHeader, fieldsOf, headerOf, withoutHeader } from "../calls/call-header.ts";
import { errorReply } from "../calls/calls.ts";
import { argumentsDigest, storedResultOf } from "../idempotency/keyed-calls.ts";
import { hasTicket } from "../idempotency/ticketed-calls.ts";
import { originIdOf, type ScheduleEntry } from "../schedules/schedule-table.ts";
import { fromStore } from "../stores/store-outages.ts";
import { pause, retryDelayMs, thawed } from "../thread.ts";
import type { Transaction } from "../transaction.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { originOfCall } from "./kept-runs.ts";
import type { Run } from "./run.ts";
import { findVerdict, verdictOf } from "./verdicts.ts";
import { answerWaiting, isWaiting, type WaitingCall } from "./waiting-calls.ts";

/** Calls of one agent that are remembered in memory as having hit something. */
const MAX_SPENT = 1024;
/** Maximum pause of a run while an interrupting call is checked, ms. A schema or the store may be slow. */
const MAX_PAUSE_MS = 2000;

/** A call that has been made before hits nothing, and takes its turn. One that is refused has an error. */
type Judgement = "hits" | "repeats" | { readonly error: unknown; readonly isForbidden: boolean };

/** A call without its header, and what its copies have in common. */
interface Candidate {
  readonly call: Call;
  readonly header: CallHeader | undefined;
  readonly origin: string;
}

/** The dependencies of {@link Interrupts}. */
export interface InterruptParts
  extends Pick<WorkerParts, "thread" | "codec" | "store" | "largeArguments"> {
  /** Cancels the stream whose step is `during`, or else the one of the agent that has taken the latest step. */
  interruptStream(activation: Activation, error: MeshError, during?: Transaction): void;
}

/** Whether a transaction's action is one that an interrupting call hits: a run, or a step of a generator. */
export function isInterruptible(transaction: Transaction): boolean {
  const { isOver, cell, signal, isCleaningUp, run } = transaction;
  if (isOver || !cell.alive) return false;
  return signal === undefined ? (run as Run | undefined)?.isRun === true : !isCleaningUp;
}

/** The run that has an agent's turn; undefined if there is none, or it is suspended. */
export function openRunOf({ awaiting }: Activation): Run | undefined {
  const during = awaiting as Transaction | undefined;
  const isRun = during !== undefined && during.signal === undefined && isInterruptible(during);
  return isRun ? (during.run as Run) : undefined;
}

/** Judges interrupting calls by `allow` and `input`, and cancels what they hit. */
export class Interrupts {
  readonly #parts: InterruptParts;
  /** By origin, the ranks of the calls that have hit something. */
  readonly #spent = new WeakMap<Activation, Map<string, number>>();

  constructor(parts: InterruptParts) {
    this.#parts = parts;
  }

  /** Whether the message with this rank has hit something. It then gets its turn even if its caller stops waiting. */
  hasHit(activation: Activation, rank: number): boolean {
    return [...(this.#spent.get(activation)?.values() ?? [])].includes(rank);
  }

  /** Whether the call of a turn has passed `allow` when it hit something. */
  wasAdmitted(transaction: Transaction, call: Call): boolean {
    const { activation, kind } = transaction;
    if (kind.interrupts?.has(actionOf(call) as string) !== true) return false;
    const origin = originOfCall(transaction, actionOf(call));
    if (this.#spent.get(activation)?.get(origin) === this.#rankOf(transaction)) return true;
    // A repeat of an idempotency key may have other arguments.
    return findVerdict(activation.runs, origin)?.request === this.#digestOf(call);
  }

  /**
   * Lets a call in the mailbox hit the action of `during`, or refuses it at once. Resolves with false if that action has
   * ended first, so that the call has yet to be judged. While the store cannot tell whether the call is a repeat, the
   * call waits and the action continues.
   */
  async hitFromMailbox(during: Transaction, waiting: WaitingCall): Promise<boolean> {
    const { thread } = this.#parts;
    for (let failures = 0; ; failures++) {
      try {
        return await this.#tryHitFromMailbox(during, waiting);
      } catch (error) {
        // The call's own turn reads the same rows, and reports any other error.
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
      // An invalid one-way call becomes a dead letter in its turn.
      else if (judgement.isForbidden || frameKind === FrameKind.ASK) {
        const reply = errorReply(judgement.error, thread.plan.maxPayloadBytes);
        answerWaiting(thread, activation.row, waiting, reply);
      }
      return true;
    });
  }

  /** Lets the scheduled interrupting calls hit the action of `during`: those that are due now, and for a run the later ones. */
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

  /** The committed calls that interrupt, and have hit nothing yet. */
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
      // The action may have taken it off the schedule.
      const isScheduled = during.newSchedule?.calls.some(({ id }) => id === entry.id) !== false;
      if (judgement === "hits" && isScheduled && isInterruptible(during))
        this.#hit(during, candidate, -1);
      return true;
    });
  }

  /**
   * For a call in its own turn, which `allow` has admitted: whether it cancels the runs that wait for a retry. Without
   * such runs, it hits a stream that is between two steps. Rejects with MESH_STORE if the call has a caller to tell.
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

  /** With `during`, the rule sees the state as that action has left it so far. */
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
    // Last, because a copy may have been judged meanwhile.
    return this.#isSpent(activation, origin) ? "repeats" : "hits";
  }

  /** Whether the call has hit something or has committed. Rejects with MESH_STORE. */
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
    run.cancel(verdictOf(origin, actionOf(call) as string, this.#digestOf(call), run.wallMs()));
  }

  #isSpent(activation: Activation, origin: string): boolean {
    const isKnown = this.#spent.get(activation)?.has(origin) === true;
    return isKnown || findVerdict(activation.runs, origin) !== undefined;
  }

  /** `rank` is −1 for a scheduled call. */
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
