import { type MovedEvent, movedEvent } from "../../actors/events/sector-events.ts";
import type { SavedState } from "../../actors/thread/control-requests.ts";
import type { CutDeadLetter, CutMessage } from "../../base/api/mesh/cut.ts";
import { createTopology, type Topology } from "../../base/coordination/topology/topology.ts";
import { FrameFlag, frameFlags } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  ENTRY_DATA,
  ENTRY_DETAIL,
  ENTRY_SUBJECT,
  EntryKind,
  HANDED_OVER,
  REPLAYED,
} from "../../mailbox/journal-entry.ts";
import { broughtSendsAt } from "../../mailbox/sent-digests.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import type { Shape } from "../../mailbox/values/shapes.ts";
import type { MessageNames } from "./finished-messages.ts";
import { deadLettersOf, messagesOf } from "./journal-cut.ts";
import type { JournalReader } from "./journal-files.ts";
import type { LiveOperation } from "./journal-live.ts";
import {
  eventsOfJournal,
  messageAt,
  type RecoveredJournal,
  recoverJournal,
  type StoredEvent,
  textOf,
} from "./journal-recovery.ts";
import { readJournal } from "./journal-segments.ts";
import { NameMap } from "./name-map.ts";

/** A durable message that a lost mesh had accepted and not finished. */
export interface UnfinishedMessage extends CutMessage {
  readonly value: unknown;
  /** Digests of the durable sends of its turn, if the turn was open: see `actors/cell/turn-sends.ts`. */
  readonly sent: readonly number[];
}

/** A durable message that a journal accepted, or began to handle, after an earlier point. */
export interface LaterMessage extends CutMessage {
  /** The kind of sender, if the message has {@link FrameFlag.PROVISIONAL} and was accepted after that point. */
  readonly provisional: "turn" | "node" | undefined;
  /** True if its turn made a durable send after that point and had not ended by then. */
  readonly hasSent: boolean;
  /** True if it replays a message that was a dead letter at that point. */
  readonly isReplay: boolean;
}

/** A {@link LaterMessage}, the sends that its turn had made before it arrived here, and how it ended. */
interface LaterEntry {
  readonly message: LaterMessage;
  readonly sent: readonly number[];
  readonly wasOpen: boolean;
  end: "open" | "handled" | "handed over";
}

/** Reads the journal of a lost mesh, for the nodes that take over from it. */
export class OrphanedJournal {
  readonly #journal: RecoveredJournal;
  readonly #codec: PayloadCodec;
  #open: readonly CutMessage[] | undefined;
  #events: ReadonlyMap<number, readonly StoredEvent[]> | undefined;

  /** Throws JournalCorruptError when the files are damaged. */
  constructor(files: JournalReader) {
    this.#journal = recoverJournal(files);
    this.#codec = PayloadCodec.ofShapes(this.#journal.shapes);
  }

  /** See {@link FinishedMessages.between}. */
  finishedOf(from: number, to: number, coordinator = -1): MessageNames {
    return this.#journal.finished.between(from, to, coordinator);
  }

  /** The sequence number of the journal's next batch. */
  get nextBatch(): number {
    return this.#journal.read.sequence;
  }

  /** Whether the journal has a message as accepted and unfinished. */
  isOpen(origin: number, sequence: number): boolean {
    return this.#journal.live.messages.get(origin)?.has(sequence) === true;
  }

  /** Whether the journal has a message as a dead letter. */
  isDead(origin: number, sequence: number): boolean {
    return this.#journal.live.letters.get(origin)?.has(sequence) === true;
  }

  /** The topology to which the journal's rows refer; undefined if nothing was ever written. */
  get topology(): Topology | undefined {
    const { mesh } = this.#journal;
    return mesh && createTopology(mesh.topology);
  }

  /** The dead letters, oldest first. */
  get letters(): CutDeadLetter[] {
    return deadLettersOf(this.#journal.live);
  }

  get hasEvents(): boolean {
    return this.#journal.live.events.size > 0;
  }

  /** A sector's events that a listener may not have finished, in each agent's order. `nowMs` is the date. */
  eventsOf(sector: number, nowMs: number): MovedEvent[] {
    this.#events ??= Map.groupBy(eventsOfJournal(this.#journal, nowMs), (event) => event.sector);
    return (this.#events.get(sector) ?? []).map((event) => movedEvent(event, this.#codec));
  }

  /** The message of one of {@link letters}. Throws if it cannot be decoded. */
  decode(letter: CutDeadLetter): unknown {
    return payloadOf(this.#codec, letter);
  }

  /** Whether the journal has the state of any agent. */
  get hasStates(): boolean {
    return this.#journal.live.states.size > 0;
  }

  /** The stored states of the agents from `from` up to `to`. */
  statesOf(from: number, to: number): SavedState[] {
    const { states } = this.#journal.live;
    const found: SavedState[] = [];
    for (let agent = from; agent < to; agent++) {
      const state = states.get(agent);
      if (state !== undefined)
        found.push([agent, this.#codec.decodeBytes(state.value as Uint8Array)]);
    }
    return found;
  }

  /** The unfinished operations, encoded, with each agent's outcome so far. */
  get operations(): readonly LiveOperation<Uint8Array>[] {
    return [...this.#journal.live.operations.values()].map(({ opened, outcomes }) => {
      return { opened: opened.value as Uint8Array, outcomes };
    });
  }

  /** The unfinished messages, in each sender's order. `leftMs` is the absolute deadline on the lost mesh's clock. */
  get messages(): UnfinishedMessage[] {
    return this.messagesFor(0, Number.POSITIVE_INFINITY);
  }

  /** Like {@link messages}, for the agents from `from` up to `to` and their `coordinator` only. */
  messagesFor(from: number, to: number, coordinator = -1): UnfinishedMessage[] {
    return this.#openFor(from, to, coordinator).map((message) => this.#withValue(message));
  }

  /** Like {@link messagesFor}, but only those whose unfinished turn has made durable sends. */
  interruptedFor(from: number, to: number, coordinator: number): UnfinishedMessage[] {
    const { sends } = this.#journal.live;
    return this.#openFor(from, to, coordinator)
      .filter(({ origin, sequence }) => sends.get(origin as number)?.has(sequence))
      .map((message) => this.#withValue(message));
  }

  #openFor(from: number, to: number, coordinator: number): CutMessage[] {
    this.#open ??= [...messagesOf(this.#journal.live)];
    return this.#open.filter(
      ({ target }) => (target >= from && target < to) || target === coordinator,
    );
  }

  /** The messages that are unfinished or dead letters in `files`, a later version of the same journal. */
  openSince(files: JournalReader): LaterMessage[] {
    const { entries } = this.#readLater(files);
    return entries.filter(({ end }) => end === "open").map(({ message }) => message);
  }

  /**
   * The messages that `files`, a later version of the same journal, has since accepted and either handled or handed
   * over in mid-turn. No other node has continued those turns. Only those that pass `isWanted` are decoded.
   */
  handledSince(
    files: JournalReader,
    isWanted: (message: LaterMessage) => boolean,
  ): UnfinishedMessage[] {
    const { entries, shapes } = this.#readLater(files);
    const codec = PayloadCodec.ofShapes(shapes);
    return entries
      .filter(({ message, wasOpen, end }) => {
        const isHandled = end === "handled" || (end === "handed over" && message.hasSent);
        return isHandled && !wasOpen && isWanted(message);
      })
      .map(({ message, sent }) => ({ ...message, value: payloadOf(codec, message), sent }));
  }

  /** The messages in `files`, in order, except those that had already ended in this version of the journal. */
  #readLater(files: JournalReader): { entries: LaterEntry[]; shapes: readonly Shape[] } {
    const { read, live } = this.#journal;
    const entries = new Set<LaterEntry>();
    const open = new NameMap<LaterEntry>();
    /** The number of sends recorded for each turn. A send record may precede its message in a batch. */
    const noted = new NameMap<number>();
    let shapes = "[]";
    let lastAccepted: CutMessage | undefined;
    readJournal(files, (memory, word, ordinal) => {
      const { words, doubles } = memory;
      const kind = Frame.kind(words, word);
      const subject = words[word + ENTRY_SUBJECT];
      const at = (word + ENTRY_DATA) >>> 1;
      if (kind === EntryKind.SHAPES) shapes = textOf(memory, word);
      else if (kind === EntryKind.SENT) noted.set(doubles[at], doubles[at + 1], subject + 1);
      else if (kind === EntryKind.ACCEPT) {
        const message = messageAt(memory, word);
        lastAccepted = message;
        const origin = message.origin as number;
        const wasOpen = this.isOpen(origin, message.sequence);
        if (ordinal < read.ordinal && !wasOpen) return;
        const provisional = wasOpen ? undefined : provisionalOf(Frame.type(words, word));
        const entry: LaterEntry = {
          message: Object.assign(message, { provisional, hasSent: false, isReplay: false }),
          sent: broughtSendsAt(memory, word),
          wasOpen,
          end: "open",
        };
        // Compaction rewrites open messages.
        entries.delete(open.get(origin, message.sequence) as LaterEntry);
        entries.add(entry);
        open.set(origin, message.sequence, entry);
      } else if (kind === EntryKind.DONE) {
        const end = words[word + ENTRY_DETAIL] === HANDED_OVER ? "handed over" : "handled";
        const isReplay =
          words[word + ENTRY_DETAIL] === REPLAYED && this.isDead(doubles[at], doubles[at + 1]);
        if (isReplay) Object.assign(lastAccepted as CutMessage, { isReplay });
        for (let i = 0; i < subject; i++) {
          const entry = open.take(doubles[at + i * 2], doubles[at + i * 2 + 1]);
          if (entry !== undefined) entry.end = end;
        }
      }
    });
    for (const { message, sent } of entries) {
      const { origin, sequence } = message as LaterMessage & { origin: number };
      const before = Math.max(sent.length, live.sends.get(origin)?.get(sequence)?.size ?? 0);
      Object.assign(message, { hasSent: (noted.get(origin, sequence) ?? 0) > before });
    }
    return { entries: [...entries], shapes: JSON.parse(shapes) as Shape[] };
  }

  #withValue(message: CutMessage): UnfinishedMessage {
    const { origin, sequence } = message;
    const notes = this.#journal.live.sends.get(origin as number)?.get(sequence) ?? [];
    const sent = [...notes].sort(([a], [b]) => a - b).map(([, { value }]) => value as number);
    return { ...message, value: payloadOf(this.#codec, message), sent };
  }
}

function provisionalOf(type: number): LaterMessage["provisional"] {
  const flags = frameFlags(type);
  if ((flags & FrameFlag.PROVISIONAL) === 0) return undefined;
  return (flags & FrameFlag.NAMED) === 0 ? "turn" : "node";
}

function payloadOf(codec: PayloadCodec, { payload }: Pick<CutMessage, "payload">): unknown {
  if (payload === undefined) return undefined;
  return "number" in payload ? payload.number : codec.decodeBytes(payload.bytes);
}
