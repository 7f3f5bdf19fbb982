import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { CONTROL_LEASE_END_F64 } from "../../../../mailbox/layout.ts";

/**
 * The time until which this node may begin acts. It is in shared memory, and each worker compares it with its own clock,
 * because main may be paused when the lease ends.
 */
export class ActLease {
  readonly #thread: ThreadContext;
  #untilMs = Number.POSITIVE_INFINITY;
  /** When the lease was last renewed after it had ended, ms of the mesh clock. */
  #regainedMs = Number.NEGATIVE_INFINITY;

  constructor(thread: ThreadContext) {
    this.#thread = thread;
  }

  /** Sets the end, ms of the mesh clock. Infinity means that no other node can take over. */
  set(untilMs: number): void {
    const { view, ports } = this.#thread;
    if (!this.isValid) this.#regainedMs = ports.clock.nowMs();
    this.#untilMs = untilMs;
    view.threadDoubles[0][CONTROL_LEASE_END_F64] = untilMs;
  }

  get isValid(): boolean {
    return this.#thread.ports.clock.nowMs() < this.#untilMs;
  }

  /** Whether no other node can take over, so that this node's own disk decides what is kept. */
  get isAlone(): boolean {
    return this.#untilMs === Number.POSITIVE_INFINITY;
  }

  /** Whether the node has been without its lease at any time after `ms` of the mesh clock. */
  wasEndedAfter(ms: number): boolean {
    return !this.isValid || this.#regainedMs > ms;
  }
}
