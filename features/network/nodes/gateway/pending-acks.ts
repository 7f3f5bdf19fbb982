import { GATEWAY_IDS } from "../../../../actors/messaging/gateway.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { NumberedEntries } from "./numbered-entries.ts";

/** An inbound message whose completion its source node is waiting for. */
export interface Owed {
  readonly node: string;
  readonly id: number;
  /** Its sender waits for a reply: it is an ask, or a request of the runtime. */
  readonly isAsk: boolean;
  /** The agent's own code answers it, so the reply may show its state. */
  readonly isOfTurn: boolean;
  /** The kind of its frame; 0 for a durable message, which is finished once the journal has it. */
  readonly kind: number;
  /** The thread that it was passed to. */
  readonly thread: number;
}

type Entry = { -readonly [Key in keyof Owed]: Owed[Key] };

/** Tracks unfinished inbound messages by a local number, and the completions still to be sent. */
export class PendingAcks {
  readonly #wanted: (node: string) => void;
  /** The unfinished inbound messages, by their local number minus {@link GATEWAY_IDS}. */
  readonly #entries = new NumberedEntries<Entry>(() => ({
    node: "",
    id: 0,
    isAsk: false,
    isOfTurn: false,
    kind: 0,
    thread: 0,
  }));
  /** By node: the first and last id of each range of finished messages. */
  readonly #finished = new Map<string, number[]>();

  /** `wanted` is called when there are completions to send to a node. */
  constructor(wanted: (node: string) => void) {
    this.#wanted = wanted;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** The number that the next message gets. */
  get next(): number {
    return GATEWAY_IDS + this.#entries.next;
  }

  /** Registers a message and returns its local number. */
  add(node: string, id: number, isAsk: boolean, isOfTurn = false, kind = 0, thread = 0): number {
    const number = this.next;
    const entry = this.#entries.add();
    entry.node = node;
    entry.id = id;
    entry.isAsk = isAsk;
    entry.isOfTurn = isOfTurn;
    entry.kind = kind;
    entry.thread = thread;
    return number;
  }

  /** The local numbers of the messages that a node knows by these ids. */
  numbersOf(node: string, ids: readonly number[]): number[] {
    return this.numbersWhere((owed) => owed.node === node && ids.includes(owed.id));
  }

  /** The local numbers of the unfinished messages that match. */
  numbersWhere(matches: (owed: Owed) => boolean): number[] {
    return [...this.#entries].flatMap(([number, owed]) =>
      matches(owed) ? [GATEWAY_IDS + number] : [],
    );
  }

  /** Whether a number is that of an inbound message for which its source node no longer waits. */
  isAbandoned(number: number): boolean {
    return number >= GATEWAY_IDS && this.#entries.get(number - GATEWAY_IDS) === undefined;
  }

  /** Handles a reply. Returns the ask's entry. For any other message, marks it finished and returns undefined. */
  answered(number: number): Owed | undefined {
    if (this.#entries.get(number - GATEWAY_IDS)?.isAsk === true) return this.giveUp(number);
    this.finish(number);
    return undefined;
  }

  /** Removes a message without reporting it; undefined if it is unknown. The result is valid until the next `add`. */
  giveUp(number: number): Owed | undefined {
    return this.#entries.take(number - GATEWAY_IDS);
  }

  /** Marks a message as finished, without a reply. */
  finish(number: number): void {
    const owed = this.giveUp(number);
    if (owed === undefined) return;
    const { node, id } = owed;
    const runs = getOrCreate(this.#finished, node, Array);
    if (runs.length === 0) this.#wanted(node);
    if (runs.length > 0 && runs[runs.length - 1] === id - 1) runs[runs.length - 1] = id;
    else runs.push(id, id);
  }

  /** Takes the next completions for a node, at most `max` ranges. */
  takeRanges(node: string, max: number): number[] {
    return this.#finished.get(node)?.splice(0, 2 * max) ?? [];
  }

  has(node: string): boolean {
    return (this.#finished.get(node)?.length ?? 0) > 0;
  }

  onNodeGone(node: string): void {
    this.#finished.delete(node);
    for (const [number, owed] of this.#entries) if (owed.node === node) this.#entries.take(number);
  }
}
