import type { AgentCell } from "../../../actors/cell/cell.ts";
import { Deferred } from "../../../base/platform/promises.ts";
import { WorkClass } from "../../../mailbox/run-queue.ts";

/** Agents of one class that may be between the start of their load and the start of their action. */
const WINDOW = 256;
/** Reading pauses while the records of those that are loaded exceed this. */
const MAX_HELD_BYTES = 2 * 1024 * 1024;

/** See `MemoryBudget.backlog`. */
interface Memory {
  readonly backlog: Promise<void> | undefined;
}

/** One class's share of the {@link LoadQueue}. */
class Window {
  open = 0;
  /** Oldest first. */
  readonly waiting: Map<AgentCell, (permit: LoadPermit) => void> = new Map();
}

/** An agent's place in the window of a {@link LoadQueue}. */
export interface LoadPermit {
  /** Notes that the agent's load has brought this many bytes into memory. */
  hold(bytes: number): void;
  /** Call it when the action begins, or the load has failed. Repeating it does nothing. */
  release(): void;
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
  #heldBytes = 0;
  #heldBacklog: Deferred<void> | undefined;

  constructor(memory: Memory, turnClass: Uint8Array) {
    this.#memory = memory;
    this.#turnClass = turnClass;
  }

  /** How many agents in the background are loading, or wait to. */
  get inBackground(): number {
    return this.#background.open + this.#background.waiting.size;
  }

  /** Resolves when more may be read from the store: memory is not behind, and what was read has begun its actions. */
  async whenReadable(): Promise<void> {
    do await (this.#memory.backlog ?? this.#heldBacklog?.promise);
    while ((this.#memory.backlog ?? this.#heldBacklog) !== undefined);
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

  #admit(): void {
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
  }

  #fill(window: Window): void {
    if (window.waiting.size === 0) return;
    for (const [cell, resolve] of window.waiting) {
      if (window.open === WINDOW) return;
      window.waiting.delete(cell);
      resolve(this.#permitIn(window));
    }
  }

  #permitIn(window: Window): LoadPermit {
    let heldBytes = 0;
    let isReleased = false;
    window.open++;
    return {
      hold: (bytes) => {
        heldBytes += bytes;
        this.#countHeld(bytes);
      },
      release: () => {
        if (isReleased) return;
        isReleased = true;
        this.#countHeld(-heldBytes);
        // Refill half of the window at a time, so that the store gets large requests.
        if (--window.open <= WINDOW / 2) this.#admit();
      },
    };
  }

  #countHeld(bytes: number): void {
    this.#heldBytes += bytes;
    if (this.#heldBytes > MAX_HELD_BYTES) {
      this.#heldBacklog ??= new Deferred();
      return;
    }
    this.#heldBacklog?.resolve();
    this.#heldBacklog = undefined;
  }
}
