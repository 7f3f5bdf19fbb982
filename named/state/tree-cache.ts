import type { ThreadContext } from "../../actors/thread/context.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import { memoryLimitBytes } from "../../platform/heap.ts";

/** Encoded bytes of the states that a thread keeps as objects, which take about five times as much. It is 4 MiB for each GiB of memory, up to 16. */
const MAX_BYTES = Math.min(16 * 1024 * 1024, memoryLimitBytes() / 256);
/** A state that has not been used for one such period keeps only its bytes, ms. */
const PERIOD_MS = 5000;

/** A state that can do without its objects. */
export interface CachedTree {
  /** Its encoded length, bytes. */
  readonly size: number;
  /** Set at each use, and cleared by the cache. */
  isUsed: boolean;
  /** Drops its objects. */
  release(): void;
}

/** Limits the states that a thread keeps as objects between actions. A full one admits none, so a scan evicts nothing. */
export class TreeCache implements TimerTarget {
  readonly #thread: Pick<ThreadContext, "wheel" | "nowMs">;
  readonly #sizes = new Map<CachedTree, number>();
  #bytes = 0;

  constructor(thread: Pick<ThreadContext, "wheel" | "nowMs">) {
    this.#thread = thread;
  }

  /** Whether a state may keep its objects until it is released. */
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
