/** The entries that wait on a worker for one console's tap. */
import type { TapEntry } from "../../../base/api/services/tap-api.ts";

/** Between two reads, a tap records at most this many turns, and copies about this many values of their states. */
const MAX_TURNS = 200;
const MAX_COST = 100_000;

/** Limits what a flood costs the tapped agent, and counts the turns beyond those limits. */
export class TapReader {
  /** When it is forgotten unless it is read again, ms of the mesh clock. */
  expiresMs = 0;
  readonly #maxBytes: number;
  readonly #entries: { entry: TapEntry; readonly bytes: number }[] = [];
  #cost = 0;

  /** One read returns at most about `maxBytes`. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Whether it takes a turn that begins. If not, that turn is counted. */
  admit(): boolean {
    const hasRoom = this.#entries.length < MAX_TURNS && this.#cost < MAX_COST;
    if (!hasRoom) this.skip();
    return hasRoom;
  }

  charge(cost: number): void {
    this.#cost += cost;
  }

  /** Counts a turn that it does not report. */
  skip(): void {
    const last = this.#entries.at(-1);
    if (last?.entry.type === "skipped")
      last.entry = { type: "skipped", turns: last.entry.turns + 1 };
    else this.#entries.push({ entry: { type: "skipped", turns: 1 }, bytes: 32 });
  }

  add(entry: TapEntry): void {
    const bytes = Buffer.byteLength(JSON.stringify(entry));
    if (bytes > this.#maxBytes || this.#entries.length >= 2 * MAX_TURNS) this.skip();
    else this.#entries.push({ entry, bytes });
  }

  /** Removes and returns the oldest entries. */
  read(): TapEntry[] {
    let [count, bytes] = [0, 0];
    for (const each of this.#entries) {
      bytes += each.bytes;
      if (bytes > this.#maxBytes) break;
      count++;
    }
    this.#cost = 0;
    return this.#entries.splice(0, count).map(({ entry }) => entry);
  }
}
