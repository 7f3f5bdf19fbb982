import { GATEWAY_IDS } from "../dispatch/gateway.ts";
import { NumberedEntries } from "./numbered-entries.ts";

/** What another node waits to hear: how a message of it ended here. */
export interface Owed {
  readonly node: string;
  readonly id: number;
  readonly isAsk: boolean;
}

interface Entry extends Owed {
  node: string;
  id: number;
  isAsk: boolean;
}

/** Messages of other nodes that are not finished here, by a number of ours, and those whose end is still to be said. */
export class OwedEnds {
  readonly #wanted: (node: string) => void;
  /** By number, less {@link GATEWAY_IDS}. */
  readonly #owed = new NumberedEntries<Entry>(() => ({ node: "", id: 0, isAsk: false }));
  /** By node: the first and the last id of each run. */
  readonly #finished = new Map<string, number[]>();

  /** `wanted`: there are ends to say to a node. */
  constructor(wanted: (node: string) => void) {
    this.#wanted = wanted;
  }

  get size(): number {
    return this.#owed.size;
  }

  /** The number that the next one has. */
  get next(): number {
    return GATEWAY_IDS + this.#owed.next;
  }

  /** Returns its number. */
  add(node: string, id: number, isAsk: boolean): number {
    const number = this.next;
    const entry = this.#owed.add();
    entry.node = node;
    entry.id = id;
    entry.isAsk = isAsk;
    return number;
  }

  /** Numbers here of what a node knows by these ids. */
  numbersOf(node: string, ids: readonly number[]): number[] {
    return [...this.#owed].flatMap(([number, owed]) =>
      owed.node === node && ids.includes(owed.id) ? [GATEWAY_IDS + number] : [],
    );
  }

  /** An answer has come; undefined when nobody waits for it, but at most to hear that it is finished. */
  answered(number: number): Owed | undefined {
    if (this.#owed.get(number - GATEWAY_IDS)?.isAsk === true) return this.giveUp(number);
    this.finish(number);
    return undefined;
  }

  /** Nobody here will end it; undefined when nobody waits for it either. Good until the next one is added. */
  giveUp(number: number): Owed | undefined {
    return this.#owed.take(number - GATEWAY_IDS);
  }

  /** It has ended, and there is no more to say than that. */
  finish(number: number): void {
    const owed = this.giveUp(number);
    if (owed === undefined) return;
    const { node, id } = owed;
    let runs = this.#finished.get(node);
    if (runs === undefined) {
      runs = [];
      this.#finished.set(node, runs);
    }
    if (runs.length === 0) this.#wanted(node);
    if (runs.length > 0 && runs[runs.length - 1] === id - 1) runs[runs.length - 1] = id;
    else runs.push(id, id);
  }

  /** The next ends to say to a node, at most so many runs. */
  toSay(node: string, most: number): number[] {
    return this.#finished.get(node)?.splice(0, 2 * most) ?? [];
  }

  has(node: string): boolean {
    return (this.#finished.get(node)?.length ?? 0) > 0;
  }

  gone(node: string): void {
    this.#finished.delete(node);
    for (const [number, owed] of this.#owed) if (owed.node === node) this.#owed.take(number);
  }
}
