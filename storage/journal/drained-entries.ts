import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  ENTRY_DATA,
  ENTRY_DETAIL,
  ENTRY_SUBJECT,
  EntryKind,
  type EntryMemory,
  entryRoom,
  OF_MARKED,
} from "../../mailbox/journal-entry.ts";
import type { Ring } from "../../mailbox/ring.ts";
import { BatchBuilder } from "./batch-builder.ts";
import { SequenceMap } from "./sequence-map.ts";

/** The space of dropped entries is reclaimed once it is this large and half of the buffer, bytes. */
const MIN_DROPPED_BYTES = 512 * 1024;

/**
 * The workers' entries that the writer has taken from their rings and not written yet. A state that is replaced, and a marked
 * tell that is handled, before the next write never reach the disk.
 */
export class DrainedEntries {
  #entries = new BatchBuilder();
  #spare = new BatchBuilder();
  #droppedBytes = 0;
  /** By agent: the word of its STATE entry. */
  readonly #states = new Map<number, number>();
  /** By origin and sequence: the word of a marked tell's entry. */
  readonly #tells = new Map<number, SequenceMap>();
  /** The workers whose last flush is incomplete, in the order in which those began. */
  readonly #incomplete = new Set<number>();
  /** By worker: the cycle of its last complete flush. */
  readonly flushedCycles: number[] = [];

  /** The size of the entries that would be written, bytes. */
  get bytes(): number {
    return this.#entries.length - this.#droppedBytes;
  }

  /** Whether the entries may be written: others' entries may depend on the rest of an incomplete flush. */
  get isConsistent(): boolean {
    return this.#incomplete.size === 0;
  }

  /** The worker whose flush has been incomplete for longest, if any. */
  get slowestWorker(): number | undefined {
    return this.isConsistent ? undefined : this.#incomplete.values().next().value;
  }

  /** Copies the entries of the workers' rings up to `tails`. Both lists are by thread. */
  take(rings: readonly Ring[], tails: Int32Array): void {
    const ends: [Ring, number][] = [];
    for (let thread = 1; thread < rings.length; thread++) {
      const ring = rings[thread];
      const { words } = ring;
      ring.visit(tails[thread], (word) => {
        const kind = Frame.kind(words, word);
        if (kind === EntryKind.FLUSH) this.#noteFlush(thread, ring, word);
        else if (kind === EntryKind.DONE && words[word + ENTRY_DETAIL] === OF_MARKED)
          ends.push([ring, word]);
        else this.#add(ring, word);
      });
    }
    // Last, because a tell may be in the ring of a later thread than its end.
    for (const [ring, word] of ends) this.#endTells(ring, word);
    if (this.#droppedBytes > Math.max(MIN_DROPPED_BYTES, this.bytes)) this.#compact();
  }

  #noteFlush(thread: number, { words, doubles }: EntryMemory, word: number): void {
    if (words[word + ENTRY_SUBJECT] === 0) {
      this.#incomplete.add(thread);
      return;
    }
    this.#incomplete.delete(thread);
    this.flushedCycles[thread] = doubles[(word + ENTRY_DATA) >>> 1];
  }

  #add(from: EntryMemory, word: number): void {
    const { words, doubles } = from;
    const at = this.#entries.add(from, word);
    const kind = Frame.kind(words, word);
    if (kind === EntryKind.ACCEPT && Frame.has(words, word, FrameFlag.MARKED)) {
      const tells = getOrCreate(this.#tells, Frame.operation(doubles, word), newSequenceMap);
      tells.set(Frame.sequence(doubles, word), at);
    } else if (kind === EntryKind.STATE) {
      const agent = words[word + ENTRY_SUBJECT];
      const replaced = this.#states.get(agent);
      if (replaced !== undefined) this.#drop(replaced);
      this.#states.set(agent, at);
    }
  }

  /** Drops the tells that a DONE entry names, and keeps the ends of those that an earlier batch has. */
  #endTells({ words, doubles }: EntryMemory, word: number): void {
    const written: number[] = [];
    let at = (word + ENTRY_DATA) >>> 1;
    for (let left = words[word + ENTRY_SUBJECT]; left > 0; left--, at += 2) {
      const tell = this.#tells.get(doubles[at])?.take(doubles[at + 1]);
      if (tell === undefined) written.push(doubles[at], doubles[at + 1]);
      else this.#drop(tell);
    }
    if (written.length > 0) this.#entries.addNames(EntryKind.DONE, 0, written);
  }

  #drop(word: number): void {
    const { words } = this.#entries.memory;
    Frame.setType(words, word, FrameKind.PADDING);
    this.#droppedBytes += entryRoom(Frame.length(words, word));
  }

  #compact(): void {
    const entries = this.#entries;
    [this.#entries, this.#spare] = [this.#spare, entries];
    this.clear();
    visitKept(entries, (memory, word) => this.#add(memory, word));
  }

  /** Calls `visit` with the first word of each entry, in each worker's order apart from the ends of marked tells. */
  visit(visit: (memory: EntryMemory, word: number) => void): void {
    visitKept(this.#entries, visit);
  }

  /** Call it when the entries are on disk. */
  clear(): void {
    this.#entries.clear();
    this.#droppedBytes = 0;
    this.#states.clear();
    this.#tells.clear();
  }
}

function visitKept(
  entries: BatchBuilder,
  visit: (memory: EntryMemory, word: number) => void,
): void {
  entries.visit((memory, word) => {
    if (Frame.kind(memory.words, word) !== FrameKind.PADDING) visit(memory, word);
  });
}

function newSequenceMap(): SequenceMap {
  return new SequenceMap();
}
