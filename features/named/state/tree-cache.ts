import type { ThreadContext } from "../../../actors/thread/context.ts";
import type { TimerTarget } from "../../../actors/thread/timer-wheel.ts";
import { memoryLimitBytes } from "../../../base/platform/heap.ts";

/**
 * Maximum total encoded size of the states that a thread keeps as objects, bytes: 4 MiB for each GiB of memory, up to
 * 16 MiB. The objects take about five times their encoded size.
 */
const MAX_BYTES = Math.min(16 * 1024 * 1024, memoryLimitBytes() / 256);
/** A state that is unused for one period of this length, ms, drops its objects and keeps only its encoded bytes. */
const PERIOD_MS = 5000;

/** A state whose tree of objects can be dropped, and rebuilt later from its encoded bytes. */
export interface CachedTree {
  /** Its encoded length, bytes. */
  readonly size: number;
  /** Set at each use, and cleared by the cache. */
  isUsed: boolean;
  /** Drops its objects. */
  release(): void;
}

/**
 * Limits the memory of the states that a thread keeps as objects between actions. A full cache admits no new state, so
 * one pass over many agents does not evict the states in frequent use.
 */
export class TreeCache implements TimerTarget {
  readonly #thread: Pick<ThreadContext, "wheel" | "nowMs">;
  readonly #sizes = new Map<CachedTree, number>();
  #bytes = 0;

  constructor(thread: Pick<ThreadContext, "wheel" | "nowMs">) {
    this.#thread = thread;
  }

  /**
   * Admits a state to the cache if there is room. Returns whether the state may keep its objects until its `release` is
   * called.
   */
  keep(tree: CachedTree): boolean {
    const { size } = tree;
    const known = this.#sizes.get(tree);
    if (known === size) return true;
    if (this.#bytes + size - (known ?? 0) > MAX_BYTES) return false;
    if (this.#sizes.size === 0) this.#schedule();
    this.#bytes += size - (known ?? 0);
    this.#sizes.set(tree, size);
    return true;
  }

  onTimer(): void {
    for (const [tree, size] of this.#sizes) {
      if (!tree.isUsed) {
        tree.release();
        this.#sizes.delete(tree);
        this.#bytes -= size;
      }
      tree.isUsed = false;
    }
    if (this.#sizes.size > 0) this.#schedule();
  }

  #schedule(): void {
    this.#thread.wheel.schedule(this.#thread.nowMs + PERIOD_MS, this, 0);
  }
}
