import { fixedSectorOf, isNamedRow } from "../../base/coordination/topology/topology.ts";
import { FrameFlag, frameFlags } from "../../mailbox/frame.ts";
import type { MessageEntry } from "../../mailbox/overflow-store.ts";
import type { ThreadContext } from "../thread/context.ts";

/** Interval at which a waiting sector checks that its messages can still arrive, ms. */
const CHECK_MS = 5_000;

/** One start of a sector on this node. Main numbers them in ascending order. */
interface Arrival {
  readonly number: number;
  readonly delivered: Promise<void>;
  readonly resolve: () => void;
}

/**
 * Knows the sectors that have moved to this worker while earlier messages to or from their agents are on their way. Their fixed
 * agents have mailboxes, but start only when those messages have arrived. This node's senders already reach these agents
 * directly, and would overtake the earlier messages, as would the agents' own next sends.
 */
export class SectorArrivals {
  readonly #thread: ThreadContext;
  readonly #canTakeMessages: () => boolean;
  /** By sector. */
  readonly #open = new Map<number, Arrival>();
  /** By sector: its latest arrival that has ended. An end can overtake its beginning, which takes another lane. */
  readonly #ended = new Map<number, number>();

  /** `canTakeMessages` is false while this worker's lanes may be stuck behind a full mailbox. */
  constructor(thread: ThreadContext, canTakeMessages: () => boolean) {
    this.#thread = thread;
    this.#canTakeMessages = canTakeMessages;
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
    this.#checkLater(sector, number);
  }

  /** If only the waiting agents' turns can make room for their messages, the wait has to end. */
  #checkLater(sector: number, number: number): void {
    const { wheel, nowMs } = this.#thread;
    const onTimer = (): void => {
      if (this.#open.get(sector)?.number !== number) return;
      if (this.#canTakeMessages()) this.#checkLater(sector, number);
      else this.end(sector, number);
    };
    wheel.schedule(nowMs + CHECK_MS, { onTimer }, 0);
  }

  /** Call when the sector's earlier messages have arrived. */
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

  /** Resolves when an agent may start. Undefined if it may now, as any but a fixed agent always may. */
  whenDelivered(agent: number): Promise<void> | undefined {
    if (this.#open.size === 0) return undefined;
    return this.#open.get(fixedSectorOf(this.#thread.view.topology, agent))?.delivered;
  }
}
