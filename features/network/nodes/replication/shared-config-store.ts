import { MeshError } from "../../../../base/api/actor/errors.ts";
import { INITIAL_CONFIG, type SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import { CONFIG_KEY, type LeaseWritten } from "../leases/lease-records.ts";
import type { NodeBus } from "../transport/node-bus.ts";

/** Maximum attempts when other nodes keep winning the compare-and-set. */
const TRIES = 20;
/** Delay before a retry, so that the other node's winning write arrives here first, ms. */
const AGAIN_MS = 25;
/** Attempts at mesh startup, and the delay between them in ms. */
const START_TRIES = 30;
const START_AGAIN_MS = 1_000;

type Change = (config: SharedConfig) => Partial<SharedConfig> | undefined;

/**
 * The shared configuration: one record in the lease bucket that every node applies. Changes use compare-and-set, and
 * the loser of a race rereads and retries, so all changes are totally ordered.
 */
export class SharedConfigStore {
  readonly #bus: NodeBus;
  readonly #wait: (ms: number) => Promise<void>;
  readonly #applyConfig: (config: SharedConfig) => void;
  current: SharedConfig = INITIAL_CONFIG;
  #revision = 0;
  /** Whether the bucket's record is missing or older than this node's. */
  isLost = false;
  /** Number of buckets seen so far. It grows when the server loses its data. */
  #buckets = 0;

  constructor(
    bus: NodeBus,
    wait: (ms: number) => Promise<void>,
    applyConfig: (config: SharedConfig) => void,
  ) {
    this.#bus = bus;
    this.#wait = wait;
    this.#applyConfig = applyConfig;
  }

  /** Handles the record as read from the bucket. */
  onEntry(config: SharedConfig, revision: number): void {
    if (revision <= this.#revision) return;
    this.#revision = revision;
    // If the stored configuration is older than this node's, the bucket has lost data.
    this.isLost = config.number < this.current.number;
    if (this.isLost) return;
    this.current = config;
    this.#applyConfig(config);
  }

  /** The record was deleted or overwritten with something else. */
  onForeign(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
    this.isLost = this.current.number > 0;
  }

  /** The bucket was replaced. */
  onServerDataLoss(): void {
    this.#buckets++;
    this.#revision = 0;
    this.isLost = this.current.number > 0;
  }

  /** Rewrites the record if the bucket has lost it. */
  async renew(): Promise<void> {
    if (this.isLost && this.#bus.isStoreUp) await this.#write(this.current);
  }

  /**
   * Changes the configuration for all nodes. `change` returns undefined to leave it as it is. Rejects with
   * MESH_NODES_APART if the write fails.
   */
  async change(change: Change): Promise<SharedConfig> {
    for (let tries = 0; tries < TRIES && this.#bus.isStoreUp; tries++) {
      const before = this.current;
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
      `cannot reach the other nodes: no ${this.#bus.sharedStore === "postgres" ? "database" : "NATS server"} answers. Check the status before you retry`,
    );
  }

  /**
   * Like `change`, but retries, for mesh startup: a new NATS cluster stores nothing until it has elected a leader.
   * `change` must be idempotent.
   */
  async begin(change: Change): Promise<SharedConfig> {
    for (let tries = 1; ; tries++) {
      try {
        return await this.change(change);
      } catch (error) {
        if (tries === START_TRIES) throw error;
        await this.#wait(START_AGAIN_MS);
      }
    }
  }

  async #write(config: SharedConfig): Promise<LeaseWritten> {
    const write = { key: CONFIG_KEY, value: config, revision: this.#revision };
    const bucket = this.#buckets;
    const written = await this.#bus.write(write);
    // A revision from the old bucket would mask all writes to the new one.
    if (bucket !== this.#buckets) return { ok: false, why: "conflict" };
    if (written.ok) this.onEntry(config, written.revision);
    return written;
  }
}
