import { sectorOf } from "../../coordination/topology/topology.ts";
import type { ThreadContext } from "../thread/context.ts";

/** The longest wait for a sector's messages, ms. Their lane may be stuck behind the mailbox of an agent that waits here. */
const MAX_WAIT_MS = 5_000;

/** One start of a sector on this node. Main numbers them in ascending order. */
interface Arrival {
  readonly number: number;
  readonly delivered: Promise<void>;
  readonly resolve: () => void;
}

/** Knows the sectors whose agents start on this worker before the messages that have waited for them are in their mailboxes. */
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
    wheel.schedule(nowMs + MAX_WAIT_MS, { onTimer: () => this.end(sector, number) }, 0);
  }

  /** Call when the sector's waiting messages are in their mailboxes. */
  end(sector: number, number: number): void {
    this.#ended.set(sector, Math.max(number, this.#ended.get(sector) ?? 0));
    const open = this.#open.get(sector);
    if (open === undefined || open.number > number) return;
    this.#open.delete(sector);
    open.resolve();
  }

  /** Resolves when a fixed agent has its waiting messages. Undefined if it has them now. */
  whenDelivered(agent: number): Promise<void> | undefined {
    if (this.#open.size === 0) return undefined;
    return this.#open.get(sectorOf(this.#thread.view.topology, agent))?.delivered;
  }
}
