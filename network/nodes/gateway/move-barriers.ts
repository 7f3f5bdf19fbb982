/** Leases and messages travel separately. These requests make sure that the messages have arrived before a node acts on a lease. */
import { pauseOn } from "../../../platform/promises.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import type { NodeGateway } from "./node-gateway.ts";
import type { SectorMap } from "./sector-map.ts";

const SEND_WAITING = "sector.sendWaiting";
const RELEASE_NODE = "node.release";
/** The longest wait for another node, and the polling interval there, ms. */
const MAX_BARRIER_MS = 2_000;
const POLL_MS = 10;

/** Neither rejects: a node that is lost, silent or of version 0.4.0 must not hold up a start or a stop. */
export interface MoveBarriers {
  /**
   * Call before a sector starts under the lease `epoch`. Resolves when `nodes` have sent the messages that waited for
   * it, so that no later call overtakes them.
   */
  beforeArrival(sector: number, epoch: number, nodes: readonly string[]): Promise<unknown>;
  /**
   * Call when the node `key` has handed everything over. Resolves when `nodes` expect no more answers from it, or after
   * `limitMs`. They would otherwise fail those calls as uncertain when it leaves.
   */
  beforeLeaving(key: string, nodes: readonly string[], limitMs: number): Promise<unknown>;
}

/** Answers the requests of other nodes, and returns the functions that make this node's. */
export function moveBarriers(
  rpc: NodeRpc,
  gateway: NodeGateway,
  map: SectorMap,
  later: Scheduler,
): MoveBarriers {
  async function waitUntil(isDone: () => boolean): Promise<void> {
    for (let waitedMs = 0; waitedMs < MAX_BARRIER_MS && !isDone(); waitedMs += POLL_MS)
      await pauseOn(later, POLL_MS);
  }

  // The answer follows the messages on the same link.
  rpc.handlers[SEND_WAITING] = async (sector: number, epoch: number): Promise<void> => {
    await waitUntil(() => map.hostOf(sector).epoch >= epoch);
    await waitUntil(gateway.watchUnsent(sector));
  };
  rpc.handlers[RELEASE_NODE] = (key: string): Promise<void> =>
    waitUntil(() => !map.isHost(key) && !gateway.awaits(key));

  return {
    beforeArrival: (sector, epoch, nodes) =>
      Promise.allSettled(
        nodes.map((node) => rpc.ask(node, SEND_WAITING, [sector, epoch], MAX_BARRIER_MS)),
      ),
    beforeLeaving: (key, nodes, limitMs) =>
      Promise.allSettled(
        nodes.map((node) => rpc.ask(node, RELEASE_NODE, [key], Math.min(limitMs, MAX_BARRIER_MS))),
      ),
  };
}
