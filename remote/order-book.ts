import { MeshError } from "../actors/errors.ts";
import { type MeshOrders, NO_ORDERS } from "../runtime/api/node-api.ts";
import { type LeaseWritten, ORDERS } from "./lease-records.ts";
import type { NodeBus } from "./node-bus.ts";

/** Writes that may fail because another node was first. */
const TRIES = 20;
/** Until what the other has written is here, ms. */
const AGAIN_MS = 25;
/** Of a mesh that begins, and between two of them, ms. */
const START_TRIES = 30;
const START_AGAIN_MS = 1_000;

type Change = (orders: MeshOrders) => Partial<MeshOrders> | undefined;

/**
 * What the mesh as a whole is to do: one record in the bucket of the leases, which every node obeys. Whoever changes it
 * names the revision that it has read, so that of two who do at once one reads again: orders have one order.
 */
export class OrderBook {
  readonly #bus: NodeBus;
  readonly #wait: (ms: number) => Promise<void>;
  readonly #obey: (orders: MeshOrders) => void;
  #orders: MeshOrders = NO_ORDERS;
  #revision = 0;
  #isLost = false;
  /** That there have been. */
  #buckets = 0;

  constructor(
    bus: NodeBus,
    wait: (ms: number) => Promise<void>,
    obey: (orders: MeshOrders) => void,
  ) {
    this.#bus = bus;
    this.#wait = wait;
    this.#obey = obey;
  }

  get orders(): MeshOrders {
    return this.#orders;
  }

  /** Whether the bucket has older ones, or none. */
  get isLost(): boolean {
    return this.#isLost;
  }

  /** The record as it is in the bucket. */
  onEntry(orders: MeshOrders, revision: number): void {
    if (revision <= this.#revision) return;
    this.#revision = revision;
    // Of a bucket that has lost its memory: what is known is newer.
    this.#isLost = orders.number < this.#orders.number;
    if (this.#isLost) return;
    this.#orders = orders;
    this.#obey(orders);
  }

  /** Something else stands in the place of the record. */
  onForeign(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
    this.#isLost = this.#orders.number > 0;
  }

  /** The records are those of another bucket from now on. */
  onBucket(): void {
    this.#buckets++;
    this.#revision = 0;
    this.#isLost = this.#orders.number > 0;
  }

  /** Writes again what the bucket has lost. */
  async renew(): Promise<void> {
    if (this.#isLost && this.#bus.connected) await this.#write(this.#orders);
  }

  /**
   * Changes the orders, for all nodes; rejects with MESH_NODES_APART when they cannot be told. Undefined leaves them as
   * they are.
   */
  async change(change: Change): Promise<MeshOrders> {
    for (let tries = 0; tries < TRIES && this.#bus.connected; tries++) {
      const before = this.#orders;
      const changed = change(before);
      if (changed === undefined) return before;
      const next = { ...before, ...changed, number: before.number + 1 };
      const written = await this.#write(next);
      if (written.ok) return next;
      if (written.why === "unknown") break;
      await this.#wait(AGAIN_MS);
    }
    throw new MeshError(
      "MESH_NODES_APART",
      "the other nodes cannot be told: no NATS server answers. Look at the status before you try again",
    );
  }

  /**
   * As `change`, for a mesh that begins: servers that have just been started keep nothing until they have elected who
   * leads them, and are asked again. What `change` says must bear to be written twice.
   */
  async begin(change: Change): Promise<MeshOrders> {
    for (let tries = 1; ; tries++) {
      try {
        return await this.change(change);
      } catch (error) {
        if (tries === START_TRIES) throw error;
        await this.#wait(START_AGAIN_MS);
      }
    }
  }

  async #write(orders: MeshOrders): Promise<LeaseWritten> {
    const write = { key: ORDERS, value: orders, revision: this.#revision };
    const bucket = this.#buckets;
    const written = await this.#bus.write(write);
    // Its revision would hide all that is written into this one.
    if (bucket !== this.#buckets) return { ok: false, why: "conflict" };
    if (written.ok) this.onEntry(orders, written.revision);
    return written;
  }
}
