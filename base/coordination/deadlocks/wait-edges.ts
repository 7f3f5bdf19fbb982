/**
 * The edges of the wait-for graph in shared memory: which actor awaits which actor's answer. Each thread allocates and
 * frees edges in its own region, and is the only writer of its own actors' edge lists.
 *
 *     heads: one word an actor: its first edge + 1, or 0     edges: 4 words each, a region a thread
 *     ├─ 0 ─┼─ 1 ─┼─ … ─┼─ rows ─┤                           ├─ version ─┼─ asker + 1 ─┼─ target ─┼─ next + 1 ─┤
 *
 * An edge's version is odd while the edge is live. It is the only word that two threads write: the asker's thread adds
 * and removes the edge, and the target's thread settles it. Every change to an edge changes its version, so a reader
 * that sees the same version before and after has a consistent read (a seqlock).
 *
 * While a wait is suspended, its target is stored as its complement, which is negative.
 *
 * One more word, after the edges, is a lock for breaking a cycle. It has the number of its thread + 1, or 0.
 */
import { wholeNumber } from "../primitives/check.ts";

/** Returned by {@link WaitEdges.add} when the thread's region is full. The ask proceeds without cycle detection. */
export const NO_EDGE = -1;

/** Size of a wait graph; the same on every thread. */
export interface WaitGraphSize {
  /** Actors: topology.rows. */
  readonly rows: number;
  /** Threads, the main thread (0) included: 1–256. */
  readonly threads: number;
  /** Asks that one thread can have open and watched at once: 1–1,048,576. */
  readonly edgesPerThread: number;
}

/** An ask in the wait graph. */
export interface Wait {
  readonly asker: number;
  readonly target: number;
  readonly edge: number;
}

/** The wait for an answer that outlives its turn. `version` is that of its edge. */
export interface SuspendedWait extends Wait {
  readonly version: number;
}

const EDGE_WORDS = 4;
const VERSION = 0;
const ASKER = 1;
const TARGET = 2;
const NEXT = 3;

/** Bytes of a wait graph's shared buffer. Throws RangeError for an invalid size. */
export function waitGraphBytes(size: WaitGraphSize): number {
  wholeNumber("rows", size.rows, 1, 0x3fff_ffff);
  wholeNumber("threads", size.threads, 1, 256);
  wholeNumber("edgesPerThread", size.edgesPerThread, 1, 1 << 20);
  return 4 * (size.rows + EDGE_WORDS * size.threads * size.edgesPerThread + 1);
}

/** The size of the wait graph in a buffer of {@link waitGraphBytes}. */
export function waitGraphSize(
  { byteLength }: ArrayBufferLike,
  rows: number,
  threads: number,
): WaitGraphSize {
  return { rows, threads, edgesPerThread: (byteLength / 4 - rows - 1) / (EDGE_WORDS * threads) };
}

/** One thread's view of the edges. `WaitGraph` adds the search for cycles. */
export abstract class WaitEdges {
  protected readonly rows: number;
  /** The fields of the edge last read by {@link read}. */
  protected version = 0;
  protected target = 0;
  protected next: number = NO_EDGE;

  readonly #words: Int32Array;
  readonly #edges: number;
  /** Stack of the freed edges in this thread's region. */
  readonly #free: Int32Array;
  #freeCount = 0;
  /** The first edge of the region that was never used. Memory is not touched until it is needed. */
  #fresh: number;
  /** Each local edge's predecessor in its asker's list, for O(1) removal: an agent may wait for a thousand others. */
  readonly #before: Int32Array;
  /** Marks the local edges that {@link endAll} has ended, so that it visits each only once. */
  readonly #isDetached: Uint8Array;
  readonly #firstEdge: number;
  readonly #thread: number;

  /**
   * Takes over `thread`'s region and clears the edges of its previous incarnation, whose asks died with it. Throws
   * RangeError if the buffer is too small or there is no such thread.
   */
  constructor(buffer: ArrayBufferLike, size: WaitGraphSize, thread: number) {
    const needed = waitGraphBytes(size);
    if (buffer.byteLength < needed) {
      throw new RangeError(`buffer: expected at least ${needed} bytes, got ${buffer.byteLength}`);
    }
    wholeNumber("thread", thread, 0, size.threads - 1);
    this.rows = size.rows;
    this.#words = new Int32Array(buffer, 0, needed / 4);
    this.#edges = size.threads * size.edgesPerThread;
    this.#free = new Int32Array(size.edgesPerThread);
    this.#before = new Int32Array(size.edgesPerThread);
    this.#isDetached = new Uint8Array(size.edgesPerThread);
    this.#firstEdge = thread * size.edgesPerThread;
    this.#thread = thread;
    this.unlock();
    this.#fresh = this.#firstEdge;
    while (this.#fresh < this.#firstEdge + size.edgesPerThread && !this.#isFresh(this.#fresh))
      this.#fresh++;
    for (let edge = this.#fresh - 1; edge >= this.#firstEdge; edge--) this.#reclaim(edge);
  }

  /** Whether an edge was never used. Unused edges are allocated in order, so all after the first are unused too. */
  #isFresh(edge: number): boolean {
    const at = this.#wordOf(edge);
    const words = this.#words;
    return (
      Atomics.load(words, at + VERSION) === 0 && words[at + TARGET] === 0 && words[at + ASKER] === 0
    );
  }

  /** Asks of this thread that are being watched. */
  get open(): number {
    return this.#fresh - this.#firstEdge - this.#freeCount;
  }

  /**
   * Records that `asker`, which this thread owns, waits for `target`. Returns the edge to remove when the wait ends, or
   * NO_EDGE if the thread's region is full. Indices must be within the topology.
   */
  add(asker: number, target: number): number {
    const edge = this.#take();
    if (edge === NO_EDGE) return NO_EDGE;
    const words = this.#words;
    const at = this.#wordOf(edge);
    // The edge must be complete before its version marks it live, and live before the head points to it. The two atomic
    // writes order the plain ones.
    words[at + ASKER] = asker + 1;
    // Atomic, so that a reader cannot see the new target with the version of the edge's previous use.
    Atomics.store(words, at + TARGET, target);
    const head = words[asker];
    if (head !== 0) this.#before[head - 1 - this.#firstEdge] = edge;
    this.#before[edge - this.#firstEdge] = NO_EDGE;
    this.#isDetached[edge - this.#firstEdge] = 0;
    words[at + NEXT] = head;
    Atomics.add(words, at + VERSION, 1);
    Atomics.store(words, asker, edge + 1);
    return edge;
  }

  #take(): number {
    if (this.#freeCount > 0) return this.#free[--this.#freeCount];
    return this.#fresh < this.#firstEdge + this.#free.length ? this.#fresh++ : NO_EDGE;
  }

  /** Records that a wait has ended, with or without an answer. Ignores an edge that is not in the asker's list. */
  remove(asker: number, edge: number): void {
    const words = this.#words;
    const place = edge - this.#firstEdge;
    if (place < 0 || place >= this.#before.length) return;
    // Only this thread writes these words, so plain reads are safe.
    if (words[this.#wordOf(edge) + ASKER] !== asker + 1) return;
    const before = this.#before[place];
    const after = words[this.#wordOf(edge) + NEXT];
    Atomics.store(words, before === NO_EDGE ? asker : this.#wordOf(before) + NEXT, after);
    if (after !== 0) this.#before[after - 1 - this.#firstEdge] = before;
    this.#release(edge);
  }

  /** Ends all waits of `asker`, which this thread owns, when its turn ends. Its edges must still be removed. */
  endAll(asker: number): void {
    const words = this.#words;
    for (
      let edge = words[asker] - 1;
      edge !== NO_EDGE;
      edge = words[this.#wordOf(edge) + NEXT] - 1
    ) {
      // The list has its newest edge first.
      if (this.#isDetached[edge - this.#firstEdge] !== 0) return;
      this.#isDetached[edge - this.#firstEdge] = 1;
      this.end(edge);
    }
  }

  /** Ends a wait of one of this thread's actors, if it still lasts. Its edge must still be removed. */
  protected end(edge: number): void {
    const version = this.versionOf(edge);
    // If another thread settles it between these two lines, the edge has ended either way.
    if (version & 1) this.#end(edge, version);
  }

  /** Takes the lock for breaking a cycle. Returns false if another thread has it. */
  protected tryLock(): boolean {
    return Atomics.compareExchange(this.#words, this.#words.length - 1, 0, this.#thread + 1) === 0;
  }

  /** Releases that lock if this thread, or its previous incarnation, has it. */
  protected unlock(): void {
    Atomics.compareExchange(this.#words, this.#words.length - 1, this.#thread + 1, 0);
  }

  /**
   * Records that `target`, which this thread owns, is about to answer `asker`. Call before sending the answer. `edge`
   * came with the ask. Returns false if the wait was abandoned or never tracked.
   */
  settle(asker: number, target: number, edge: number): boolean {
    if (this.#checked(edge) === NO_EDGE || !this.read(asker, edge)) return false;
    return this.target === target && (this.version & 1) === 1 && this.#end(edge, this.version);
  }

  /**
   * Records that an ask that was sent to `from` has been passed on to `to`; this thread owns both. Like {@link add}, it
   * may close a cycle. Returns false if the wait was abandoned or never tracked.
   */
  retarget(asker: number, edge: number, from: number, to: number): boolean {
    if (this.#checked(edge) === NO_EDGE || !this.read(asker, edge) || (this.version & 1) === 0)
      return false;
    return Atomics.compareExchange(this.#words, this.#wordOf(edge) + TARGET, from, to) === from;
  }

  /**
   * Records that the turn of `target`, which this thread owns, has ended without its answer to `asker`. The wait lasts, but
   * is in no cycle until {@link resume}. Returns the edge's version, or 0 if the wait was abandoned or never tracked.
   */
  suspend(asker: number, target: number, edge: number): number {
    return this.retarget(asker, edge, target, ~target) ? this.version : 0;
  }

  /** Records that a suspended wait depends on the turns of `target` again. False if the wait with this `version` has ended. */
  resume(asker: number, target: number, edge: number, version: number): boolean {
    return this.versionOf(edge) === version && this.retarget(asker, edge, ~target, target);
  }

  /** The actors that `asker` awaits, directly or through others. Waits that change meanwhile may be missed. */
  awaitedBy(asker: number): Set<number> {
    const awaited = new Set<number>();
    const addTargetsOf = (actor: number): void => {
      const seen = new Set<number>();
      for (let edge = this.first(actor); edge !== NO_EDGE && !seen.has(edge); edge = this.next) {
        if (!this.read(actor, edge)) return;
        seen.add(edge);
        if (this.version & 1 && this.target >= 0) awaited.add(this.target);
      }
    };
    addTargetsOf(asker);
    for (const actor of awaited) addTargetsOf(actor);
    return awaited;
  }

  /** First edge of an actor's list, or NO_EDGE. */
  protected first(actor: number): number {
    return this.#checked(Atomics.load(this.#words, actor) - 1);
  }

  /** Reads an edge of `actor`'s list into `version`, `target` and `next`. False if it changed or left the list. */
  protected read(actor: number, edge: number): boolean {
    const words = this.#words;
    const at = this.#wordOf(edge);
    this.version = Atomics.load(words, at + VERSION);
    const asker = Atomics.load(words, at + ASKER) - 1;
    this.target = Atomics.load(words, at + TARGET);
    this.next = this.#checked(Atomics.load(words, at + NEXT) - 1);
    return asker === actor && Atomics.load(words, at + VERSION) === this.version;
  }

  /** A number that is odd while the wait lasts, and changes when it ends. */
  versionOf(edge: number): number {
    return Atomics.load(this.#words, this.#wordOf(edge) + VERSION);
  }

  /** Ends the edge if it is still the one with this (odd) version. */
  #end(edge: number, version: number): boolean {
    const at = this.#wordOf(edge) + VERSION;
    return Atomics.compareExchange(this.#words, at, version, version + 1) === version;
  }

  /** Frees an edge that is no longer linked. */
  #release(edge: number): void {
    this.end(edge);
    this.#words[this.#wordOf(edge) + ASKER] = 0;
    this.#free[this.#freeCount++] = edge;
  }

  #reclaim(edge: number): void {
    const asker = Atomics.load(this.#words, this.#wordOf(edge) + ASKER) - 1;
    if (asker >= 0 && asker < this.rows) Atomics.store(this.#words, asker, 0);
    this.#release(edge);
  }

  #checked(edge: number): number {
    return edge >= 0 && edge < this.#edges ? edge : NO_EDGE;
  }

  #wordOf(edge: number): number {
    return this.rows + EDGE_WORDS * edge;
  }
}
