import { FRAME_TYPE } from "../../mailbox/frame.ts";
import {
  ENTRY_DATA,
  ENTRY_DETAIL,
  ENTRY_SUBJECT,
  EntryKind,
  HANDED_OVER,
} from "../../mailbox/journal-entry.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import type { CutMessage } from "../api/cut.ts";
import type { SavedState } from "../dispatch/requests.ts";
import type { MessageNames } from "./finished-messages.ts";
import type { JournalReader } from "./journal-files.ts";
import {
  messageAt,
  messagesOf,
  type RecoveredJournal,
  recoverJournal,
} from "./journal-recovery.ts";
import { readJournal } from "./journal-segments.ts";
import { NameMap } from "./name-map.ts";

/** A durable message that a lost mesh had accepted and not finished. */
export interface LeftMessage extends CutMessage {
  readonly value: unknown;
  /** Digests of what its turn had sent durably, if it was open: see `dispatch/turn-sends.ts`. */
  readonly sent: readonly number[];
}

/** What the journal of a mesh that is lost says, for those who go on in its place. */
export class JournalEstate {
  readonly #journal: RecoveredJournal;
  readonly #codec: PayloadCodec;
  #open: readonly CutMessage[] | undefined;

  /** Throws JournalCorruptError when the files are not what was written. */
  constructor(files: JournalReader) {
    this.#journal = recoverJournal(files);
    const { shapes } = this.#journal;
    this.#codec = new PayloadCodec({ read: () => [...shapes], replace: () => false });
  }

  /** See {@link FinishedMessages.between}. */
  finishedOf(from: number, to: number): MessageNames {
    return this.#journal.finished.between(from, to);
  }

  /** Whether it had accepted a message and not finished it. */
  isOpen(origin: number, sequence: number): boolean {
    return this.#journal.live.messages.get(origin)?.has(sequence) === true;
  }

  /** The states of those agents from `from` up to `to` that had any. */
  statesOf(from: number, to: number): SavedState[] {
    const { states } = this.#journal.live;
    const found: SavedState[] = [];
    for (let agent = from; agent < to; agent++) {
      const state = states.get(agent);
      if (state !== undefined) found.push([agent, this.#decode(state.value as Uint8Array)]);
    }
    return found;
  }

  /** Operations that it had begun and not ended, encoded, and by agent how that had ended. */
  get operations(): readonly {
    readonly opened: Uint8Array;
    readonly outcomes: ReadonlyMap<number, number>;
  }[] {
    return [...this.#journal.live.operations.values()].map(({ opened, outcomes }) => {
      return { opened: opened.value as Uint8Array, outcomes };
    });
  }

  /** Those of each sender in the order in which it sent them; `leftMs` is the deadline by the clock of that mesh. */
  get messages(): LeftMessage[] {
    return this.messagesFor(0, Number.POSITIVE_INFINITY);
  }

  /** The same of those for the agents from `from` up to `to`. */
  messagesFor(from: number, to: number): LeftMessage[] {
    this.#open ??= messagesOf(this.#journal.live);
    return this.#open
      .filter(({ target }) => target >= from && target < to)
      .map((message) => this.#withValue(message));
  }

  /**
   * Messages that the same journal has accepted since, as its `files` are by now, and finished: what was done with them
   * nobody has gone on from.
   */
  handledSince(files: JournalReader): LeftMessage[] {
    const { read } = this.#journal;
    const since = new JournalEstate(files);
    const accepted = new NameMap<CutMessage>();
    const handled: CutMessage[] = [];
    readJournal(files, (memory, word, ordinal) => {
      const { words, doubles } = memory;
      const kind = words[word + FRAME_TYPE] & 0xff;
      if (kind === EntryKind.ACCEPT && ordinal >= read.ordinal) {
        const message = messageAt(memory, word);
        accepted.set(message.origin as number, message.sequence, message);
      }
      if (kind !== EntryKind.DONE || words[word + ENTRY_DETAIL] === HANDED_OVER) return;
      const at = (word + ENTRY_DATA) >>> 1;
      for (let i = 0; i < words[word + ENTRY_SUBJECT]; i++) {
        const message = accepted.take(doubles[at + i * 2], doubles[at + i * 2 + 1]);
        if (message !== undefined) handled.push(message);
      }
    });
    return handled.map((message) => since.#withValue(message));
  }

  #withValue(message: CutMessage): LeftMessage {
    const { payload, origin, sequence } = message;
    const notes = this.#journal.live.sends.get(origin as number)?.get(sequence) ?? [];
    const sent = [...notes].sort(([a], [b]) => a - b).map(([, { value }]) => value as number);
    if (payload === undefined) return { ...message, value: undefined, sent };
    const value = "number" in payload ? payload.number : this.#decode(payload.bytes);
    return { ...message, value, sent };
  }

  #decode(bytes: Uint8Array): unknown {
    const padded = new Uint8Array((bytes.length + 7) & ~7);
    padded.set(bytes);
    return this.#codec.decode(new Int32Array(padded.buffer), padded, 0, bytes.length);
  }
}
