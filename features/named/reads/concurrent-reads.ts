import { MeshError } from "../../../base/api/actor/errors.ts";
import { isRefusal } from "../../../base/api/actor/refusal.ts";
import { isConflict, ready } from "../../../base/api/actor/result.ts";
import { actionOf, argumentsOf, type Call, isCall } from "../../../base/api/named/call.ts";
import { ConflictError } from "../../../base/api/named/conflict-error.ts";
import { isThenable, withDeadline } from "../../../base/platform/promises.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import { Count, SLOT_DEATHS, SLOT_FRAME } from "../../../mailbox/layout.ts";
import { EMPTY } from "../../../mailbox/mailboxes.ts";
import { isOverflowed } from "../../../mailbox/overflow-store.ts";
import { admits, forbiddenCall } from "../access/rule.ts";
import type { ActionCounters } from "../action-counters.ts";
import type { Activation } from "../activation.ts";
import { storedArgumentsOf } from "../arguments/worker-arguments.ts";
import { reportConflict } from "../call-conflicts.ts";
import { fieldsOf, headerOf, notFound, withoutHeader } from "../calls/call-header.ts";
import { CALL_TIMEOUT_MS, errorReply, mayBeBuiltIn, resultReply } from "../calls/calls.ts";
import type { LargeResults } from "../calls/large-results.ts";
import type { ActionFunction } from "../catalog.ts";
import { type JoinRequest, SUBSCRIBE, UNSUBSCRIBE } from "../events/notices.ts";
import type { SubscriptionActions } from "../events/subscription-actions.ts";
import { ClosingSubscriptions } from "../runs/waiting/closing-subscriptions.ts";
import type { EarlyCalls } from "../runs/waiting/early-calls.ts";
import { entriesOf } from "../runs/waiting/waiting-calls.ts";
import { thawed } from "../thread.ts";
import type { Transaction } from "../transaction.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { COMMIT_LOST, SnapshotContext } from "./snapshot-context.ts";

/** Maximum reads of one agent that run or are tracked at once. Further reads wait for a turn in the mailbox. */
const MAX_READS = 1024;
/**
 * Marks a call that could not be answered during the running action after all. It goes into the mailbox for a normal
 * turn.
 */
const TOO_LATE = Symbol("too late");

interface AgentReads {
  /** The slots of reads that went into the mailbox. A slot may have been reused for another message since. */
  readonly queued: Set<number>;
  running: number;
  /**
   * The ids of subscriptions whose unsubscribe call waits in the mailbox. A call that resumes one of them must not
   * overtake it.
   */
  readonly leaving: Set<unknown>;
}

type Parts = Pick<
  WorkerParts,
  "thread" | "codec" | "store" | "snapshots" | "largeArguments" | "progress"
> & {
  readonly committer: { isOnDisk(activation: Activation): boolean };
  readonly earlyCalls: EarlyCalls;
  readonly results: LargeResults;
  readonly subscriptions: SubscriptionActions;
};

/**
 * Answers `read` calls and subscriptions without a turn while an action of their agent is awaiting a promise. At other
 * times they go through the mailbox like any call.
 *
 * - A read starts again if its agent is destroyed or moved meanwhile.
 * - A read waits its turn like other calls if it is part of `all`, or if the agent's mailbox has overflowed.
 */
export class ConcurrentReads {
  readonly #parts: Parts;
  readonly #agents = new WeakMap<Activation, AgentReads>();
  readonly #closing: ClosingSubscriptions;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#closing = new ClosingSubscriptions(parts.thread);
  }

  /** Answers a newly arrived call at once if possible. Returns false if the call has to go into the mailbox. */
  take(slot: number, activation: Activation): boolean {
    const { mailboxes, turnRunner } = this.#parts.thread;
    if (mailboxes.depth[activation.row] === 0 && !turnRunner.isBusy(activation.row)) return false;
    const message = this.#callIn(slot, activation);
    if (message === undefined) return false;
    this.#parts.earlyCalls.onArrival(slot, activation, message);
    const call = withoutHeader(message);
    const isLeaving = actionOf(call) === UNSUBSCRIBE;
    if (!isLeaving && !this.#mayPass(slot, activation, message)) return false;
    const reads = this.#agents.get(activation) ?? {
      queued: new Set(),
      running: 0,
      leaving: new Set(),
    };
    this.#agents.set(activation, reads);
    if (isLeaving) {
      if (mailboxes.depth[activation.row] === 0) reads.leaving.clear();
      reads.leaving.add(argumentsOf(call)[0]);
      this.#closing.watch(activation);
      if (!this.#mayPass(slot, activation, message)) return false;
    }
    if (this.#mayRun(activation, reads) && this.#passesNow(activation, message)) {
      void this.#answer(slot, activation, reads);
      return true;
    }
    if (reads.queued.size === MAX_READS)
      reads.queued.delete(reads.queued.values().next().value as number);
    reads.queued.add(slot);
    return false;
  }

  /** Takes the reads out of the mailbox of an agent whose action has begun to wait. */
  release(activation: Activation): void {
    const reads = this.#agents.get(activation);
    if (reads === undefined) return;
    const isRead = (slot: number): boolean => {
      const message = reads.queued.delete(slot) ? this.#callIn(slot, activation) : undefined;
      if (message === undefined) return false;
      return this.#mayPass(slot, activation, message) && this.#passesNow(activation, message);
    };
    while (reads.queued.size > 0 && this.#mayRun(activation, reads)) {
      const slot = this.#parts.thread.mailboxes.remove(activation.row, isRead);
      if (slot === EMPTY) reads.queued.clear();
      else void this.#answer(slot, activation, reads);
    }
  }

  /** Ends the subscriptions that were closed before the agent's run began a long wait. */
  onLongWait(activation: Activation): void {
    const reads = this.#agents.get(activation);
    if (activation.kind?.definition.onUnsubscribe !== undefined) {
      // Such a call may be what has woken the run.
      if (this.#parts.thread.mailboxes.depth[activation.row] > 0) this.#closing.watch(activation);
      return;
    }
    if (!reads?.leaving.size) return;
    for (const entry of entriesOf(this.#parts.thread, activation.row).slice(0, MAX_READS))
      if (!isOverflowed(entry)) reads.queued.add(entry);
    this.release(activation);
  }

  #mayRun({ awaiting }: Activation, { running }: AgentReads): boolean {
    return awaiting?.isOver === false && awaiting.cell.alive && running < MAX_READS;
  }

  /**
   * Decodes the call in `slot`. Returns undefined, without decoding, if it cannot be a read, a built-in call, an
   * interruption, a signal or the dead letter of a run.
   */
  #callIn(slot: number, { kind, runs }: Activation): Call | undefined {
    const { view, payloadReader } = this.#parts.thread;
    const { words, bytes } = view.custody;
    const isWanted =
      (kind?.interrupts ?? kind?.signals) !== undefined ||
      (kind?.reads !== undefined && view.custody.kindOf(slot) === FrameKind.ASK) ||
      // The dead letter of a stored run looks like any one-way call.
      ((runs?.byId.size ?? 0) > 0 && view.custody.kindOf(slot) === FrameKind.TELL) ||
      mayBeBuiltIn(words, bytes, slot + SLOT_FRAME);
    try {
      const message = isWanted ? payloadReader.decodeSlot(slot) : undefined;
      return isCall(message) ? message : undefined;
    } catch {
      // The message cannot be decoded. Its normal turn reports that.
      return undefined;
    }
  }

  #mayPass(slot: number, { kind }: Activation, message: Call): boolean {
    const { custody } = this.#parts.thread.view;
    if (custody.kindOf(slot) !== FrameKind.ASK || custody.words[slot + SLOT_DEATHS] > 0)
      return false;
    const action = actionOf(withoutHeader(message)) as string;
    return action === SUBSCRIBE || action === UNSUBSCRIBE || kind?.reads?.has(action) === true;
  }

  #passesNow(activation: Activation, message: Call): boolean {
    const call = withoutHeader(message);
    const during = activation.awaiting as Transaction;
    if (actionOf(call) === UNSUBSCRIBE)
      return this.#parts.subscriptions.mayLeave(during, argumentsOf(call)[0] as string);
    if (actionOf(call) !== SUBSCRIBE) return true;
    const [request] = argumentsOf(call) as [JoinRequest];
    if (this.#agents.get(activation)?.leaving.has(request.id)) return false;
    return this.#parts.subscriptions.mayJoin(during, request);
  }

  async #answer(slot: number, activation: Activation, reads: AgentReads): Promise<void> {
    const { thread, committer } = this.#parts;
    const { replyRouter, counters, cycle, plan, later } = thread;
    const late = (): Error =>
      new MeshError(
        "MESH_TIMEOUT",
        `a read of ${activation.name} took more than ${CALL_TIMEOUT_MS} ms; move slow work into a plain action`,
      );
    const during = activation.awaiting as Transaction;
    let reply: unknown;
    reads.running++;
    // Wait, so that the read does not run inside the cycle that is routing it.
    await thawed(thread);
    try {
      // A read that awaits nothing is answered at once, ahead of the next commit.
      let message = this.#callIn(slot, activation) as Call;
      const isStored = storedArgumentsOf(message) !== undefined;
      if (isStored)
        message = await this.#parts.largeArguments.load(message).finally(() => thawed(thread));
      reply = isStored && during.isOver ? TOO_LATE : this.#run(slot, message, activation, during);
      if (reply instanceof Promise)
        reply = await withDeadline(reply, CALL_TIMEOUT_MS, late, later).finally(() =>
          thawed(thread),
        );
    } catch (error) {
      reply = errorReply(error, plan.maxPayloadBytes);
    }
    if (reply === TOO_LATE) {
      thread.inbox.deliver(slot);
    } else {
      replyRouter.answer(slot, ready(reply), !committer.isOnDisk(activation));
      counters.counts[Count.HANDLED]++;
      cycle.finish(slot, true);
    }
    reads.running--;
    this.release(activation);
    thread.context.touch();
    thread.context.nudge();
  }

  async #leave(during: Transaction, call: Call): Promise<number> {
    const [id, hub] = argumentsOf(call) as [string, string | null];
    const position = await this.#parts.subscriptions.leaveDuring(during, id, hub);
    this.#agents.get(during.activation)?.leaving.delete(id);
    return position;
  }

  /** Returns the reply, or a promise of it. */
  #run(slot: number, message: Call, activation: Activation, during: Transaction): unknown {
    const { thread, results } = this.#parts;
    const call = withoutHeader(message);
    if (actionOf(call) === UNSUBSCRIBE) return this.#leave(during, call).catch(ifEnded);
    const header = headerOf(message);
    const ctx = new SnapshotContext(this.#parts, activation, header);
    if (!admits(this.#parts, activation, header, call, ctx)) throw forbiddenCall(call);
    if (fieldsOf(header).mustExist && !activation.exists) throw notFound(activation.name);
    if (actionOf(call) === SUBSCRIBE) {
      const [request] = argumentsOf(call);
      return this.#parts.subscriptions
        .joinDuring(during, header, request as JoinRequest)
        .catch(ifEnded);
    }
    const read = activation.kind?.reads?.get(actionOf(call) as string) as ActionFunction;
    const counters = activation.kind?.counters.get(actionOf(call) as string) as ActionCounters;
    const endSample = counters.begin(thread.context);
    const fail = (error: unknown): never => {
      counters.fail(activation.name, error, thread.context.nowMs);
      reportConflict(thread, { self: activation.row, slot }, activation.name, call, error);
      endSample?.();
      throw error;
    };
    const replyFor = (result: unknown): unknown => {
      if (result === COMMIT_LOST) return TOO_LATE;
      if (isRefusal(result)) throw result;
      if (isConflict(result)) throw new ConflictError(result.conflict, activation.name);
      const place = activation.subscribers?.place;
      const reply = thread.replyRouter.copyOf(results.fit(resultReply(result, place), place));
      endSample?.();
      return reply;
    };
    try {
      const result = SnapshotContext.run(ctx, read, argumentsOf(call), CALL_TIMEOUT_MS);
      return isThenable(result)
        ? Promise.resolve(result).then(replyFor).catch(fail)
        : replyFor(result);
    } catch (error) {
      return fail(error);
    }
  }
}

function ifEnded(error: unknown): typeof TOO_LATE {
  if (Object(error).code !== "MESH_ACTION_ENDED") throw error;
  return TOO_LATE;
}
