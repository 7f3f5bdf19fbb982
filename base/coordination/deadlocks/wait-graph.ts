/**
 * The wait-for graph across all threads, which detects a cycle of asks immediately instead of by timeout. An agent
 * handles one message at a time, so agents that wait for each other in a cycle are deadlocked.
 *
 *     asker's thread                         target's thread
 *     add(asker, target)
 *     findCycle(asker, target) → confirm later
 *     send the ask ────────────────────────▶ handle it
 *                                            settle(asker, target)
 *     remove(asker, edge)  ◀──────────────── send the answer
 *
 * Why a search is correct without a lock:
 * - All accesses are sequentially consistent. An asker adds its edge before searching, so when several asks close a
 *   cycle together, the one that added its edge last sees all the others.
 * - The target settles the edge before it answers. If the edge lasted until the answer arrived, the target's next turn
 *   could ask the former asker and see a false cycle.
 * - A path read edge by edge is not a snapshot, so a cycle is checked a second time. If every edge still has the same
 *   version, all were live at one moment between the two reads.
 * - Lists change while they are read, so indices are checked and a search reads a bounded number of edges.
 */
import { NO_EDGE, WaitEdges, type WaitGraphSize } from "./wait-edges.ts";

/** Limits of a search. Beyond them it gives up and reports no cycle. */
const MAX_DEPTH = 64;
const MAX_VISITS = 1_024;
const MAX_EDGES_READ = 8_192;
/** Most searches per call. A search is repeated if its cycle was gone at the second check. */
const MAX_ATTEMPTS = 3;

/** One thread's view of the wait graph. */
export class WaitGraph extends WaitEdges {
  #edgesRead = 0;

  // Search state: the actors in the order in which they were reached, and how each was reached.
  readonly #reached: Int32Array = new Int32Array(MAX_VISITS);
  readonly #reachedFrom: Int32Array = new Int32Array(MAX_VISITS);
  readonly #reachedBy: Int32Array = new Int32Array(MAX_VISITS);
  readonly #versions: Int32Array = new Int32Array(MAX_VISITS);
  readonly #depths: Int32Array = new Int32Array(MAX_VISITS);
  /** For each actor, the number of the last search that reached it. */
  readonly #seenIn: Uint32Array;
  #search = 0;

  /**
   * Takes over `thread`'s part of the graph in a shared buffer of `waitGraphBytes(size)`, and clears what its previous
   * incarnation left. Throws RangeError if the buffer is too small.
   */
  constructor(buffer: ArrayBufferLike, size: WaitGraphSize, thread: number) {
    super(buffer, size, thread);
    this.#seenIn = new Uint32Array(size.rows);
  }

  /**
   * The shortest cycle of waits from `asker` through `target` back to `asker`, as its actors in order, starting with
   * `asker`. Undefined if there is none within 64 steps and 1,024 actors. Call after {@link add}.
   */
  findCycle(asker: number, target: number): number[] | undefined {
    if (asker === target) return [asker];
    this.#edgesRead = 0;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const last = this.#searchFor(asker, target);
      if (last < 0) return undefined;
      if (this.#isPathCurrent(last)) return this.#pathTo(last);
    }
    return undefined;
  }

  /**
   * Ends the wait `edge` of `asker` for `target` if it is in a cycle, and returns that cycle. Several asks can find the
   * same cycle, and only one of them breaks it. Returns undefined if it is gone, or another thread is breaking one.
   */
  breakCycle(asker: number, target: number, edge: number): number[] | undefined {
    if (!this.tryLock()) return undefined;
    const cycle = this.findCycle(asker, target);
    if (cycle !== undefined) this.end(edge);
    this.unlock();
    return cycle;
  }

  /** Breadth-first search from `target`. Returns the position at which `asker` was reached, or −1. */
  #searchFor(asker: number, target: number): number {
    this.#beginSearch();
    this.#reach(0, target, -1, NO_EDGE, 0);
    let end = 1;
    for (let place = 0; place < end && this.#depths[place] < MAX_DEPTH; place++) {
      const actor = this.#reached[place];
      let edge = this.first(actor);
      while (edge !== NO_EDGE) {
        if (++this.#edgesRead > MAX_EDGES_READ || end === MAX_VISITS) return -1;
        if (!this.read(actor, edge)) {
          // The list changed. Restart from its head, within the same read budget.
          edge = this.first(actor);
          continue;
        }
        if (this.version & 1 && this.#isNew(this.target)) {
          this.#reach(end, this.target, place, edge, this.version);
          if (this.target === asker) return end;
          end++;
        }
        edge = this.next;
      }
    }
    return -1;
  }

  #beginSearch(): void {
    this.#search = (this.#search + 1) >>> 0;
    if (this.#search !== 0) return;
    // The search number wrapped at 2³², so old marks would look new.
    this.#seenIn.fill(0);
    this.#search = 1;
  }

  #isNew(actor: number): boolean {
    return actor >= 0 && actor < this.rows && this.#seenIn[actor] !== this.#search;
  }

  #reach(place: number, actor: number, from: number, edge: number, version: number): void {
    this.#reached[place] = actor;
    this.#reachedFrom[place] = from;
    this.#reachedBy[place] = edge;
    this.#versions[place] = version;
    this.#depths[place] = from < 0 ? 0 : this.#depths[from] + 1;
    this.#seenIn[actor] = this.#search;
  }

  #isPathCurrent(last: number): boolean {
    for (let place = last; this.#reachedFrom[place] >= 0; place = this.#reachedFrom[place]) {
      if (this.versionOf(this.#reachedBy[place]) !== this.#versions[place]) return false;
    }
    return true;
  }

  #pathTo(last: number): number[] {
    const path: number[] = [];
    for (let place = this.#reachedFrom[last]; place >= 0; place = this.#reachedFrom[place]) {
      path.push(this.#reached[place]);
    }
    path.push(this.#reached[last]);
    return path.reverse();
  }
}
