/**
 * The history of an ordinary action that only a replaced worker can run again, kept in custody. Its calls need no keys
 * and nothing reaches the disk: the successor gets the answers to the very asks that its predecessor has sent.
 */
import type { AgentCell } from "../../../../actors/cell/cell.ts";
import type { Recall } from "../../../../actors/messaging/aborts.ts";
import type { SentAnswer } from "../../../../actors/messaging/reply-router.ts";
import { deadlineAfter } from "../../../../actors/sending/send-options.ts";
import type { Answer } from "../../../../base/api/actor/result.ts";
import { Deferred } from "../../../../base/platform/promises.ts";
import { CUSTODY_MIN_SLOT_BYTES, SLOT_AUX } from "../../../../mailbox/layout.ts";
import { FULL } from "../../../../mailbox/ring.ts";
import {
  isUnfinished,
  keepNote,
  type NotedMessage,
  noteIn,
  rewriteNote,
  type TurnNote,
} from "../../../../mailbox/turn-notes.ts";
import { committedSoon } from "../../thread.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import { type Entry, MAX_ORDINARY_BYTES, type RunRecord } from "../stored/records.ts";
import type { SentAsk, SentAsks } from "./sent-asks.ts";

/** Notes may fill this share of the custody that states leave. The rest is for the calls that their actions await. */
const CUSTODY_SHARE = 5 / 8;
/** A larger note would not fit a slot, and is kept in parts, bytes. */
const MAX_NOTE_BYTES = 255 * 1024;
/** Room in the note of an ask for its sequence number and creation time, which {@link CustodyLog.noteSent} fills in. */
const UNSENT = new Uint8Array(16);
const sentAs = new Float64Array(2);
const sentAsBytes = new Uint8Array(sentAs.buffer);

/**
 * What a note has: changed entries; the id of the ask of the entry at `subject`; the answer of the agent `subject`; the
 * part number `subject` of the next note's bytes.
 */
const Topic = { ENTRIES: 0, ASK: 1, ANSWER: 2, PART: 3 } as const;
/** Is added to the topic of a note whose bytes begin in parts. */
const HAS_PARTS = 4;
/** The values of an ask's `SLOT_AUX`, besides 0. */
const Notes = { COMPLETE: 1, INCOMPLETE: 2 } as const;

/** The dependencies of a {@link CustodyLog}. */
export type CustodyParts = Pick<WorkerParts, "thread" | "codec">;

/** What an action has read of `ctx.now()` and `ctx.random` before its first outcome. */
export type FirstValues = Pick<RunRecord, "dateMs" | "seed">;

type Ask = SentAsk<CustodyLog>;

/** The notes of one message's attempts. */
export class CustodyLog {
  readonly message: NotedMessage;
  readonly #parts: CustodyParts;
  readonly #allAsks: SentAsks<CustodyLog>;
  /** By the position of their entry. */
  readonly #asks: Ask[] = [];
  readonly #slots: number[] = [];
  #changed: Entry[] = [];
  #bytes = 0;

  constructor(parts: CustodyParts, allAsks: SentAsks<CustodyLog>, message: NotedMessage) {
    this.#parts = parts;
    this.#allAsks = allAsks;
    this.message = message;
  }

  get hasNotes(): boolean {
    return this.#slots.length > 0;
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
    if (topic === Topic.ASK) this.#addAsk(subject, id, slot);
    else if (topic % HAS_PARTS === Topic.ANSWER) (this.#allAsks.get(id) as Ask).answerSlot = slot;
  }

  /** The history as it was last written. */
  read(): { readonly first: FirstValues; readonly entries: Entry[] } {
    const { codec } = this.#parts;
    const entries: Entry[] = [];
    let first: FirstValues = {};
    for (const slot of this.#slots) {
      const { topic, bytes } = this.#wholeNoteIn(slot);
      if (topic !== Topic.ENTRIES) continue;
      const [dateMs, seed, ...changed] = codec.decode(bytes) as [number, string, ...Entry[]];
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
    const changed = this.#changed.length > 1 ? [...new Set(this.#changed)] : this.#changed;
    const bytes = this.#parts.codec.viewOfTuple([dateMs, seed, ...changed], "history");
    this.#changed = [];
    this.#note({ topic: Topic.ENTRIES, subject: 0, id: 0, bytes }, true);
  }

  /** Notes the id of the ask that is about to be sent for an entry. */
  noteAsk({ position }: Entry, id: number): void {
    const slot = this.#note({ topic: Topic.ASK, subject: position, id, bytes: UNSENT }, true);
    if (slot !== FULL) this.#addAsk(position, id, slot);
  }

  /** Notes what identifies that ask at its agent, so that a successor can recall it. Call it in the same cycle. */
  noteSent({ position }: Entry, sequence: number, createdMs: number): void {
    const ask = this.#asks[position];
    if (ask === undefined) return;
    sentAs[0] = sequence;
    sentAs[1] = createdMs;
    rewriteNote(this.#parts.thread.view.custody, ask.slot, sentAsBytes);
  }

  noteAnswer(ask: Ask, { agent, trinary, flag, value }: SentAnswer, isLocal: boolean): void {
    const bytes = this.#parts.codec.viewOfTuple([trinary, flag, value], "answer");
    // An answer from a lane is not read again, whether or not the open cycle commits.
    const slot = this.#note({ topic: Topic.ANSWER, subject: agent, id: ask.id, bytes }, isLocal);
    if (slot !== FULL) ask.answerSlot = slot;
  }

  /** Whether an attempt has sent the entry's call. */
  hasSent({ position }: Entry): boolean {
    return this.#asks[position] !== undefined;
  }

  /**
   * Waits for the answer to the ask that an earlier attempt {@link hasSent} to `target`. Settles as `ctx.ask` does. If the
   * answer has not come yet, `onOpen` gets a function that recalls the ask.
   */
  async answerTo(
    { position }: Entry,
    { self }: AgentCell,
    target: number,
    timeoutMs: number,
    onOpen: (recall: Recall) => void,
  ): Promise<Answer> {
    const { thread, codec } = this.#parts;
    const { replyRouter, context, aborts, view } = thread;
    const ask = this.#asks[position];
    const { promise, resolve, reject } = new Deferred<Answer>();
    const deadlineMs = deadlineAfter(context.nowMs, timeoutMs);
    const id = replyRouter.asks.open(self, -1, context.nowMs, deadlineMs, resolve, reject);
    ask.waitingId = id;
    if (ask.answerSlot !== 0) {
      const { subject: agent, bytes } = this.#wholeNoteIn(ask.answerSlot);
      const [trinary, flag, value] = codec.decode(bytes) as [number, number, unknown];
      // An agent of this worker has its answer noted before its change is on disk.
      committedSoon(thread).then(
        () => replyRouter.deliver(id, agent, trinary, flag, value),
        (error) => replyRouter.asks.reject(id, error),
      );
    } else {
      const [sequence, createdMs] = new Float64Array(noteIn(view.custody, ask.slot).bytes.buffer);
      const refuse = (error: Error): void => void replyRouter.asks.reject(id, error);
      onOpen((manner) => aborts.recall(self, target, sequence, createdMs, manner, refuse));
    }
    return promise;
  }

  /** Frees the notes when the open cycle has committed. Call it once, after the message has finished. */
  free(): void {
    for (const slot of this.#slots) this.#parts.thread.context.giveBack(slot);
    for (const ask of this.#asks) if (ask !== undefined) this.#allAsks.delete(ask);
  }

  #addAsk(position: number, id: number, slot: number): void {
    const ask = { log: this, id, slot, waitingId: id, answerSlot: 0 };
    this.#asks[position] = ask;
    this.#allAsks.add(ask);
  }

  #wholeNoteIn(slot: number): TurnNote {
    const { custody } = this.#parts.thread.view;
    const note = noteIn(custody, slot);
    if (note.topic < HAS_PARTS) return note;
    const last = this.#slots.indexOf(slot);
    const count = noteIn(custody, this.#slots[last - 1]).subject + 1;
    const parts = this.#slots.slice(last - count, last).map((each) => noteIn(custody, each).bytes);
    return { ...note, topic: note.topic - HAS_PARTS, bytes: Buffer.concat([...parts, note.bytes]) };
  }

  /** Returns the note's slot, or FULL if it is not kept. It follows its parts, so that a crash leaves no half note. */
  #note(note: TurnNote, waitsForCommit: boolean): number {
    if (note.bytes.length <= MAX_NOTE_BYTES) return this.#keep(note, waitsForCommit);
    let rest = note.bytes;
    for (let subject = 0; rest.length > MAX_NOTE_BYTES; subject++) {
      const bytes = rest.subarray(0, MAX_NOTE_BYTES);
      this.#keep({ topic: Topic.PART, subject, id: 0, bytes }, waitsForCommit);
      rest = rest.subarray(MAX_NOTE_BYTES);
    }
    return this.#keep({ ...note, topic: note.topic + HAS_PARTS, bytes: rest }, waitsForCommit);
  }

  #keep(note: TurnNote, waitsForCommit: boolean): number {
    const { view, checkpoints, counters, context } = this.#parts.thread;
    const { custody } = view;
    if (!isUnfinished(custody, this.message) || this.isIncomplete) return FULL;
    this.#bytes += CUSTODY_MIN_SLOT_BYTES + note.bytes.length;
    const fits =
      this.#bytes <= MAX_ORDINARY_BYTES && custody.hasShareLeft(CUSTODY_SHARE, checkpoints.words);
    const cycle = waitsForCommit ? counters.cycle : 0;
    const slot = fits ? keepNote(custody, this.message, note, cycle) : FULL;
    custody.words[this.message.slot + SLOT_AUX] = slot === FULL ? Notes.INCOMPLETE : Notes.COMPLETE;
    if (slot !== FULL) this.#slots.push(slot);
    context.touch();
    return slot;
  }
}
