/**
 * While a sector moves, its messages wait on the nodes that sent them. Its new node collects them before the agents
 * start, so that no later call can overtake them.
 */
import { pauseOn } from "../../../platform/promises.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import type { NodeGateway } from "./node-gateway.ts";
import type { SectorMap } from "./sector-map.ts";

const SEND_WAITING = "sector.sendWaiting";
/** The longest that a sector's start waits for another node, and the polling interval there, ms. */
const MAX_BARRIER_MS = 2_000;
const POLL_MS = 10;

/** Resolves when these nodes have sent their waiting messages for a sector that has this lease epoch. Never rejects. */
export type CollectWaiting = (
  sector: number,
  epoch: number,
  nodes: readonly string[],
) => Promise<unknown>;

/** Answers the requests of other nodes, and returns the function that makes this node's. */
export function arrivalBarrier(
  rpc: NodeRpc,
  gateway: NodeGateway,
  map: SectorMap,
  later: Scheduler,
): CollectWaiting {
  // The answer follows the messages on the same link.
  rpc.handlers[SEND_WAITING] = async (sector: number, epoch: number): Promise<void> => {
    let areSent: (() => boolean) | undefined;
    for (let waitedMs = 0; waitedMs < MAX_BARRIER_MS; waitedMs += POLL_MS) {
      if (map.hostOf(sector).epoch >= epoch) areSent ??= gateway.watchUnsent(sector);
      if (areSent?.()) return;
      await pauseOn(later, POLL_MS);
    }
  };
  // A node that is lost, silent or of version 0.4.0 must not keep the sector from starting.
  return (sector, epoch, nodes) =>
    Promise.allSettled(
      nodes.map((node) => rpc.ask(node, SEND_WAITING, [sector, epoch], MAX_BARRIER_MS)),
    );
}
