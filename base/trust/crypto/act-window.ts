import { setNewest } from "../../coordination/primitives/bounded-map.ts";

/** Most entries in a window. Beyond this, the oldest is dropped early. */
const MAX_ENTRIES = 1024;

/** A sliding time window of weights by key. Only the latest weight of each key counts. */
export class ActWindow {
  readonly #lengthMs: number;
  readonly #entries = new Map<string, { atMs: number; weight: number }>();

  constructor(lengthMs: number) {
    this.#lengthMs = lengthMs;
  }

  /** Sets the weight of key `what`. Entries stay in time order, so that pruning finds the oldest first. */
  put(what: string, weight: number, atMs: number): void {
    setNewest(this.#entries, what, { atMs, weight }, MAX_ENTRIES);
  }

  drop(what: string): void {
    this.#entries.delete(what);
  }

  weightOf(what: string, nowMs: number): number {
    this.#prune(nowMs);
    return this.#entries.get(what)?.weight ?? 0;
  }

  sum(nowMs: number): number {
    this.#prune(nowMs);
    let sum = 0;
    for (const { weight } of this.#entries.values()) sum += weight;
    return sum;
  }

  /** All positive weights. */
  weights(nowMs: number): readonly number[] {
    this.#prune(nowMs);
    return [...this.#entries.values()].flatMap(({ weight }) => (weight > 0 ? [weight] : []));
  }

  /** Whether the window has an entry for `what`, even with weight 0. */
  has(what: string, nowMs: number): boolean {
    this.#prune(nowMs);
    return this.#entries.has(what);
  }

  count(nowMs: number): number {
    this.#prune(nowMs);
    return this.#entries.size;
  }

  /** Takes over the entries of another window. */
  copyFrom(other: ActWindow): void {
    for (const [what, entry] of other.#entries) this.#entries.set(what, entry);
  }

  clear(): void {
    this.#entries.clear();
  }

  #prune(nowMs: number): void {
    for (const [what, { atMs }] of this.#entries) {
      if (nowMs - atMs <= this.#lengthMs) return;
      this.#entries.delete(what);
    }
  }
}
