/**
 * The history of an ordinary action that only a replaced worker can run again, kept in custody. Its calls need no keys
 * and nothing reaches the disk: the successor gets the answers to the very asks that its predecessor has sent.
 */
import type { AgentCell } from "../../../actors/cell/cell.ts";
import type { AnswerKeeper, SentAnswer } from "../../../actors/messaging/reply-router.ts";
import { deadlineAfter } from "../../../actors/sending/send-options.ts";
import type { AskOptions } from "../../../api/actor/context.ts";
import type { Answer } from "../../../api/actor/result.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import { CUSTODY_MIN_SLOT_BYTES, SLOT_AUX } from "../../../mailbox/layout.ts";
import { FULL } from "../../../mailbox/ring.ts";
import {
  isUnfinished,
  keepNote,
  messageOfNote,
  type NotedMessage,
  noteIn,
  type TurnNote,
} from "../../../mailbox/turn-notes.ts";
import { Deferred } from "../../../platform/promises.ts";
import { committedSoon } from "../../thread.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import { type Entry, MAX_ORDINARY_BYTES, type RunRecord } from "../stored/records.ts";

/** Notes may fill this share of the custody that states leave. The rest is for the calls that their actions await. */
const CUSTODY_SHARE = 5 / 8;
/** A larger note would not fit a slot, bytes. */
const MAX_NOTE_BYTES = 255 * 1024;
/** How often the notes of finished messages are freed, ms. */
const SWEEP_MS = 250;
const NOTHING = new Uint8Array(0);

/** What a note has: changed entries; the id of the ask of the entry at `subject`; the answer of the agent `subject`. */
const Topic = { ENTRIES: 0, ASK: 1, ANSWER: 2 } as const;
/** The values of an ask's `SLOT_AUX`, besides 0. */
const Notes = { COMPLETE: 1, INCOMPLETE: 2 } as const;

type Parts = Pick<WorkerParts, "thread" | "codec">;

/** What an action has read of `ctx.now()` and `ctx.random` before its first outcome. */
export type FirstValues = Pick<RunRecord, "dateMs" | "seed">;

/** An ask that an action has sent. */
interface SentAsk {
  readonly log: CustodyLog;
  readonly id: number;
  /** The id under which the action's latest attempt waits for the answer. */
  waitingId: number;
  /** The slot of the answer's note; 0 until it has come. */
  answerSlot: number;
}

/** The logs of one worker. */
export class CustodyLogs implements AnswerKeeper {
  readonly #parts: Parts;
  /** By the slot of their message. */
  readonly #logs = new Map<number, CustodyLog>();
  readonly #asks = new Map<number, SentAsk>();
  #isSweepDue = false;

  /** Takes over the logs of the worker's predecessor. */
  constructor(parts: Parts) {
    const { view, counters, replyRouter } = parts.thread;
    this.#parts = parts;
    replyRouter.keeper = this;
    for (const slot of view.custody.survey(counters.committed).notes)
      this.#logOf(messageOfNote(view.custody, slot)).inherit(slot);
  }

  /** The log of the cell's open turn, which must be that of an ask. */
  open({ slot }: AgentCell): CustodyLog {
    return this.#logOf({ slot, rank: this.#parts.thread.view.custody.rankOf(slot) });
  }

  /** The log that an earlier attempt of the cell's open turn has left, if any. */
  earlier(cell: AgentCell): CustodyLog | undefined {
    const { custody } = this.#parts.thread.view;
    const hasNotes =
      custody.words[cell.slot + SLOT_AUX] !== 0 && custody.kindOf(cell.slot) === FrameKind.ASK;
    return hasNotes ? this.open(cell) : undefined;
  }

  has(id: number): boolean {
    return this.#asks.has(id);
  }

  keep(id: number, answer: SentAnswer, isLocal: boolean): number {
    const ask = this.#asks.get(id) as SentAsk;
    if (ask.answerSlot === 0) ask.log.noteAnswer(ask, answer, isLocal);
    return ask.waitingId;
  }

  #logOf(message: NotedMessage): CustodyLog {
    const known = this.#logs.get(message.slot);
    if (known?.message.rank === message.rank) return known;
    known?.free();
    const log = new CustodyLog(this.#parts, this.#asks, message);
    this.#logs.set(message.slot, log);
    this.#sweepSoon();
    return log;
  }

  /** A log outlasts its action, because the commit may have to wait, and the message may also end without a turn. */
  #sweepSoon(): void {
    if (this.#isSweepDue) return;
    const { view, later } = this.#parts.thread;
    this.#isSweepDue = true;
    later(SWEEP_MS, () => {
      this.#isSweepDue = false;
      for (const [slot, log] of this.#logs) {
        if (isUnfinished(view.custody, log.message)) continue;
        log.free();
        this.#logs.delete(slot);
      }
      if (this.#logs.size > 0) this.#sweepSoon();
    });
  }
}

/** The notes of one message's attempts. */
export class CustodyLog {
  readonly message: NotedMessage;
  readonly #parts: Parts;
  readonly #allAsks: Map<number, SentAsk>;
  /** By the position of their entry. */
  #asks: SentAsk[] = [];
  #slots: number[] = [];
  #changed: Entry[] = [];
  #bytes = 0;

  constructor(parts: Parts, allAsks: Map<number, SentAsk>, message: NotedMessage) {
    this.#parts = parts;
    this.#allAsks = allAsks;
    this.message = message;
  }

  /** Whether a note has found no room, so that the action must not run again. */
  get isIncomplete(): boolean {
    const { words } = this.#parts.thread.view.custody;
    return words[this.message.slot + SLOT_AUX] === Notes.INCOMPLETE;
  }

  /** Takes over a predecessor's note. */
  inherit(slot: number): void {
    const { topic, subject, id, bytes } = noteIn(this.#parts.thread.view.custody, slot);
    this.#slots.push(slot);
    this.#bytes += CUSTODY_MIN_SLOT_BYTES + bytes.length;
    if (topic === Topic.ASK) this.#addAsk(subject, id);
    else if (topic === Topic.ANSWER) (this.#allAsks.get(id) as SentAsk).answerSlot = slot;
  }

  /** The history as it was last written. */
  read(): { readonly first: FirstValues; readonly entries: Entry[] } {
    const { thread, codec } = this.#parts;
    const entries: Entry[] = [];
    let first: FirstValues = {};
    for (const slot of this.#slots) {
      const { topic, bytes } = noteIn(thread.view.custody, slot);
      if (topic !== Topic.ENTRIES) continue;
      const [dateMs, seed, changed] = codec.decode(bytes) as [number, string, Entry[]];
      first = { dateMs: dateMs || undefined, seed: seed || undefined };
      for (const entry of changed) entries[entry.position] = entry;
    }
    return { first, entries: entries.flat() };
  }

  touch(entry: Entry): void {
    if (this.#changed.at(-1) !== entry && !this.isIncomplete) this.#changed.push(entry);
  }

  /** Notes the entries that have changed. That takes effect together with the sends of the open cycle. */
  write({ dateMs = 0, seed = "" }: FirstValues): void {
    if (this.#changed.length === 0) return;
    const { codec } = this.#parts;
    const changed = this.#changed.length > 1 ? [...new Set(this.#changed)] : this.#changed;
    const bytes = codec.view(codec.encode([dateMs, seed, changed], "history"));
    this.#changed = [];
    this.#note({ topic: Topic.ENTRIES, subject: 0, id: 0, bytes }, true);
  }

  /** Notes the id of the ask that is about to be sent for an entry. */
  noteAsk({ position }: Entry, id: number): void {
    const slot = this.#note({ topic: Topic.ASK, subject: position, id, bytes: NOTHING }, true);
    if (slot !== FULL) this.#addAsk(position, id);
  }

  noteAnswer(ask: SentAsk, { agent, trinary, flag, value }: SentAnswer, isLocal: boolean): void {
    const { codec } = this.#parts;
    const bytes = codec.view(codec.encode([trinary, flag, value], "answer"));
    // An answer from a lane is not read again, whether or not the open cycle commits.
    const slot = this.#note({ topic: Topic.ANSWER, subject: agent, id: ask.id, bytes }, isLocal);
    if (slot !== FULL) ask.answerSlot = slot;
  }

  /** Whether an attempt has sent the entry's call. */
  hasSent({ position }: Entry): boolean {
    return this.#asks[position] !== undefined;
  }

  /** Waits for the answer to the ask that an earlier attempt {@link hasSent}. Settles as `ctx.ask` does. */
  async answerTo(
    { position }: Entry,
    { self }: AgentCell,
    { timeoutMs, signal }: AskOptions,
  ): Promise<Answer> {
    const { thread, codec } = this.#parts;
    const { replyRouter, context, view } = thread;
    const ask = this.#asks[position];
    signal?.throwIfAborted();
    const { promise, resolve, reject } = new Deferred<Answer>();
    const deadlineMs = deadlineAfter(context.nowMs, timeoutMs);
    const id = replyRouter.asks.open(self, -1, context.nowMs, deadlineMs, resolve, reject);
    if (signal !== undefined) replyRouter.asks.abortWith(id, signal);
    ask.waitingId = id;
    if (ask.answerSlot !== 0) {
      const { subject: agent, bytes } = noteIn(view.custody, ask.answerSlot);
      const [trinary, flag, value] = codec.decode(bytes) as [number, number, unknown];
      // An agent of this worker has its answer noted before its change is on disk.
      committedSoon(thread).then(
        () => replyRouter.deliver(id, agent, trinary, flag, value),
        (error) => replyRouter.asks.reject(id, error),
      );
    }
    return promise;
  }

  /** Frees the notes when the open cycle has committed. */
  free(): void {
    for (const slot of this.#slots) this.#parts.thread.context.giveBack(slot);
    for (const ask of this.#asks) if (ask !== undefined) this.#allAsks.delete(ask.id);
    this.#slots = [];
    this.#asks = [];
    this.#changed = [];
  }

  #addAsk(position: number, id: number): void {
    const ask = { log: this, id, waitingId: id, answerSlot: 0 };
    this.#asks[position] = ask;
    this.#allAsks.set(id, ask);
  }

  /** Returns the note's slot, or FULL if it is not kept. */
  #note(note: TurnNote, waitsForCommit: boolean): number {
    const { view, checkpoints, counters, context } = this.#parts.thread;
    const { custody } = view;
    if (!isUnfinished(custody, this.message) || this.isIncomplete) return FULL;
    this.#bytes += CUSTODY_MIN_SLOT_BYTES + note.bytes.length;
    const fits =
      this.#bytes <= MAX_ORDINARY_BYTES &&
      note.bytes.length <= MAX_NOTE_BYTES &&
      custody.hasShareLeft(CUSTODY_SHARE, checkpoints.words);
    const cycle = waitsForCommit ? counters.cycle : 0;
    const slot = fits ? keepNote(custody, this.message, note, cycle) : FULL;
    custody.words[this.message.slot + SLOT_AUX] = slot === FULL ? Notes.INCOMPLETE : Notes.COMPLETE;
    if (slot !== FULL) this.#slots.push(slot);
    context.touch();
    return slot;
  }
}
