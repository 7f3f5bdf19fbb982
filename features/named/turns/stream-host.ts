import type { TimerId } from "../../../actors/thread/timer-wheel.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Call } from "../../../base/api/named/call.ts";
import { isOver } from "../../../base/coordination/registry/agent-state.ts";
import { coordinatorOf, sectorOf } from "../../../base/coordination/topology/topology.ts";
import { FrameKind, frameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../mailbox/layout.ts";
import { EMPTY } from "../../../mailbox/mailboxes.ts";
import { isOverflowed } from "../../../mailbox/overflow-store.ts";
import { admits, forbiddenCall } from "../access/rule.ts";
import type { Activation } from "../activation.ts";
import { peekVerb } from "../calls/calls.ts";
import { Step, type StreamReply, Verb } from "../calls/protocol.ts";
import type { NamedThread } from "../thread.ts";
import type { Transaction } from "../transaction.ts";
import { GRACE_MS } from "./action-deadline.ts";
import { ActionContext, type ContextParts } from "./context.ts";
import type { TurnResult, TurnSteps } from "./turn-result.ts";

/** Maximum number of open streams of one agent. */
const MAX_STREAMS = 1000;
/**
 * Maximum number of messages at the front of a mailbox that are reordered to let calls overtake stream steps, so that a
 * long backlog is not scanned each time.
 */
const MAX_REORDERED = 4096;
/** After a step that took this long, the agent's waiting calls run before its waiting steps, ms. */
const SLOW_STEP_MS = 1;
/** Minimum delay before the message that cancels an expired stream is resent, ms. */
const EXPIRE_AGAIN_MS = 1000;

type AnyGenerator = AsyncGenerator<unknown, unknown> | Generator<unknown, unknown>;

/** A generator action between its first step and its last. */
interface Stream {
  readonly id: string;
  /** The call that opened the stream. `allow` checks this call again before each step. */
  readonly call: Call;
  /** The stream's transaction. It is reopened for each step, so that the generator keeps the same `ctx`. */
  readonly transaction: Transaction;
  readonly controller: AbortController;
  readonly idleMs: number;
  generator: AnyGenerator | undefined;
  /** The idle timer, which runs between steps; 0 if none is set. */
  timer: TimerId;
  isExpired: boolean;
  /** Whether the generator may refer to a state that was rolled back. Such a stream can only be cancelled. */
  isStale: boolean;
  /** Whether an `interrupts` action has cancelled the stream. */
  isInterrupted: boolean;
}

/**
 * The agent's side of streams. Each step of a generator, from one `yield` to the next, is a separate turn and
 * transaction. Between steps a stream uses no turn. It only keeps its agent loaded, and expires if its reader does not
 * ask for the next value in time.
 */
export class StreamHost {
  readonly #parts: ContextParts;
  readonly #thread: NamedThread;
  readonly #open = new Map<Activation, Map<string, Stream>>();

  constructor(parts: ContextParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
  }

  /** Whether the agent has an open stream. */
  has(activation: Activation): boolean {
    return this.#open.has(activation);
  }

  /** Whether a suspended generator may refer to the agent's live state. */
  usesState(activation: Activation): boolean {
    if (this.#open.size === 0) return false;
    for (const { transaction, isStale } of this.#open.get(activation)?.values() ?? [])
      if (transaction.hasState && !isStale) return true;
    return false;
  }

  /** Runs the turn of a call with one of the streams' verbs. */
  run(steps: TurnSteps, transaction: Transaction, call: Call): TurnResult {
    const { activation } = transaction;
    const [, verb, id] = call;
    if (verb === Verb.OPEN) return this.#start(steps, transaction, call);
    const stream = this.#open.get(activation)?.get(id as string);
    const isDestroyed = activation.record === undefined;
    if (verb === Verb.NEXT) {
      if (stream === undefined || stream.isStale || isDestroyed)
        return steps.reject(transaction, call, lost(activation, stream));
      if (!admits(this.#parts, activation, stream.transaction.header, stream.call))
        return steps.reject(transaction, call, forbiddenCall(stream.call));
      return this.#resume(steps, stream, call, () =>
        stream.isInterrupted ? this.#close(stream) : this.#next(stream),
      );
    }
    if (stream === undefined || (verb === Verb.EXPIRE && !stream.isExpired)) return undefined;
    if (isDestroyed) return this.#discard(stream);
    return this.#resume(steps, stream, call, () => this.#close(stream));
  }

  /**
   * Cancels the stream whose step is running in `during`, or else the agent's most recently active stream. The stream's
   * reader gets MESH_CANCELLED.
   */
  interrupt(activation: Activation, reason: MeshError, during?: Transaction): void {
    const stream = [...(this.#open.get(activation)?.values() ?? [])].findLast((each) =>
      during === undefined ? !each.isInterrupted : each.transaction === during,
    );
    if (stream === undefined) return;
    stream.isInterrupted = true;
    // During a step, abort the turn's signal, because that also limits the wait for a generator that ignores the abort.
    (during?.cell.more.controller ?? stream.controller).abort(reason);
  }

  /**
   * Drops a failed transaction's changes to the state. A suspended generator may refer to parts of the live state, so
   * an unchanged one is kept. Otherwise those generators would read changes that never happened, and must end.
   */
  rollBack(transaction: Transaction): void {
    const { activation } = transaction;
    const streams = this.#open.get(activation);
    const mayKeep = streams !== undefined && !transaction.isAbandoned;
    if (mayKeep && !transaction.hasChangedState(this.#parts.codec)) return;
    activation.rollBack();
    for (const stream of streams?.values() ?? []) stream.isStale ||= stream.transaction.hasState;
  }

  #start(steps: TurnSteps, transaction: Transaction, call: Call): TurnResult {
    const { activation, kind } = transaction;
    const [, , id, idleMs, action, ...args] = call as [string, number, string, number, string];
    const start = kind.streams.get(action);
    const streams = this.#open.get(activation) ?? new Map<string, Stream>();
    if (start === undefined) {
      const text = `${kind.name} has no generator action ${JSON.stringify(action)}`;
      const error = new MeshError("MESH_UNKNOWN_ACTION", text);
      // An action that exists here, but is no generator, is the caller's mistake.
      return kind.actions.has(action)
        ? steps.reject(transaction, call, error)
        : steps.rejectUnknown(transaction, action, call, error);
    }
    if (streams.size >= MAX_STREAMS) {
      const text = `${activation.name} has ${MAX_STREAMS} open streams, which is the limit; finish or abort some`;
      return steps.reject(transaction, call, new MeshError("MESH_STREAM_LIMIT", text));
    }
    const controller = new AbortController();
    const flags = {
      generator: undefined,
      timer: 0,
      isExpired: false,
      isStale: false,
      isInterrupted: false,
    };
    const stream: Stream = { id, call, transaction, controller, idleMs, ...flags };
    transaction.signal = controller.signal;
    transaction.action = action;
    return steps.runStep(transaction, call, () => {
      this.#open.set(activation, streams.set(id, stream));
      return this.#step(stream, async () => {
        const made = start(new ActionContext(this.#parts, transaction), ...args);
        // `start` returns a promise if the action's input schema is asynchronous.
        stream.generator = (made instanceof Promise ? await made : made) as AnyGenerator;
        return this.#next(stream);
      });
    });
  }

  #resume(
    steps: TurnSteps,
    stream: Stream,
    call: Call,
    work: () => Promise<StreamReply>,
  ): TurnResult {
    this.#stopTimer(stream);
    stream.isExpired = false;
    // The streams are kept in the order of their latest steps.
    const streams = this.#open.get(stream.transaction.activation);
    if (streams !== undefined && streams.size > 1 && streams.delete(stream.id))
      streams.set(stream.id, stream);
    stream.transaction.reopen();
    return steps.runStep(stream.transaction, call, () => this.#step(stream, work));
  }

  async #next({ generator, controller }: Stream): Promise<StreamReply> {
    const { done, value } = await (generator as AnyGenerator).next();
    // A generator that returns because its signal has aborted must not look complete.
    if (done === true && controller.signal.aborted) return [Step.CANCELLED];
    return [done === true ? Step.RETURNED : Step.YIELDED, value];
  }

  async #close({ generator, controller, transaction }: Stream): Promise<StreamReply> {
    transaction.isCleaningUp = true;
    controller.abort();
    await generator?.return(undefined);
    return [Step.CANCELLED];
  }

  /** Rejects with what the generator threw, which rolls the step back. */
  async #step(stream: Stream, work: () => Promise<StreamReply>): Promise<StreamReply> {
    const { signal } = stream.controller;
    const { clock } = this.#thread.ports;
    const sinceMs = clock.nowMs();
    try {
      const reply = await this.#untilGivenUp(stream, work);
      if (clock.nowMs() - sinceMs >= SLOW_STEP_MS) this.#letCallsPass(stream.transaction);
      if (reply[0] === Step.YIELDED) this.#expireAfter(stream, stream.idleMs);
      else this.#forget(stream);
      return reply[0] === Step.CANCELLED ? cancelledReply(stream) : reply;
    } catch (error) {
      // Cancellation is no failure: what the generator's `finally` has changed is committed.
      const isCancelled = isCancellation(error, signal, stream.transaction, this.#thread);
      if (!isCancelled) stream.transaction.isOver = true;
      this.#discard(stream);
      if (isCancelled) return cancelledReply(stream);
      throw error;
    }
  }

  /**
   * Moves the agent's waiting stream steps behind its other messages. A call then waits for at most one slow step,
   * however many streams are open, and a step waits only for the calls that are already in the mailbox.
   */
  #letCallsPass({ cell }: Transaction): void {
    if (!cell.alive || cell.slot === 0) return;
    const { mailboxes, view } = this.#thread;
    const { words, bytes } = view.custody;
    const priority = Frame.priority(words, cell.slot + SLOT_FRAME);
    const calls: number[] = [];
    const steps: number[] = [];
    for (let seen = 0; seen < MAX_REORDERED; seen++) {
      const entry = mailboxes.popOldest(cell.self, priority);
      if (entry === EMPTY) break;
      const isStep =
        !isOverflowed(entry) && peekVerb(words, bytes, entry + SLOT_FRAME) === Verb.NEXT;
      (isStep ? steps : calls).push(entry);
    }
    for (const entry of [...calls, ...steps].reverse()) {
      // An operation counts no bytes against the mailbox.
      const isOperation = frameKind(view.overflow.typeOf(entry)) === FrameKind.OPERATION;
      mailboxes.pushFront(
        cell.self,
        priority,
        entry,
        isOperation ? 0 : view.overflow.lengthOf(entry),
      );
    }
  }

  /** Passes the abort or the deadline of this turn on to the generator, and stops waiting for one that ignores it. */
  #untilGivenUp(stream: Stream, work: () => Promise<StreamReply>): Promise<StreamReply> {
    const { later, ports } = this.#thread;
    const { cell, activation } = stream.transaction;
    const { signal } = cell;
    return new Promise((resolve, reject) => {
      let cancelTimer: (() => void) | undefined;
      const onTimer = (): void => {
        const text = `a stream of ${activation.name} ignored ctx.signal for ${GRACE_MS} ms after it was aborted, and was abandoned; end the generator when ctx.signal aborts`;
        ports.log.warn({ actor: activation.name }, text);
        stream.transaction.isAbandoned = true;
        reject(new MeshError("MESH_STREAM_LOST", text));
      };
      const cancel = (): void => {
        stream.controller.abort(signal.reason);
        cancelTimer = later(GRACE_MS, onTimer);
      };
      const end = (): void => {
        signal.removeEventListener("abort", cancel);
        cancelTimer?.();
      };
      if (signal.aborted) cancel();
      else signal.addEventListener("abort", cancel, { once: true });
      work().finally(end).then(resolve, reject);
    });
  }

  #expireAfter(stream: Stream, delayMs: number): void {
    const { wheel, ports } = this.#thread;
    const onTimer = (): void => this.#expire(stream);
    stream.timer = wheel.schedule(ports.clock.nowMs() + delayMs, { onTimer }, 0);
  }

  /**
   * Expires an idle stream. The generator's `finally` needs a turn, so this sends the agent a message. That message may
   * be dropped, so the timer is set again.
   */
  #expire(stream: Stream): void {
    const { outbox, view, context } = this.#thread;
    const { cell, activation } = stream.transaction;
    stream.timer = 0;
    if (!cell.alive || isOver(view.registry.state[activation.row])) {
      this.#discard(stream);
      return;
    }
    stream.isExpired = true;
    const coordinator = coordinatorOf(view.topology, sectorOf(view.topology, activation.row));
    const call: Call = [activation.name, Verb.EXPIRE, stream.id];
    outbox.tell(coordinator, coordinator, call, undefined, undefined);
    this.#expireAfter(stream, Math.max(stream.idleMs, EXPIRE_AGAIN_MS));
    context.nudge();
  }

  /**
   * Ends a stream without a turn. The generator's `finally` can still release outside resources, but cannot use the
   * state.
   */
  #discard(stream: Stream): undefined {
    this.#forget(stream);
    stream.controller.abort();
    const end = async (): Promise<unknown> => stream.generator?.return(undefined);
    end().catch(() => {});
  }

  #forget(stream: Stream): void {
    const { activation } = stream.transaction;
    const streams = this.#open.get(activation);
    this.#stopTimer(stream);
    stream.transaction.end();
    streams?.delete(stream.id);
    if (streams?.size === 0) this.#open.delete(activation);
  }

  #stopTimer(stream: Stream): void {
    if (stream.timer !== 0) this.#thread.wheel.cancel(stream.timer);
    stream.timer = 0;
  }
}

function cancelledReply({ isInterrupted }: Stream): StreamReply {
  return isInterrupted ? [Step.CANCELLED, true] : [Step.CANCELLED];
}

function isCancellation(
  error: unknown,
  signal: AbortSignal,
  { cell }: Transaction,
  { ports }: NamedThread,
): boolean {
  const { name, code } = Object(error);
  if (signal.aborted && (error === signal.reason || name === "AbortError")) return true;
  // A sleep may reject at the deadline just before the signal aborts.
  return code === "MESH_DEADLINE" && cell.alive && cell.deadlineMs <= ports.clock.nowMs();
}

function lost({ name }: Activation, stream: Stream | undefined): MeshError {
  const cause =
    stream === undefined
      ? "it was not read for streamIdleMs, or the agent has restarted or moved"
      : stream.isStale
        ? "another action failed, and its changes to the state were rolled back"
        : "the agent was destroyed";
  return new MeshError("MESH_STREAM_LOST", `a stream of ${name} has ended early: ${cause}`);
}
