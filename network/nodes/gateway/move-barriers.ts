/** Leases and messages travel separately. These requests make sure that the messages have arrived before a node acts on a lease. */
import type { MeshError } from "../../../api/actor/errors.ts";
import type { Clock } from "../../../api/actor/ports.ts";
import { pauseOn } from "../../../platform/promises.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import type { NodeGateway } from "./node-gateway.ts";
import type { SectorMap } from "./sector-map.ts";

const SEND_WAITING = "sector.sendWaiting";
const RELEASE_NODE = "node.release";
/** The longest wait for another node's answer, and the polling interval there, ms. */
const MAX_BARRIER_MS = 2_000;
const POLL_MS = 10;
/** A node that is still sending its backlog says so after this long, ms. */
const REPORT_MS = 1_000;

/** Neither rejects: a node that is lost, silent or of version 0.4.0 must not hold up a start or a stop. */
export interface MoveBarriers {
  /**
   * Call before a sector starts under the lease `epoch`. Resolves when `nodes` have sent the messages that waited for
   * it, so that no later call overtakes them. Waits for a node for as long as it makes progress.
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
  clock: Clock,
): MoveBarriers {
  async function waitUntil(isDone: () => boolean, limitMs = MAX_BARRIER_MS): Promise<void> {
    for (let waitedMs = 0; waitedMs < limitMs && !isDone(); waitedMs += POLL_MS)
      await pauseOn(later, POLL_MS);
  }

  // The answer, which is the number of unsent messages, follows the sent ones on the same link.
  rpc.handlers[SEND_WAITING] = async (sector: number, epoch: number): Promise<number> => {
    const knowsHost = (): boolean => map.hostOf(sector).epoch >= epoch;
    await waitUntil(knowsHost, REPORT_MS);
    if (!knowsHost()) return Number.MAX_SAFE_INTEGER;
    const unsent = gateway.watchUnsent(sector);
    await waitUntil(() => unsent() === 0, REPORT_MS);
    return unsent();
  };
  rpc.handlers[RELEASE_NODE] = (key: string): Promise<void> =>
    waitUntil(() => !map.isHost(key) && !gateway.awaits(key));

  async function collect(node: string, sector: number, epoch: number): Promise<void> {
    const beganMs = clock.nowMs();
    const countArrived = (): number => gateway.inbound.early.countFrom(node, beganMs);
    for (let least = Number.POSITIVE_INFINITY; ; ) {
      const arrivedBefore = countArrived();
      const answer = await rpc
        .ask(node, SEND_WAITING, [sector, epoch], MAX_BARRIER_MS)
        .catch((error: MeshError) => {
          if (error.code !== "MESH_NODE_SILENT") throw error;
          return least;
        });
      const unsent = Number(answer);
      if (!(unsent > 0)) return;
      // On a slow link, the answer and this sector's messages wait behind the backlog of other sectors.
      const arrived = countArrived();
      const isArriving = arrived > 0 && arrived !== arrivedBefore;
      if (unsent >= least && !isArriving) return;
      least = Math.min(least, unsent);
    }
  }

  return {
    beforeArrival: (sector, epoch, nodes) =>
      Promise.allSettled(nodes.map((node) => collect(node, sector, epoch))),
    beforeLeaving: (key, nodes, limitMs) =>
      Promise.allSettled(
        nodes.map((node) => rpc.ask(node, RELEASE_NODE, [key], Math.min(limitMs, MAX_BARRIER_MS))),
      ),
  };
}
