import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import { Fifo } from "../../../mailbox/fifo.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";

/** The longest that the acceptance of a one-way call waits for a node that confirms no call at all, ms. */
export const MAX_SILENCE_MS = 2_000;
/** Interval at which silence is counted, ms. Counting checks leaves out the time in which this node itself stood still. */
const CHECK_MS = 20;
/** The share of its remaining time that a caller waits for a silent node. The rest is left for its answer. */
const SILENT_SHARE = 1 / 2;

/** A durable message's id, or a caller that waits for the messages before it. */
type Entry = number | (() => void);

/** A caller whose deadline allows less silence than {@link MAX_SILENCE_MS}. */
interface HurriedCaller {
  readonly sector: number;
  readonly maxSilenceMs: number;
  release(): void;
}

const newQueue = (): Fifo<Entry> => new Fifo();

/**
 * Lets a one-way call count as accepted only when its agent's node has it. Otherwise the caller's next call, made
 * through another node, could arrive there first.
 *
 * A silent node must not make its callers' callers time out, so they stop waiting for it. If that node is dead, order
 * is kept nevertheless, because its successor collects the calls before it runs any: see `arrival-barrier.ts`.
 */
export class DeliveryWaits {
  readonly #later: Scheduler;
  readonly #awaitedNode: (id: number) => string | undefined;
  /** By sector, oldest first. */
  readonly #queues = new Map<number, Fifo<Entry>>();
  /** By node: how long callers have waited without any confirmation from that node, ms. */
  readonly #silentMs = new Map<string, number>();
  readonly #hurried = new Set<HurriedCaller>();
  #waiting = 0;
  #isChecking = false;

  /** `awaitedNode` names the node that has yet to confirm a message; undefined if there is none to wait for. */
  constructor(later: Scheduler, awaitedNode: (id: number) => string | undefined) {
    this.#later = later;
    this.#awaitedNode = awaitedNode;
  }

  /** The gateway holds a durable message for this sector. */
  add(sector: number, id: number): void {
    getOrCreate(this.#queues, sector, newQueue).push(id);
  }

  /**
   * Resolves when the sector's messages so far are confirmed, or their node is silent. Undefined if that is so already.
   * `leftMs` is the time until the caller gives up.
   */
  wait(sector: number, leftMs: number = Number.POSITIVE_INFINITY): Promise<void> | undefined {
    const maxSilenceMs = Math.min(MAX_SILENCE_MS, leftMs * SILENT_SHARE);
    if (!this.#mustWait(sector, maxSilenceMs)) return undefined;
    this.#waiting++;
    this.#checkLater();
    return new Promise((resolve) => {
      const release = (): void => {
        this.#hurried.delete(caller);
        resolve();
      };
      const caller = { sector, maxSilenceMs, release };
      if (maxSilenceMs < MAX_SILENCE_MS) this.#hurried.add(caller);
      this.#queues.get(sector)?.push(release);
    });
  }

  /** Releases the sector's callers that need not wait any more. Returns the node that the others wait for. */
  advance(sector: number): string | undefined {
    const queue = this.#queues.get(sector);
    for (let first = queue?.at(0); first !== undefined; first = queue?.at(0)) {
      if (typeof first === "number") {
        const node = this.#awaitedNode(first);
        if (node !== undefined && !this.#isSilent(node)) return node;
      } else {
        this.#waiting--;
        first();
      }
      queue?.shift();
    }
    return undefined;
  }

  /** The node has confirmed a durable message, or is gone. */
  resetSilence(node: string): void {
    this.#silentMs.delete(node);
  }

  #isSilent(node: string, limitMs = MAX_SILENCE_MS): boolean {
    return (this.#silentMs.get(node) ?? 0) >= limitMs;
  }

  #mustWait(sector: number, maxSilenceMs: number): boolean {
    const node = this.advance(sector);
    return node !== undefined && !this.#isSilent(node, maxSilenceMs);
  }

  #checkLater(): void {
    if (this.#isChecking || this.#waiting === 0) return;
    this.#isChecking = true;
    this.#later(CHECK_MS, () => this.#check());
  }

  #check(): void {
    this.#isChecking = false;
    const awaited = new Set([...this.#queues.keys()].map((sector) => this.advance(sector)));
    for (const node of this.#silentMs.keys())
      if (!awaited.has(node) && !this.#isSilent(node)) this.#silentMs.delete(node);
    for (const node of awaited)
      if (node !== undefined) this.#silentMs.set(node, (this.#silentMs.get(node) ?? 0) + CHECK_MS);
    for (const { sector, maxSilenceMs, release } of this.#hurried)
      if (!this.#mustWait(sector, maxSilenceMs)) release();
    this.#checkLater();
  }
}
