import type { AgentCell } from "../../actors/cell.ts";
import { WorkClass } from "../../mailbox/run-queue.ts";
import { Semaphore } from "../../platform/http/semaphore.ts";

/** Agents of one class that may be between the start of their load and the start of their action. */
const WINDOW = 256;
/** Those of them whose state is too large for a snapshot. */
const LARGE_WINDOW = 16;

/** See `MemoryBudget.backlog`. */
interface Memory {
  readonly backlog: Promise<void> | undefined;
}

/** One class's share of the {@link LoadQueue}. */
class Window {
  open = 0;
  /** Oldest first. */
  readonly waiting: Map<AgentCell, (permit: LoadPermit) => void> = new Map();
  readonly large: Semaphore = new Semaphore(LARGE_WINDOW);
}

/** An agent's place in the window of a {@link LoadQueue}. */
export class LoadPermit {
  readonly #window: Window;
  readonly #onRoom: () => void;
  #isLarge = false;
  #isReleased = false;

  constructor(window: Window, onRoom: () => void) {
    this.#window = window;
    this.#onRoom = onRoom;
    window.open++;
  }

  /** Resolves when the agent may read a large state. */
  async enlarge(): Promise<void> {
    await this.#window.large.enter();
    this.#isLarge = true;
  }

  /** Call it when the action begins, or the load has failed. Repeating it does nothing. */
  release(): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    if (this.#isLarge) this.#window.large.leave();
    // Refill half of the window at a time, so that the store gets large requests.
    if (--this.#window.open <= WINDOW / 2) this.#onRoom();
  }
}

/**
 * Admits a worker's agents to loading, no faster than their actions begin and than others leave memory. The foreground
 * and the background each have a window, so a flood in one is never more than a window ahead of a load in the other.
 */
export class LoadQueue {
  readonly #memory: Memory;
  /** The registry's column. */
  readonly #turnClass: Uint8Array;
  readonly #foreground = new Window();
  readonly #background = new Window();
  #awaitsMemory = false;

  constructor(memory: Memory, turnClass: Uint8Array) {
    this.#memory = memory;
    this.#turnClass = turnClass;
  }

  /** Resolves when the open turn of `cell` may load its agent. */
  enter(cell: AgentCell): Promise<LoadPermit> {
    const isBackground = this.#turnClass[cell.self] === WorkClass.BACKGROUND;
    const window = isBackground ? this.#background : this.#foreground;
    return new Promise((resolve) => {
      window.waiting.set(cell, resolve);
      if (window.waiting.size === 1) this.#admit();
    });
  }

  /** A caller has begun to wait behind the open turn of `cell`, which therefore loads in the foreground. */
  promote(cell: AgentCell): void {
    const resolve = this.#background.waiting.get(cell);
    if (resolve === undefined) return;
    this.#background.waiting.delete(cell);
    this.#turnClass[cell.self] = WorkClass.FOREGROUND;
    this.#foreground.waiting.set(cell, resolve);
    this.#admit();
  }

  readonly #admit = (): void => {
    if (this.#awaitsMemory) return;
    const { backlog } = this.#memory;
    if (backlog === undefined) {
      this.#fill(this.#foreground);
      this.#fill(this.#background);
      return;
    }
    this.#awaitsMemory = true;
    void backlog.then(() => {
      this.#awaitsMemory = false;
      this.#admit();
    });
  };

  #fill(window: Window): void {
    if (window.waiting.size === 0) return;
    for (const [cell, resolve] of window.waiting) {
      if (window.open === WINDOW) return;
      window.waiting.delete(cell);
      resolve(new LoadPermit(window, this.#admit));
    }
  }
}
