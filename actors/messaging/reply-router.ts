import { PayloadTooLargeError, UndeliverableError } from "../../base/api/actor/errors.ts";
import { dataOf, RefusalError, type RefusalReason } from "../../base/api/actor/refusal.ts";
import type { Answer, ConflictDetail, Result } from "../../base/api/actor/result.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import {
  answerPriority,
  FrameFlag,
  frameFlags,
  frameTrinary,
  repeatFlagOf,
} from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { CONTROL_RESUMED, SLOT_FRAME } from "../../mailbox/layout.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { Hooks, JournalHooks } from "../hooks.ts";
import type { Outbox } from "../sending/outbox.ts";
import type { Spans } from "../sending/spans.ts";
import { addressIn } from "../thread/addresses.ts";
import { threadOfAsker } from "../thread/answer-route.ts";
import type { ThreadContext } from "../thread/context.ts";
import { extendedDeadline } from "../thread/debugger-pauses.ts";
import { failureError } from "./failure-text.ts";
import { GATEWAY_IDS } from "./gateway.ts";
import type { PayloadReader } from "./payload-reader.ts";
import { type AskEnd, PendingAsks } from "./pending-asks.ts";
import { isSilent, isTooLong } from "./silent-agents.ts";

/** The collaborators of {@link ReplyRouter}. */
export interface ReplyRouterParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "freezeGate" | "gateway" | "journal" | "supervisor">;
  readonly payloadReader: PayloadReader;
  readonly spans: Spans;
  readonly outbox: Outbox;
}

/** The caller of an ask that `agent` has handled: its row, the id of its ask, and what the answer's frame repeats. */
export interface Asker {
  readonly agent: number;
  readonly row: number;
  readonly id: number;
  readonly urgency: number;
  readonly beganMs: number;
}

/** An answer as it travels: `flag` says why an ask has failed. */
export interface SentAnswer {
  readonly agent: number;
  readonly trinary: number;
  readonly flag: number;
  readonly value: unknown;
}

/** Keeps the answers of some asks beyond the death of their thread, so that its successor need not ask again. */
export interface AnswerKeeper {
  has(id: number): boolean;
  /**
   * Called at least once for each answer to such an ask. `isLocal` is true if it depends on this thread's open cycle.
   * Returns the id of the ask that now waits for it.
   */
  keep(id: number, answer: SentAnswer, isLocal: boolean): number;
}

/** Routes the answers of finished turns to their askers, on this thread or another. */
export class ReplyRouter implements AskEnd {
  /** This thread's asks that wait for an answer. */
  readonly asks: PendingAsks;
  keeper: AnswerKeeper | undefined = undefined;
  readonly #thread: ThreadContext;
  readonly #hooks: ReplyRouterParts["hooks"];
  readonly #payloadReader: PayloadReader;
  readonly #spans: Spans;
  readonly #outbox: Outbox;

  constructor({ thread, hooks, payloadReader, spans, outbox }: ReplyRouterParts) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#payloadReader = payloadReader;
    this.#spans = spans;
    this.#outbox = outbox;
    this.asks = new PendingAsks(thread.wheel, thread.epoch, this);
  }

  extendedDeadline(sinceMs: number, deadlineMs: number): number {
    return extendedDeadline(this.#thread.view.threadDoubles[0], sinceMs, deadlineMs);
  }

  /** An ask from this thread timed out; reports the target to failure detection if it may be at fault. */
  onAskTimeout(target: number, waitedMs: number): void {
    const { view, ports } = this.#thread;
    const { supervisor } = this.#hooks;
    // Only the agent's own node can tell whether it was at fault, so main forwards the suspicion.
    const isSuspect =
      view.thread === 0 && view.placement[target] === 0
        ? isTooLong(view.registry, target, waitedMs)
        : isSilent(this.#thread, target, waitedMs);
    if (!isSuspect) return;
    if (view.thread === 0) ports.sink?.onSilence?.(target, waitedMs);
    else supervisor.silent(target);
  }

  /**
   * Answers the ASK in `slot`; with `durably`, only once the turn's effects are on disk. Throws if the value cannot be
   * encoded, which fails the turn.
   */
  answer(slot: number, result: Result, durably: boolean): void {
    const value = result.state === 1 ? result.value : result.conflict;
    const { journal } = this.#hooks;
    const isHeld = this.#outbox.posts.answerHolds?.has(this.#thread.view.custody.targetOf(slot));
    if (!(durably || isHeld || this.#showsUnstored(slot)) || journal === undefined)
      this.relay(slot, result.state, 0, value);
    else this.#answerLater(slot, result.state, 0, value, journal);
  }

  /**
   * Like {@link answer}, for a turn that has changed nothing. While the disk cannot be written, an answer that would wait for it is
   * refused instead.
   */
  answerRead(slot: number, result: Result): void {
    const fault = this.#showsUnstored(slot) ? this.#hooks.journal?.fault : undefined;
    if (fault === undefined) this.answer(slot, result, false);
    else this.relay(slot, 0, FrameFlag.FAILED, unstoredReason(fault));
  }

  /** Answers the ASK in `slot` with its handler's refusal: a FAILED answer whose payload is the reason, not text. */
  answerRefusal(slot: number, reason: RefusalReason, durably: boolean): void {
    const { journal } = this.#hooks;
    if (!(durably || this.#showsUnstored(slot)) || journal === undefined)
      this.relay(slot, 0, FrameFlag.FAILED, reason);
    else this.#answerLater(slot, 0, FrameFlag.FAILED, reason, journal);
  }

  /** Whether the answer to the ASK in `slot` would leave the mesh, or this node, with something that a crash would undo. */
  #showsUnstored(slot: number): boolean {
    const { words, doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const asker = this.#receiverOf(at, Frame.operation(doubles, at));
    return !Frame.has(words, at, FrameFlag.PROBE) && this.needsDisk(Frame.target(words, at), asker);
  }

  /** Whether an answer of `agent` has to wait for the disk. An asker on a worker of this process shares its fate. */
  needsDisk(agent: number, asker: number): boolean {
    return (
      asker >= 0 && this.#isAheadOfDisk(agent) && threadOfAsker(this.#thread.view, asker) === 0
    );
  }

  /** Named agents decide that for each action. */
  #isAheadOfDisk(agent: number): boolean {
    const flush = this.#hooks.journal?.flush;
    return flush?.isAheadOfDisk(agent) === true && !isNamedRow(this.#thread.view.topology, agent);
  }

  #answerLater(
    slot: number,
    trinary: number,
    flag: number,
    value: unknown,
    journal: JournalHooks,
  ): void {
    const { words, doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const id = Frame.operation(doubles, at);
    const asker = this.#receiverOf(at, id);
    const agent = Frame.target(words, at);
    const edge = Frame.hash(words, at) - 1;
    const urgency = Frame.priority(words, at) === 3 ? 3 : 0;
    // Read it now: by the time of the write, the slot holds another message.
    const beganMs = this.#spans.beganMs(slot);
    const deadlineMs = Frame.deadlineMs(doubles, at);
    const { thread, topology, waits } = this.#thread.view;
    if (asker < 0 || threadOfAsker(this.#thread.view, asker) === thread) {
      const copy = this.copyOf(value);
      // The callback below does not outlive the thread, whereas the turn's commit does.
      if (this.keeper?.has(id)) this.keeper.keep(id, { agent, trinary, flag, value: copy }, true);
      const hold = this.#outbox.posts.answerHolds?.take(agent, deadlineMs);
      // A held answer must not look like a wait, or the agent's next turn could seem to close a cycle.
      if (hold !== undefined && asker >= 0) waits.settle(asker, agent, edge);
      const openEdge = hold === undefined ? edge : -1;
      const send = (): void =>
        this.#send(agent, asker, id, openEdge, urgency, trinary, flag, copy, beganMs);
      journal.onDisk(hold ? () => hold(send) : send);
      return;
    }
    const priority = answerPriority(urgency, trinary);
    this.#outbox.posts.sendAnswerOnDisk(
      agent,
      asker,
      id,
      value,
      priority,
      flag,
      beganMs,
      deadlineMs,
    );
    if (asker !== topology.orchestrator) waits.settle(asker, agent, edge);
  }

  /** Answers the ASK in `slot` with the reason why it was not handled. */
  refuse(slot: number, flag: number, reason: string): void {
    // The caller takes a refusal to mean that the ask had no effect.
    if (flag === FrameFlag.REFUSED && repeatFlagOf(this.#thread.view.custody.typeOf(slot)) !== 0)
      this.relay(slot, 0, FrameFlag.FAILED, refusedRepeatReason(reason));
    else this.relay(slot, 0, flag, reason);
  }

  /** Reports that the turn for the ASK in `slot` gave up. The asker's timeout may be later than the message's TTL. */
  expire(slot: number): void {
    this.relay(slot, 0, 0, undefined);
  }

  /** Answers the ASK in `slot` at once, also for a remote agent; `flag` says why there is no answer. */
  relay(slot: number, trinary: number, flag: number, value: unknown): void {
    const { words, doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const id = Frame.operation(doubles, at);
    const edge = Frame.hash(words, at) - 1;
    const urgency = Frame.priority(words, at) === 3 ? 3 : 0;
    const asker = this.#receiverOf(at, id);
    const agent = Frame.target(words, at);
    this.#send(agent, asker, id, edge, urgency, trinary, flag, value, this.#spans.beganMs(slot));
  }

  /** Where the answer to the ASK in `slot` goes after its turn has ended. */
  askerOf(slot: number): Asker {
    const { words, doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const id = Frame.operation(doubles, at);
    const [agent, row] = [Frame.target(words, at), this.#receiverOf(at, id)];
    const urgency = Frame.priority(words, at) === 3 ? 3 : 0;
    return { agent, row, id, urgency, beganMs: this.#spans.beganMs(slot) };
  }

  /** Like {@link relay}, for what {@link askerOf} gave. Throws if the value cannot be encoded. */
  answerAsker(
    { agent, row, id, urgency, beganMs }: Asker,
    trinary: number,
    flag: number,
    value: unknown,
  ): void {
    this.#send(agent, row, id, -1, urgency, trinary, flag, value, beganMs);
  }

  /** The answer to another node's ask goes to main, which tracks it, even if the asker's sector has since moved here. */
  #receiverOf(at: number, id: number): number {
    const { custody, topology } = this.#thread.view;
    return id >= GATEWAY_IDS ? topology.orchestrator : Frame.source(custody.words, at);
  }

  #send(
    agent: number,
    asker: number,
    id: number,
    edge: number,
    urgency: number,
    trinary: number,
    flag: number,
    value: unknown,
    beganMs: number,
  ): void {
    const { view } = this.#thread;
    if (asker < 0) return;
    // Remove the wait edge now, so that cycle detection does not find it while the answer is in transit.
    if (asker !== view.topology.orchestrator) view.waits.settle(asker, agent, edge);
    const isUnstored = this.#isAheadOfDisk(agent);
    if (threadOfAsker(view, asker) === view.thread) {
      if (isUnstored) this.#hooks.journal?.flush?.mark(asker);
      const copy = flag === 0 ? this.copyOf(value) : value;
      const waiting = this.keeper?.has(id)
        ? this.keeper.keep(id, { agent, trinary, flag, value: copy }, true)
        : id;
      this.deliver(waiting, agent, trinary, flag, copy);
      return;
    }
    const priority = answerPriority(urgency, trinary);
    const flags = isUnstored ? flag | FrameFlag.DURABLE : flag;
    this.#outbox.posts.sendAnswer(agent, asker, id, value, priority, flags, beganMs);
  }

  /**
   * Copies a value that stays on this thread exactly as if it were sent, so that agents never share a mutable object.
   * Throws what sending it would throw.
   */
  copyOf(value: unknown, root: string = "answer"): unknown {
    if (
      value === undefined ||
      value === null ||
      typeof value === "number" ||
      typeof value === "boolean"
    )
      return value;
    const { codec, plan } = this.#thread;
    const length = codec.encode(value, root);
    if (length > plan.maxPayloadBytes) throw new PayloadTooLargeError(length, plan.maxPayloadBytes);
    return typeof value === "string" ? value : codec.decodeOwn(length);
  }

  /** An ANSWER frame has arrived. */
  onAnswer(ring: FrameMemory, word: number): void {
    if (this.#hooks.gateway?.answered(ring, word) === true) return;
    const type = Frame.type(ring.words, word);
    const id = Frame.operation(ring.doubles, word);
    this.#spans.answered(ring, word);
    let value: unknown;
    try {
      value = this.#payloadReader.decodeAt(ring.words, ring.bytes, word);
    } catch (error) {
      this.asks.reject(id, error);
      return;
    }
    const agent = Frame.source(ring.words, word);
    const { freezeGate, journal } = this.#hooks;
    if ((frameFlags(type) & FrameFlag.DURABLE) !== 0)
      journal?.flush?.mark(Frame.target(ring.words, word));
    const trinary = frameTrinary(type);
    const flag = frameFlags(type) & (FrameFlag.FAILED | FrameFlag.REFUSED);
    const waiting = this.keeper?.has(id)
      ? this.keeper.keep(id, { agent, trinary, flag, value }, false)
      : id;
    if (!freezeGate.isFrozen) this.deliver(waiting, agent, trinary, flag, value);
    else freezeGate.whenRunning(() => this.deliver(waiting, agent, trinary, flag, value));
  }

  /** Ends this thread's ask `id` with the answer of `agent`, unless it has ended. */
  deliver(id: number, agent: number, trinary: number, flag: number, value: unknown): void {
    if (flag !== 0) this.asks.reject(id, this.#refusal(agent, flag, value));
    else this.#settle(id, trinary, value);
  }

  #settle(id: number, trinary: number, value: unknown): void {
    const { view, nowMs } = this.#thread;
    view.control[CONTROL_RESUMED] = this.asks.askerOf(id) + 1;
    if (trinary === 0) {
      this.asks.expire(id, nowMs);
      return;
    }
    const answer: Answer =
      trinary === -1 ? { state: -1, conflict: value as ConflictDetail } : { state: 1, value };
    this.asks.resolve(id, answer);
  }

  #refusal(agent: number, flag: number, reason: unknown): Error {
    const address = addressIn(this.#thread.view, agent);
    if ((flag & FrameFlag.FAILED) === 0) return new UndeliverableError(address, String(reason));
    if (typeof reason !== "object" || reason === null) return failureError(address, String(reason));
    const refusal = reason as RefusalReason;
    const { code, message } = refusal;
    return new RefusalError(String(code), String(message), address, dataOf(refusal));
  }

  onAskEnd(asker: number, edge: number): void {
    if (edge >= 0) this.#thread.view.waits.remove(asker, edge);
    if (asker >= 0) this.#thread.view.registry.waitsOn[asker] = -1;
  }
}

function refusedRepeatReason(reason: string): RefusalReason {
  const message = `its node was lost before it answered, and the call was not repeated (${reason}); it has run once or not at all`;
  return { code: "MESH_CALL_UNCERTAIN", message };
}

function unstoredReason(fault: Error): RefusalReason {
  const message = `the answer could show changes that are not stored yet (${fault.message})`;
  return { code: "MESH_JOURNAL_DISK", message };
}
