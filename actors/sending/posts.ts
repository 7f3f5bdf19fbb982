import type { WordMemory } from "../../mailbox/copy.ts";
import { answerPriority, FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import { copyHeader, emptyHeader, type Header, urgency } from "../../mailbox/header.ts";
import { CONTROL_LISTENERS_F64 } from "../../mailbox/layout.ts";
import { sectorField } from "../events/event-frame.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import { NO_NAME } from "./call-targets.ts";
import type { FrameRouter } from "./frame-router.ts";
import { PackedResponses } from "./packed-responses.ts";
import { SendBacklog, type WaitingSend } from "./send-backlog.ts";
import { isLastWord, StagedReplies } from "./staged-replies.ts";

/** Limit on a thread's waiting answers, bytes. Beyond it, an answer is replaced by a refusal. */
const MAX_ANSWER_BYTES = 64 * 1024 * 1024;
const NO_ROOM_TO_ANSWER =
  "its answer was dropped: too many answers are queued for the asker's thread";

/** Call it when the answer's turn is on disk. It calls `send` when the answer may leave. */
export type AnswerHold = (send: () => void) => void;

/** Delays answers beyond the disk. See `features/named/calls/delivery-holds.ts`. */
export interface AnswerHolds {
  /** Whether the agent's next answer needs a hold. */
  has(agent: number): boolean;
  /**
   * The hold of the answer that the agent gives now; undefined if it needs none. A returned hold must be called.
   * `deadlineMs` is when the asker gives up, or 0 for never.
   */
  take(agent: number, deadlineMs: number): AnswerHold | undefined;
  /** Like `take`, for an answer that a dead worker has left. */
  takeInherited(agent: number): AnswerHold | undefined;
}

/**
 * Sends the frames that go to no mailbox: answers, reports, incidents and control requests. They have no receipt, so
 * they are never refused; each results from something that is itself bounded: an open ask, an operation's sector, a
 * restart. They do not queue behind messages, because a full mailbox may be waiting for that very answer.
 */
export class Posts {
  /** Set only on the workers of a mesh with named agents and several nodes. */
  answerHolds: AnswerHolds | undefined;
  /** The encoded bytes of the events that wait for the disk or their lane. */
  waitingEventBytes = 0;
  /** By agent: how many of its events wait for the disk. Its later ones stay behind them. */
  readonly #eventsForDisk = new Map<number, number>();
  /** The events that wait for the disk, and have found no room in custody. */
  readonly #unstagedEvents = new Set<WaitingSend>();
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;
  readonly #frames: FrameRouter;
  readonly #onWaiting: () => void;
  readonly #staged: StagedReplies;
  /** Undefined if frames are signed: each answer then has its own agent's signature. */
  readonly #packed: PackedResponses | undefined;
  readonly #backlog = new SendBacklog(Number.POSITIVE_INFINITY, MAX_ANSWER_BYTES);
  readonly #header: Header = emptyHeader();

  /** `onWaiting` is called when a frame has found its lane full, and must arrange for {@link retry}. */
  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "journal">,
    frames: FrameRouter,
    onWaiting: () => void,
  ) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#frames = frames;
    this.#onWaiting = onWaiting;
    this.#staged = new StagedReplies(thread);
    if (thread.trust?.signs !== true)
      this.#packed = new PackedResponses(thread.plan.maxPayloadBytes);
  }

  /** Frames that wait for their lane. */
  get waiting(): number {
    return this.#backlog.length;
  }

  /** Sends those that fit now. */
  retry(): void {
    this.#backlog.retry((entry) => {
      this.#restorePrepared(entry);
      if (!this.#frames.place(this.#header, entry.length)) return "waiting";
      this.#release(entry);
      return "done";
    });
  }

  #release(entry: WaitingSend): void {
    if (entry.header.kind === FrameKind.EVENT) this.waitingEventBytes -= entry.length;
    this.#staged.release(entry);
  }

  /** On a replacement worker: requeues a reply that a completed turn had staged. */
  adopt(slot: number): void {
    const { header, bytes } = this.#staged.adopt(slot);
    copyHeader(header, this.#header);
    this.#thread.codec.adopt(bytes, bytes.length);
    const entry = this.#entryOf(bytes.length);
    entry.slot = slot;
    if (header.kind === FrameKind.EVENT) this.waitingEventBytes += entry.length;
    // An answer or event may have been waiting for the disk.
    if (header.kind === FrameKind.EVENT && this.#hooks.journal !== undefined)
      this.#postEventOnDisk(entry);
    else if (header.kind === FrameKind.ANSWER && this.#hooks.journal !== undefined)
      this.#hooks.journal.onDisk(() =>
        this.#postStaged(entry, this.answerHolds?.takeInherited(header.source)),
      );
    else this.#backlog.push(entry);
  }

  /**
   * Sends the answer to an ask from another thread. `priority` includes the trinary state, `flag` says why there is no
   * answer, and `beganMs` is the start of the turn if the asker wants it, else 0.
   */
  sendAnswer(
    agent: number,
    asker: number,
    id: number,
    value: unknown,
    priority: number,
    flag: number,
    beganMs = 0,
  ): void {
    const length = this.#prepare(FrameKind.ANSWER, agent, asker, value, priority, id, beganMs);
    this.#header.flags |= flag;
    if (this.#tryPost(length)) return;
    if (!this.#backlog.isFull(this.#queue, length)) {
      this.#postLater(length);
      return;
    }
    // Refuse immediately: that is better than unbounded memory, or an answer that never comes.
    const none = answerPriority(priority & 3, 0);
    const refusal = this.#prepare(FrameKind.ANSWER, agent, asker, NO_ROOM_TO_ANSWER, none, id, 0);
    this.#header.flags |= FrameFlag.REFUSED;
    this.#postLater(refusal);
  }

  /**
   * Like {@link sendAnswer}, once the open cycle is on disk and no hold delays it. The answer waits in custody, so that
   * a replacement worker sends it: the turn will not be repeated.
   */
  sendAnswerOnDisk(
    agent: number,
    asker: number,
    id: number,
    value: unknown,
    priority: number,
    flag: number,
    beganMs: number,
    deadlineMs: number,
  ): void {
    const length = this.#prepare(FrameKind.ANSWER, agent, asker, value, priority, id, beganMs);
    this.#header.flags |= flag;
    const entry = this.#entryOf(length);
    this.#staged.keep(entry);
    const hold = this.answerHolds?.take(agent, deadlineMs);
    this.#hooks.journal?.onDisk(() => this.#postStaged(entry, hold));
  }

  #postStaged(entry: WaitingSend, hold: AnswerHold | undefined): void {
    if (hold !== undefined) {
      this.#postAfter(entry, hold);
      return;
    }
    this.#restorePrepared(entry);
    if (this.#tryPost(entry.length)) {
      this.#release(entry);
      return;
    }
    this.#backlog.push(entry);
    this.#onWaiting();
  }

  /** A separate method, because this closure inside `#postStaged` would cost every answer an allocation. */
  #postAfter(entry: WaitingSend, hold: AnswerHold): void {
    hold(() => this.#postStaged(entry, undefined));
  }

  /** Reports incidents to main. They wait in the backlog if the lane is full. */
  incidents(incidents: readonly unknown[]): void {
    const main = this.#thread.view.topology.orchestrator;
    this.#post(this.#prepare(FrameKind.INCIDENT, main, main, incidents, 0, 0, 0, true));
  }

  /** Sends a control request (see `control-handler.ts`) to the thread of `target`, from main or from a local agent. */
  control(target: number, id: number, request: unknown, asker?: number): void {
    const source = asker ?? this.#thread.view.topology.orchestrator;
    this.#post(this.#prepare(FrameKind.CONTROL, source, target, request, 3, id, 0, true));
  }

  /** Sends a control request of main that does not overtake the messages that main has put on the same worker's lanes. */
  controlInOrder(target: number, id: number, request: unknown): void {
    const main = this.#thread.view.topology.orchestrator;
    this.#post(this.#prepare(FrameKind.CONTROL, main, target, request, 1, id, 0, true));
  }

  /** Sends a control request of main to a worker that no longer has `target`. It is dropped if the lane is full. */
  controlWorker(worker: number, target: number, id: number, request: unknown): void {
    const { view, codec } = this.#thread;
    const main = view.topology.orchestrator;
    const length = this.#prepare(FrameKind.CONTROL, main, target, request, 3, id, 0, true);
    this.#frames.placeOn(worker, this.#header, length, codec);
  }

  /** Answers a control request. */
  replyControl(target: number, asker: number, id: number, value: unknown): void {
    const priority = answerPriority(3, 1);
    this.#post(this.#prepare(FrameKind.ANSWER, target, asker, value, priority, id, 0, true));
  }

  /** Sends main an agent's answer to an operation. Throws if it cannot be encoded or is too long. */
  respond(agent: number, operation: number, trinary: number, value: unknown): void {
    const main = this.#thread.view.topology.orchestrator;
    const priority = answerPriority(1, trinary);
    const packed = this.#packed;
    if (packed?.operation !== operation || packed.isFull) this.sendResponses();
    const length = this.#prepare(FrameKind.RESPONSE, agent, main, value, priority, operation, 0);
    if (trinary === 1 && packed?.add(this.#header, this.#thread.codec) === true) {
      this.#thread.dirty = true;
      return;
    }
    if (this.#tryPost(length)) return;
    // Dropped when the backlog is full, to bound memory; the sector's report still carries the outcome.
    if (!this.#backlog.isFull(this.#queue, length)) this.#postLater(length);
  }

  /** Sends the answers that {@link respond} has packed. Called before a sector's report and in each commit. */
  sendResponses(): void {
    const packed = this.#packed;
    if (packed === undefined || packed.length === 0) return;
    const { operation, words, length } = packed;
    packed.length = 0;
    const main = this.#thread.view.topology.orchestrator;
    if (this.#tryPostWords(FrameKind.RESPONSE, main, operation, words, length)) return;
    if (!this.#backlog.isFull(this.#queue, length * 4)) this.#postLater(length * 4);
  }

  /** Reports a CONFLICT turn to main. False if the backlog is full; throws as {@link respond} does. */
  conflict(agent: number, report: unknown): boolean {
    const main = this.#thread.view.topology.orchestrator;
    return this.#postUnlessBehind(this.#prepare(FrameKind.CONFLICT, agent, main, report, 1, 0, 0));
  }

  /**
   * Sends main an agent's event, whose `length` encoded bytes are at word `at` of `from`. With the flag MARKED, the journal keeps
   * it until its listeners have succeeded, and without OF_ACT it leaves only once the open cycle is on disk. For `embargo`, see
   * `mailbox/embargo.ts`.
   */
  event(
    agent: number,
    sector: number,
    from: WordMemory,
    at: number,
    length: number,
    embargo: number,
    flags: number,
  ): void {
    const header = this.#header;
    const { codec, view } = this.#thread;
    const { orchestrator } = view.topology;
    const listeners = view.threadDoubles[0][CONTROL_LISTENERS_F64];
    this.#frames.address(header, FrameKind.EVENT, agent, orchestrator, 1, 0, listeners);
    header.flags = flags;
    header.release = sectorField(sector);
    header.payload = length;
    header.hash = embargo;
    if ((flags & FrameFlag.MARKED) !== 0)
      this.#hooks.journal?.flush?.addPrepared(header, from.words, at, length);
    const onDisk = (flags & (FrameFlag.MARKED | FrameFlag.OF_ACT)) === FrameFlag.MARKED;
    const waitsForDisk = onDisk || (this.#eventsForDisk.size > 0 && this.#eventsForDisk.has(agent));
    const mayLeave = !waitsForDisk && !this.#backlog.holdsBack(this.#queue);
    if (mayLeave && this.#frames.placeWords(header, from.words, at)) return;
    if (from !== codec) codec.adopt(from.bytes.subarray(4 * at, 4 * at + length), length);
    this.waitingEventBytes += length;
    if (!waitsForDisk) {
      this.#postLater(length);
      return;
    }
    const entry = this.#entryOf(length);
    this.#staged.keep(entry);
    if (entry.slot === 0) this.#unstagedEvents.add(entry);
    this.#postEventOnDisk(entry);
  }

  /** At a freeze: puts all events that wait for the disk into custody, where a cut finds them. Returns how many do not fit. */
  stageEvents(): number {
    for (const entry of this.#unstagedEvents) {
      this.#staged.keep(entry, Number.POSITIVE_INFINITY);
      if (entry.slot !== 0) this.#unstagedEvents.delete(entry);
    }
    return this.#unstagedEvents.size;
  }

  /** Whether an event of an agent in this range, or of a child of one, may wait for the disk or its lane. */
  hasEventsOf(from: number, to: number): boolean {
    if (this.waitingEventBytes === 0) return false;
    const { routes } = this.#thread.view;
    const homes = Array.from(this.#eventsForDisk.keys(), (agent) => routes.homeOf(agent));
    return this.#backlog.length > 0 || homes.some((home) => home >= from && home < to);
  }

  #postEventOnDisk(entry: WaitingSend): void {
    const waiting = this.#eventsForDisk;
    const agent = entry.header.source;
    waiting.set(agent, (waiting.get(agent) ?? 0) + 1);
    this.#hooks.journal?.onDisk(() => {
      const left = (waiting.get(agent) as number) - 1;
      if (left === 0) waiting.delete(agent);
      else waiting.set(agent, left);
      if (entry.slot === 0) this.#unstagedEvents.delete(entry);
      this.#postStaged(entry, undefined);
    });
  }

  /** Sends main a task for the ask `id`. False if the backlog is full; throws as {@link respond} does. */
  delegation(agent: number, id: number, request: unknown): boolean {
    const main = this.#thread.view.topology.orchestrator;
    return this.#postUnlessBehind(
      this.#prepare(FrameKind.DELEGATION, agent, main, request, 1, id, 0),
    );
  }

  /** Follows a {@link delegation} whose caller has given up. */
  abortDelegation(agent: number, id: number): void {
    const main = this.#thread.view.topology.orchestrator;
    this.#post(this.#prepare(FrameKind.DELEGATION, agent, main, undefined, 1, id, 0));
  }

  #postUnlessBehind(length: number): boolean {
    if (this.#tryPost(length)) return true;
    // A flood of these must leave three quarters of the backlog to answers.
    if (this.#backlog.isFull(this.#queue, length + 0.75 * MAX_ANSWER_BYTES)) return false;
    this.#postLater(length);
    return true;
  }

  /** Sends main a payload of raw words, in order after this thread's earlier posts. */
  postWords(
    kind: number,
    source: number,
    operation: number,
    words: Int32Array,
    length: number,
  ): void {
    if (!this.#tryPostWords(kind, source, operation, words, length)) this.#postLater(length * 4);
  }

  /** If false, the frame is left prepared. */
  #tryPostWords(
    kind: number,
    source: number,
    operation: number,
    words: Int32Array,
    length: number,
  ): boolean {
    const { codec, view } = this.#thread;
    this.#prepare(kind, source, view.topology.orchestrator, undefined, 1, operation, 0);
    this.#header.flags = 0;
    this.#header.payload = length * 4;
    if (!this.#backlog.holdsBack(this.#queue) && this.#frames.placeWords(this.#header, words, 0))
      return true;
    codec.adopt(new Uint8Array(words.buffer, words.byteOffset, length * 4), length * 4);
    return false;
  }

  #post(length: number): void {
    if (!this.#tryPost(length)) this.#postLater(length);
  }

  #tryPost(length: number): boolean {
    return !this.#backlog.holdsBack(this.#queue) && this.#frames.place(this.#header, length);
  }

  #postLater(length: number): void {
    const entry = this.#entryOf(length);
    this.#backlog.push(entry);
    if (isLastWord(this.#header.kind)) this.#staged.keep(entry);
    this.#onWaiting();
  }

  /** The queue of the prepared post: there is one for each lane. */
  get #queue(): number {
    return this.#thread.view.placement[this.#header.target] * 2 + urgency(this.#header.priority);
  }

  /** Fills the header and the codec's scratch buffer; returns the payload's length. */
  #prepare(
    kind: number,
    source: number,
    target: number,
    value: unknown,
    priority: number,
    operation: number,
    deadlineMs: number,
    isOwn = false,
  ): number {
    this.#frames.address(this.#header, kind, source, target, priority, operation, deadlineMs);
    return this.#frames.encode(this.#header, value, false, isOwn);
  }

  /** A copy of the prepared frame. */
  #entryOf(length: number): WaitingSend {
    return {
      header: { ...this.#header },
      bytes: this.#backlog.copyOf(this.#thread.codec.bytes, length),
      length,
      queue: this.#queue,
      nameHash: NO_NAME,
      receipt: undefined,
      sender: undefined,
      slot: 0,
    };
  }

  /** Makes a waiting frame the prepared one again. */
  #restorePrepared({ header, bytes, length }: WaitingSend): void {
    copyHeader(header, this.#header);
    this.#thread.codec.adopt(bytes, length);
  }
}
