import type { MeshError } from "../../../api/actor/errors.ts";

/** Items in one request, unless they are too large for it. */
const BATCH = 4096;

/** The dependencies of {@link RelayQueue}. */
export interface RelayQueuePorts<Item> {
  send(items: readonly Item[]): Promise<unknown>;
  /** This item cannot be sent. Those after it still are. */
  onRefused(item: Item, error: MeshError): void;
  /** The other node did not answer, and everything that waited is dropped. */
  onBroken(): void;
}

/** Sends items to one node in order, one request at a time. The requests' timeout limits its length. */
export class RelayQueue<Item> {
  readonly #ports: RelayQueuePorts<Item>;
  #items: Item[] = [];
  #isSending = false;

  constructor(ports: RelayQueuePorts<Item>) {
    this.#ports = ports;
  }

  push(item: Item): void {
    this.#items.push(item);
    if (this.#isSending) return;
    this.#isSending = true;
    queueMicrotask(() => void this.#run());
  }

  async #run(): Promise<void> {
    try {
      while (this.#items.length > 0) await this.#send(this.#items.splice(0, BATCH));
    } catch {
      this.#items = [];
      this.#ports.onBroken();
    }
    this.#isSending = false;
  }

  async #send(items: readonly Item[]): Promise<void> {
    try {
      await this.#ports.send(items);
    } catch (error) {
      const { code } = error as MeshError;
      if (code !== "MESH_TOO_MUCH" && code !== "MESH_UNSUPPORTED_VALUE") throw error;
      if (items.length === 1) return this.#ports.onRefused(items[0], error as MeshError);
      await this.#send(items.slice(0, items.length >> 1));
      await this.#send(items.slice(items.length >> 1));
    }
  }
}
