/**
 * Invariant: the stages follow the path of the messages, and never go back. A place is watched only once the place before
 * it has none of the messages left, so no message can pass unseen.
 *
 *   mailboxes ─▶ lanes ─▶ overflow ─▶ custody
 *
 * The exception is a mesh without named agents, which need not keep the order: after a stall it skips to `custody`.
 */
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { readCounts } from "../../../../mailbox/cycle-counters.ts";
import { COUNT_COUNT, Count } from "../../../../mailbox/layout.ts";
import type { NodeGateway } from "./node-gateway.ts";

/** Interval at which {@link SectorBacklog.check} is called, ms. */
export const CHECK_MS = 10;
/**
 * After the sector has started, the backlog may be stalled for this long before main's custody counts as full of calls
 * that await their answers, ms.
 */
const SPILL_AFTER_MS = 50;
/** How long the sector waits for messages that no caller counts as accepted, if none of them leaves, ms. */
const MAX_STALLED_MS = 1_000;

/** `full`: the rest can only be sent once the sector has started, and has acknowledged the earlier messages. */
export type SendProgress = "sent" | "sending" | "full";

/** The earliest place that may still have messages for the sector, and a function that counts the messages left there. */
type Stage =
  | { readonly name: "mailboxes" | "lanes" | "overflow"; readonly count: () => number }
  | { readonly name: "custody"; readonly count: ReturnType<NodeGateway["watchUnsent"]> };

/**
 * Follows the messages that this node has for a sector that has moved, until they are sent to the sector's new node.
 * They pass from a worker's closed mailboxes over its lane and the outbound overflow into main's custody.
 */
export class SectorBacklog {
  readonly #thread: ThreadContext;
  readonly #gateway: NodeGateway;
  readonly #sector: number;
  #stage: Stage = { name: "mailboxes", count: () => this.#countForwarding() };
  #lastCount = 0;
  /** Counted in checks, which leaves out the time in which this node itself stood still. */
  #stalledMs = 0;

  constructor(thread: ThreadContext, gateway: NodeGateway, sector: number) {
    this.#thread = thread;
    this.#gateway = gateway;
    this.#sector = sector;
  }

  /** `hasStarted` says whether the sector takes messages on its new node. */
  check(hasStarted: boolean): SendProgress {
    const keepsOrder = this.#thread.view.topology.named > 0;
    if (this.#stage.name !== "custody") {
      const left = this.#countBeforeCustody();
      const isFull = this.#gateway.departures.length > 0;
      if (isFull && !hasStarted) this.#stalledMs = 0;
      const stalledMs = this.#stalledFor(left);
      if (left > 0 && (keepsOrder || stalledMs < MAX_STALLED_MS)) {
        if (isFull && stalledMs >= SPILL_AFTER_MS) this.#makeRoom();
        return isFull ? "full" : "sending";
      }
      this.#stage = { name: "custody", count: this.#gateway.watchUnsent(this.#sector) };
      this.#stalledMs = 0;
    }
    const { all, durable } = this.#stage.count();
    if (durable > 0 && keepsOrder) return "sending";
    return all > 0 && this.#stalledFor(all) < MAX_STALLED_MS ? "sending" : "sent";
  }

  #makeRoom(): void {
    this.#gateway.spillSentCalls();
    this.#stalledMs = 0;
  }

  /** Advances past the empty places, at most to `overflow`, and returns the number of messages left in that stage. */
  #countBeforeCustody(): number {
    while (this.#stage.name !== "custody") {
      const left = this.#stage.count();
      if (left > 0 || this.#stage.name === "overflow") return left;
      this.#stage =
        this.#stage.name === "mailboxes"
          ? { name: "lanes", count: this.#thread.view.lanes.watchUnread() }
          : { name: "overflow", count: this.#gateway.departures.watchQueued() };
    }
    return 0;
  }

  #countForwarding(): number {
    const counts = new Float64Array(COUNT_COUNT);
    let sum = 0;
    for (const control of this.#thread.view.threadDoubles) {
      readCounts(control, counts);
      sum += counts[Count.FORWARDING];
    }
    return sum;
  }

  #stalledFor(count: number): number {
    this.#stalledMs = count === this.#lastCount ? this.#stalledMs + CHECK_MS : 0;
    this.#lastCount = count;
    return this.#stalledMs;
  }
}
