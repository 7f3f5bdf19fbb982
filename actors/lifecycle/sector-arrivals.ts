import { isNamedRow, sectorOf } from "../../base/coordination/topology/topology.ts";
import { FrameFlag, frameFlags } from "../../mailbox/frame.ts";
import type { MessageEntry } from "../../mailbox/overflow-store.ts";
import type { ThreadContext } from "../thread/context.ts";

/** The longest wait for a sector's messages, ms. Their lane may be stuck behind the mailbox of an agent that waits here. */
export const MAX_ARRIVAL_MS = 5_000;

/** One start of a sector on this node. Main numbers them in ascending order. */
interface Arrival {
  readonly number: number;
  readonly delivered: Promise<void>;
  readonly resolve: () => void;
}

/**
 * Knows the sectors whose agents start on this worker before the messages that have waited for them are in their mailboxes.
 * Their fixed agents take no turn until then: this node's senders already reach them directly, and would overtake those.
 */
export class SectorArrivals {
  readonly #thread: ThreadContext;
  /** By sector. */
  readonly #open = new Map<number, Arrival>();
  /** By sector: its latest arrival that has ended. An end can overtake its beginning, which takes another lane. */
  readonly #ended = new Map<number, number>();

  constructor(thread: ThreadContext) {
    this.#thread = thread;
  }

  /** Call before agents of the sector start. */
  begin(sector: number, number: number): void {
    if (number <= (this.#ended.get(sector) ?? 0) || this.#open.get(sector)?.number === number)
      return;
    this.#open.get(sector)?.resolve();
    let resolve = (): void => {};
    const delivered = new Promise<void>((settle) => {
      resolve = settle;
    });
    this.#open.set(sector, { number, delivered, resolve });
    const { wheel, nowMs } = this.#thread;
    wheel.schedule(nowMs + MAX_ARRIVAL_MS, { onTimer: () => this.end(sector, number) }, 0);
  }

  /** Call when the sector's waiting messages are in their mailboxes. */
  end(sector: number, number: number): void {
    if (number <= (this.#ended.get(sector) ?? 0)) return;
    this.#ended.set(sector, number);
    this.#restoreOrder(sector);
    const open = this.#open.get(sector);
    if (open === undefined || open.number > number) return;
    this.#open.delete(sector);
    open.resolve();
  }

  /** A message that has passed a gateway was sent before the same sender's direct ones. */
  #restoreOrder(sector: number): void {
    const { mailboxes, view } = this.#thread;
    const { topology, overflow } = view;
    const hasPassedGateway = (entry: MessageEntry): boolean =>
      (frameFlags(overflow.typeOf(entry)) & FrameFlag.NAMED) !== 0;
    const from = sector * topology.agentsPerSector;
    for (let agent = from; agent < from + topology.agentsPerSector; agent++)
      if (mailboxes.depth[agent] > 1 && !isNamedRow(topology, agent))
        mailboxes.moveAhead(agent, hasPassedGateway);
  }

  /** Resolves when a fixed agent has its waiting messages. Undefined if it has them now. */
  whenDelivered(agent: number): Promise<void> | undefined {
    if (this.#open.size === 0) return undefined;
    return this.#open.get(sectorOf(this.#thread.view.topology, agent))?.delivered;
  }
}
