import { SpawnLimitError } from "../../base/api/actor/errors.ts";
import { NOT_STARTED, STOPPED } from "../../base/coordination/registry/agent-state.ts";
import { firstTag, nextTag } from "../../base/coordination/registry/child-ref.ts";
import { FLAG_LOST, rowsInUse, useRows } from "../../base/coordination/registry/registry.ts";
import { seededRandom } from "../../base/platform/clock.ts";
import { fence } from "../../mailbox/fence.ts";
import { Fifo } from "../../mailbox/fifo.ts";
import type { Outbox } from "../sending/outbox.ts";
import type { ThreadContext } from "../thread/context.ts";

/** Rows that are free before one is reused, so that an address keeps naming an ended child for a while. */
const FREE_BEFORE_REUSE = 1_024;

/**
 * Allocates a thread's registry rows for spawned children. Freed rows are reused before many new ones are, so memory
 * grows with the most children alive at once, not with `spawnCapacity`. The rows are those that the placement gives
 * this thread. They are not contiguous, and a cut's children stay with their parents on any number of threads.
 */
export class ChildSlots {
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;
  readonly #free = new Fifo<number>();
  /** Rows of children that died with a worker. They are reused last, so that a watcher still learns how they ended. */
  readonly #lost = new Fifo<number>();
  /** Rows from here on have not been looked at by this worker. */
  #unseen: number;
  #firstTag = 0;
  #limit: number | undefined;

  constructor(thread: ThreadContext, outbox: Outbox) {
    this.#thread = thread;
    this.#outbox = outbox;
    this.#unseen = thread.view.topology.spawnBase;
    this.#followSequenceWrap();
  }

  /** Once sequence numbers have wrapped, the messages of an older child would seem to precede its spawn. */
  #followSequenceWrap(): void {
    const { view, sequence } = this.#thread;
    const { registry, placement, topology, thread } = view;
    for (let row = topology.spawnBase, end = rowsInUse(registry); row < end; row++)
      if (placement[row] === thread && registry.bornAfter[row] > sequence)
        registry.bornAfter[row] = 0;
  }

  /**
   * Takes a free row and gives it a new tag. While there is none, it calls `makeRoom`, and throws SpawnLimitError when
   * that returns false.
   */
  take(makeRoom: () => boolean): number {
    const mayReuse = this.#free.length >= FREE_BEFORE_REUSE;
    const row = mayReuse ? (this.#free.shift() as number) : this.#findRow(makeRoom);
    const { bornAfter, childTag } = this.#thread.view.registry;
    bornAfter[row] = this.#outbox.nextSequence();
    // A thread that sees the new tag must also see the new `bornAfter`: see `senderRefOf`.
    fence();
    childTag[row] = childTag[row] === 0 ? this.#tagOfNewRow() : nextTag(childTag[row]);
    return row;
  }

  /** Returns the row of a child that has stopped. */
  release(row: number): void {
    if (row >= this.#unseen) return;
    const isLost = (this.#thread.view.registry.flags[row] & FLAG_LOST) !== 0;
    (isLost ? this.#lost : this.#free).push(row);
  }

  #findRow(makeRoom: () => boolean): number {
    const { registry, placement, thread } = this.#thread.view;
    while (this.#unseen < placement.length) {
      const row = this.#unseen++;
      if (placement[row] !== thread) continue;
      const state = registry.state[row];
      if (state === NOT_STARTED) {
        useRows(registry, row + 1);
        return row;
      }
      if (state !== STOPPED) continue;
      if ((registry.flags[row] & FLAG_LOST) === 0) return row;
      this.#lost.push(row);
    }
    while (this.#free.length + this.#lost.length === 0 && makeRoom());
    const released = this.#free.shift() ?? this.#lost.shift();
    if (released !== undefined) return released;
    const owners = placement.subarray(this.#thread.view.topology.spawnBase);
    this.#limit ??= owners.filter((owner) => owner === thread).length;
    throw new SpawnLimitError(this.#limit);
  }

  #tagOfNewRow(): number {
    const { plan, ports } = this.#thread;
    this.#firstTag ||= firstTag(ports.clock.nowMs(), seededRandom(plan.seed).next());
    return this.#firstTag;
  }
}
