import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { sectorOf, type Topology } from "../../base/coordination/topology/topology.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import {
  ENTRY_DATA,
  ENTRY_DETAIL,
  ENTRY_SUBJECT,
  EntryKind,
  type EntryMemory,
  HANDED_OVER,
  readDead,
} from "../../mailbox/journal-entry.ts";
import { ACCEPTED_KEPT } from "./accepted-messages.ts";
import type { JournalReader } from "./journal-files.ts";
import { readJournal } from "./journal-segments.ts";
import { NameMap } from "./name-map.ts";

/** Ids of durable messages, flattened: origin, sequence, … */
export type MessageNames = readonly number[];

/** The most finished messages that compaction keeps, across all sectors and including those that came with them. */
export const FINISHED_KEPT = 131_072;
/** The most that are reported. Compaction rewrites old ones after newer ones, so this leaves room for both. */
const REPORTED = 2 * FINISHED_KEPT;

/** A sentinel origin that marks where a sector started from scratch. */
const RESET = -1;

/** Numbers per finished message: origin, sequence, and these. */
const STRIDE = 5;
const AGENT = 2;
/** The ordinal of the entry that names the agent. Without that entry, a reader does not find the message. */
const ORDINAL = 3;
/** 1 if it was finished on this node, 0 if it came with its sector. */
const IS_LOCAL = 4;

/**
 * The durable messages that a journal records as finished, with their target agents. The list moves with a sector,
 * because a node that still has a copy of a message may resend it to the sector's next node.
 */
export class FinishedMessages {
  /** The ACCEPT entry of each unfinished message. A handover keeps it, because a worker may have another copy. */
  readonly #accepts = new NameMap<readonly [agent: number, ordinal: number]>();
  /** Flattened, oldest first. */
  readonly #ended: number[] = [];
  /** The offsets in `#ended`, cached until it changes. A takeover asks for every sector in turn. */
  #byTarget: Map<number, number[]> | undefined;

  /** Throws JournalCorruptError when the files are damaged. */
  static of(files: JournalReader): FinishedMessages {
    const finished = new FinishedMessages();
    readJournal(files, (memory, word, ordinal) => finished.apply(memory, word, ordinal));
    return finished;
  }

  /** Whether the journal has accepted this message, and has not finished it. */
  isUnfinished(origin: number, sequence: number): boolean {
    return this.#accepts.get(origin, sequence) !== undefined;
  }

  /** Applies the entry at `word`, which has this ordinal. */
  apply({ words, doubles }: EntryMemory, word: number, ordinal: number): void {
    this.#byTarget = undefined;
    const kind = Frame.kind(words, word);
    if (kind === EntryKind.ACCEPT) {
      const origin = Frame.operation(doubles, word);
      this.#accepts.set(origin, Frame.sequence(doubles, word), [
        Frame.target(words, word),
        ordinal,
      ]);
    }
    if (kind === EntryKind.DEAD) {
      const { origin, sequence } = readDead({ words, doubles }, word);
      this.#finish(origin, sequence);
    }
    if (kind !== EntryKind.DONE && kind !== EntryKind.BROUGHT) return;
    const [count, detail] = [words[word + ENTRY_SUBJECT], words[word + ENTRY_DETAIL]];
    if (kind === EntryKind.BROUGHT && count === 0) this.#ended.push(RESET, 0, detail, ordinal, 0);
    if (kind === EntryKind.DONE && detail === HANDED_OVER) return;
    for (let i = 0, at = (word + ENTRY_DATA) >>> 1; i < count; i++, at += 2) {
      if (kind === EntryKind.DONE) this.#finish(doubles[at], doubles[at + 1]);
      else this.#ended.push(doubles[at], doubles[at + 1], detail, ordinal, 0);
    }
  }

  #finish(origin: number, sequence: number): void {
    const accept = this.#accepts.take(origin, sequence);
    if (accept !== undefined) this.#ended.push(origin, sequence, accept[0], accept[1], 1);
  }

  /**
   * The latest finished messages of the sector with agents `from` up to `to`, since it started on this node. Calls of
   * named agents are addressed to its `coordinator`.
   */
  between(from: number, to: number, coordinator = -1): MessageNames {
    const ended = this.#ended;
    const names: number[] = [];
    this.#byTarget ??= this.#indexByTarget();
    const places: number[][] = [this.#byTarget.get(coordinator) ?? []];
    for (let agent = from; agent < to; agent++) places.push(this.#byTarget.get(agent) ?? []);
    for (const at of Uint32Array.from(places.flat()).sort().reverse()) {
      if (ended[at] === RESET) break;
      names.push(ended[at + 1], ended[at]);
    }
    return names.reverse();
  }

  #indexByTarget(): Map<number, number[]> {
    const ended = this.#ended;
    const byTarget = new Map<number, number[]>();
    for (let at = Math.max(0, ended.length - STRIDE * REPORTED); at < ended.length; at += STRIDE)
      getOrCreate(byTarget, ended[at + AGENT], () => []).push(at);
    return byTarget;
  }

  /**
   * The recent messages that a reader would no longer find without the entries up to ordinal `last`, by the first agent
   * of their sector. Forgets those that are not recent.
   */
  recentUpTo(last: number, topology: Topology): ReadonlyMap<number, MessageNames> {
    this.#trim(topology);
    const ended = this.#ended;
    const bySector = new Map<number, number[]>();
    for (let at = 0; at < ended.length; at += STRIDE) {
      if (ended[at + ORDINAL] > last) continue;
      const first = sectorOf(topology, ended[at + AGENT]) * topology.agentsPerSector;
      getOrCreate(bySector, first, () => []).push(ended[at], ended[at + 1]);
    }
    return bySector;
  }

  /** The result of {@link recentUpTo} is on disk again, in the batch that begins with `ordinal`. */
  rewritten(last: number, ordinal: number): void {
    const ended = this.#ended;
    for (let at = ORDINAL; at < ended.length; at += STRIDE)
      if (ended[at] <= last) ended[at] = ordinal;
    this.#accepts.deleteIf((accept) => accept[1] <= last);
  }

  /** A message is recent until {@link ACCEPTED_KEPT} later ones are finished here, or its sector starts here again. */
  #trim(topology: Topology): void {
    const ended = this.#ended;
    const reset = new Set<number>();
    const least = Math.max(0, ended.length - STRIDE * FINISHED_KEPT);
    let first = ended.length;
    let local = 0;
    for (let at = first - STRIDE; at >= 0 && first > least && local < ACCEPTED_KEPT; at -= STRIDE) {
      // Spawned children do not move with a sector.
      if (ended[at + AGENT] >= topology.orchestrator) continue;
      const sector = sectorOf(topology, ended[at + AGENT]);
      if (ended[at] === RESET) reset.add(sector);
      if (reset.has(sector)) continue;
      local += ended[at + IS_LOCAL];
      first -= STRIDE;
      for (let i = 0; i < STRIDE; i++) ended[first + i] = ended[at + i];
    }
    ended.splice(0, first);
    this.#byTarget = undefined;
  }
}
