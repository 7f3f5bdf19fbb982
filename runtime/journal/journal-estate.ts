import { FRAME_TYPE } from "../../mailbox/frame.ts";
import { EntryKind } from "../../mailbox/journal-entry.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import type { CutMessage } from "../api/cut.ts";
import type { SavedState } from "../dispatch/requests.ts";
import type { AcceptedMessages } from "./accepted-messages.ts";
import type { JournalReader } from "./journal-files.ts";
import {
  messageAt,
  messagesOf,
  type RecoveredJournal,
  recoverJournal,
} from "./journal-recovery.ts";
import { readJournal } from "./journal-segments.ts";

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
  /** What it had accepted lately, and finished: not what it had handed over to another node. */
  readonly finished: AcceptedMessages;

  /** Throws JournalCorruptError when the files are not what was written. */
  constructor(files: JournalReader) {
    this.#journal = recoverJournal(files);
    const { shapes } = this.#journal;
    this.#codec = new PayloadCodec({ read: () => [...shapes], replace: () => false });
    this.finished = this.#journal.accepted;
    for (const [origin, messages] of this.#journal.live.messages)
      for (const sequence of messages.keys()) this.finished.delete(origin, sequence);
  }

  /**
   * Whether it answered for a message, or had finished it lately. Not one that it had handed over: whoever asks may be
   * the node that has it from there, and the only one.
   */
  had(origin: number, sequence: number): boolean {
    return this.finished.has(origin, sequence) || this.isOpen(origin, sequence);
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
    return messagesOf(this.#journal.live).map((message) => this.#withValue(message));
  }

  /**
   * Messages that the same journal has accepted since, as its `files` are by now, and finished: what was done with them
   * nobody has gone on from.
   */
  handledSince(files: JournalReader): LeftMessage[] {
    const { read } = this.#journal;
    const since = new JournalEstate(files);
    const accepted: CutMessage[] = [];
    readJournal(files, (memory, word, ordinal) => {
      const kind = memory.words[word + FRAME_TYPE] & 0xff;
      if (kind === EntryKind.ACCEPT && ordinal >= read.ordinal)
        accepted.push(messageAt(memory, word));
    });
    const { handedOver } = since.#journal;
    return accepted
      .filter(({ origin, sequence }) => !since.isOpen(origin as number, sequence))
      .filter(({ origin, sequence }) => !handedOver.has(origin as number, sequence))
      .map((message) => since.#withValue(message));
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
