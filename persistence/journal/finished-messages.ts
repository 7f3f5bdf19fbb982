import {
  FRAME_OPERATION_F64,
  FRAME_SEQUENCE_F64,
  FRAME_TARGET,
  FRAME_TYPE,
} from "../../mailbox/frame.ts";
import {
  ENTRY_DATA,
  ENTRY_DETAIL,
  ENTRY_SUBJECT,
  EntryKind,
  type EntryMemory,
  HANDED_OVER,
  readDead,
} from "../../mailbox/journal-entry.ts";
import type { JournalReader } from "./journal-files.ts";
import { readJournal } from "./journal-segments.ts";
import { NameMap } from "./name-map.ts";

/** Ids of durable messages, flattened: origin, sequence, … */
export type MessageNames = readonly number[];

/** Only this many of the most recent messages, across all sectors, are reported. */
export const FINISHED_KEPT = 131_072;

/** A sentinel origin that marks where a sector started from scratch. */
const RESET = -1;

/**
 * The durable messages that a journal records as finished, with their target agents. The list moves with a sector,
 * because a node that still has a copy of a message may resend it to the sector's next node.
 */
export class FinishedMessages {
  /** The target agent of each accepted, unfinished message. */
  readonly #targets = new NameMap<number>();
  /** Flattened, in journal order: origin, sequence, agent, … */
  readonly #ended: number[] = [];

  /** Throws JournalCorruptError when the files are damaged. */
  static of(files: JournalReader): FinishedMessages {
    const finished = new FinishedMessages();
    readJournal(files, (memory, word) => finished.apply(memory, word));
    return finished;
  }

  /** Applies the entry at `word`. */
  apply({ words, doubles }: EntryMemory, word: number): void {
    const kind = words[word + FRAME_TYPE] & 0xff;
    if (kind === EntryKind.ACCEPT) {
      const at = word >>> 1;
      const [origin, sequence] = [at + FRAME_OPERATION_F64, at + FRAME_SEQUENCE_F64];
      this.#targets.set(doubles[origin], doubles[sequence], words[word + FRAME_TARGET]);
    }
    if (kind === EntryKind.DEAD) {
      const { origin, sequence } = readDead({ words, doubles }, word);
      const agent = this.#targets.take(origin, sequence);
      if (agent !== undefined) this.#ended.push(origin, sequence, agent);
    }
    if (kind !== EntryKind.DONE && kind !== EntryKind.BROUGHT) return;
    const [count, detail] = [words[word + ENTRY_SUBJECT], words[word + ENTRY_DETAIL]];
    if (kind === EntryKind.BROUGHT && count === 0) this.#ended.push(RESET, 0, detail);
    if (kind === EntryKind.DONE && detail === HANDED_OVER) return;
    for (let i = 0, at = (word + ENTRY_DATA) >>> 1; i < count; i++, at += 2) {
      const [origin, sequence] = [doubles[at], doubles[at + 1]];
      const agent = kind === EntryKind.DONE ? this.#targets.take(origin, sequence) : detail;
      if (agent !== undefined) this.#ended.push(origin, sequence, agent);
    }
  }

  /**
   * The latest finished messages of the sector with agents `from` up to `to`, since it started on this node. Calls of
   * named agents are addressed to its `coordinator`.
   */
  between(from: number, to: number, coordinator = -1): MessageNames {
    const ended = this.#ended;
    const names: number[] = [];
    const oldest = Math.max(0, ended.length - 3 * FINISHED_KEPT);
    for (let at = ended.length - 3; at >= oldest; at -= 3) {
      const target = ended[at + 2];
      if ((target < from || target >= to) && target !== coordinator) continue;
      if (ended[at] === RESET) break;
      names.push(ended[at + 1], ended[at]);
    }
    return names.reverse();
  }
}
