import { MeshError } from "../api/actor/errors.ts";
import { NOT_STARTED, STOPPED } from "../coordination/agent-state.ts";
import { ChildTags } from "../coordination/child-ref.ts";
import { FLAG_LOST } from "../coordination/registry.ts";
import { seededRandom } from "../platform/clock.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { ThreadView } from "../thread/memory.ts";
import type { Outbox } from "./messaging/outbox.ts";

/** A thread's registry rows for spawned children. Empty until {@link survey} is called. */
export class ChildSlots {
  readonly #view: ThreadView;
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;
  #tags: ChildTags | undefined;
  #from = 0;
  #to = 0;
  #count = 0;
  #next = 0;

  constructor(thread: ThreadContext, outbox: Outbox) {
    this.#thread = thread;
    this.#outbox = outbox;
    this.#view = thread.view;
  }

  /** The first of this thread's rows. */
  get from(): number {
    return this.#from;
  }

  /** The exclusive end of the range that contains them, which may include rows of other threads. */
  get to(): number {
    return this.#to;
  }

  /** Finds the rows. They need not be contiguous: a cut's children stay with their parents on any number of threads. */
  survey(): void {
    const { topology, placement, thread } = this.#view;
    this.#from = topology.rows;
    this.#to = topology.rows;
    for (let index = topology.spawnBase; index < topology.rows; index++) {
      if (placement[index] !== thread) continue;
      this.#from = Math.min(this.#from, index);
      this.#to = index + 1;
      this.#count++;
    }
    this.#next = this.#from;
  }

  /** Takes a free row and gives it a new tag. MeshError MESH_SPAWN_LIMIT if there is none. */
  take(): number {
    // Rows of lost children are reused last, so that a watcher still learns that they were lost.
    for (const sparesLost of [true, false]) {
      for (let tried = this.#from; tried < this.#to; tried++) {
        const index = this.#next;
        this.#next = index + 1 === this.#to ? this.#from : index + 1;
        if (this.#isFree(index, sparesLost)) return this.#tag(index);
      }
      // Only such rows are left. Clear all their flags, or every later spawn would scan the whole range first.
      if (sparesLost) this.#forgetLost();
    }
    throw new MeshError(
      "MESH_SPAWN_LIMIT",
      `this worker's ${this.#count} slots for spawned children are all in use (topology.spawnCapacity)`,
    );
  }

  #tag(index: number): number {
    const { plan, ports } = this.#thread;
    const { topology, registry } = this.#view;
    this.#tags ??= new ChildTags(topology, ports.clock.nowMs(), seededRandom(plan.seed).next());
    registry.bornAfter[index] = this.#outbox.nextSequence();
    registry.childTag[index] = this.#tags.take();
    return index;
  }

  #isFree(index: number, sparesLost: boolean): boolean {
    const { registry, placement, thread } = this.#view;
    const { state, flags } = registry;
    if (placement[index] !== thread) return false;
    if (state[index] === NOT_STARTED) return true;
    return state[index] === STOPPED && !(sparesLost && (flags[index] & FLAG_LOST) !== 0);
  }

  #forgetLost(): void {
    const { flags } = this.#view.registry;
    for (let index = this.#from; index < this.#to; index++) flags[index] &= ~FLAG_LOST;
  }
}
