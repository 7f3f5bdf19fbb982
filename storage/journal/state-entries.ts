import type { Custody } from "../../mailbox/custody.ts";
import { ENTRY_BYTES, EntryKind, writeEntry, writeState } from "../../mailbox/journal-entry.ts";
import { SLOT_AUX } from "../../mailbox/layout.ts";
import { FULL, type Ring } from "../../mailbox/ring.ts";
import { cellsOf, type RingSpace } from "./ring-space.ts";

/** One thread's entries about states that do not wait for a flush: urgent snapshots, and deletions. */
export class StateEntries {
  readonly #ring: Ring;
  readonly #space: RingSpace;
  readonly #custody: Custody;
  /** By agent: the ring position of its STATE entry in the open cycle. */
  #states = new Map<number, number>();
  /** Agents whose state was deleted. */
  #ended = new Set<number>();

  constructor(ring: Ring, space: RingSpace, custody: Custody) {
    this.#ring = ring;
    this.#space = space;
    this.#custody = custody;
  }

  /** Writes the snapshot in `slot` in the open cycle. False if there is no space. */
  write(agent: number, slot: number): boolean {
    const custody = this.#custody;
    const length = ENTRY_BYTES + custody.words[slot + SLOT_AUX];
    const ring = this.#ring;
    let word = this.#states.get(agent) ?? FULL;
    // Overwrite this cycle's earlier entry if it has the same size: only the last state counts.
    if (word === FULL || cellsOf(ring.words[word]) !== cellsOf(length)) {
      if (this.#space.freeCells() < 2 * cellsOf(length)) return false;
      word = ring.tryClaim(length);
      this.#states.set(agent, word);
    }
    writeState(ring, word, agent, custody, slot);
    return true;
  }

  /** An agent's state was deleted. */
  addEnded(agent: number): void {
    this.#ended.add(agent);
  }

  /** An agent has a state again, so a deletion that has not been written is void. */
  removeEnded(agent: number): void {
    if (this.#ended.size > 0) this.#ended.delete(agent);
  }

  /** Writes the deletions that fit. */
  writeEnded(): void {
    if (this.#ended.size === 0) return;
    const ended = this.#ended;
    this.#ended = new Set();
    for (const agent of ended) {
      const word = this.#space.hasRoom ? this.#space.claim(ENTRY_BYTES) : FULL;
      if (word === FULL) this.#ended.add(agent);
      else writeEntry(this.#ring.words, word, ENTRY_BYTES, EntryKind.ENDED, agent, 0);
    }
  }

  /** Call after the commit: the cycle's entries can no longer be overwritten. */
  endCycle(): void {
    // Not cleared: V8 links a Map's old table to its new one, so every table would reach the old generation.
    if (this.#states.size > 0) this.#states = new Map();
  }
}
