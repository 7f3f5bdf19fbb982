import type { MeshError } from "../../../../base/api/actor/errors.ts";
import { BatchQueue } from "../../../../base/platform/batch-queue.ts";

/** Items in one request, unless they are too large for it. */
const BATCH = 4096;

/** The dependencies of {@link relayQueue}. */
export interface RelayQueuePorts<Item> {
  send(items: readonly Item[]): Promise<unknown>;
  /** This item cannot be sent. Those after it still are. */
  onRefused(item: Item, error: MeshError): void;
  /** The other node did not answer, and everything that waited is dropped. */
  onBroken(): void;
}

/** Sends items to one node in order, one request at a time. The requests' timeout limits its length. */
export function relayQueue<Item>(ports: RelayQueuePorts<Item>): BatchQueue<Item> {
  const onBroken = (): void => {
    queue.clear();
    ports.onBroken();
  };
  const queue = new BatchQueue<Item>((items) => send(ports, items).catch(onBroken), {
    maxWeight: BATCH,
  });
  return queue;
}

/** Halves a request that is too large or cannot be encoded, until it finds the item at fault. */
async function send<Item>(ports: RelayQueuePorts<Item>, items: readonly Item[]): Promise<void> {
  try {
    await ports.send(items);
  } catch (error) {
    const { code } = error as MeshError;
    if (code !== "MESH_TOO_MUCH" && code !== "MESH_UNSUPPORTED_VALUE") throw error;
    if (items.length === 1) return ports.onRefused(items[0], error as MeshError);
    await send(ports, items.slice(0, items.length >> 1));
    await send(ports, items.slice(items.length >> 1));
  }
}
