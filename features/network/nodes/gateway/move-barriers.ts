/** Leases and messages travel separately. These requests make sure that the messages have arrived before a node acts on a lease. */
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import type { NodeRpc } from "../transport/node-rpc.ts";
import { ArrivalBarrier, type ArrivalSources } from "./arrival-barrier.ts";
import type { DepartedSends } from "./departed-sends.ts";
import type { NodeGateway } from "./node-gateway.ts";
import { CHECK_MS, SectorBacklog, type SendProgress } from "./sector-backlog.ts";
import type { SectorMap } from "./sector-map.ts";

const SEND_WAITING = "sector.sendWaiting";
const AWAIT_SENDS = "sector.awaitSends";
const RELEASE_NODE = "node.release";
const ADOPT_TELLS = "node.adoptTells";
/** The longest time for which a leaving node tries to give its tells away, ms. */
const GIVE_AWAY_MS = 1_000;
/** The longest wait for another node's answer when this node leaves, ms. */
const MAX_BARRIER_MS = 2_000;
/** The time after which a request for an arriving sector is repeated, ms. On a slow link, the answer waits behind the backlog. */
const REPEAT_MS = 60_000;
/** A node that is still sending its backlog says so after this long, ms. */
const REPORT_MS = 1_000;

/** A lost node's plain tells have ended with it, and its stored ones follow its journal. */
const NO_JOURNALS: ArrivalSources["lostJournals"] = {
  hasUnread: () => false,
  read: async () => [],
};

/** Dependencies of {@link moveBarriers}. */
export interface MoveBarriersPorts {
  readonly rpc: NodeRpc;
  readonly gateway: NodeGateway;
  readonly map: SectorMap;
  readonly departedSends: DepartedSends;
  readonly later: Scheduler;
  readonly thread: ThreadContext;
}

/** The barriers that a node waits at when a sector arrives, and when the node leaves. */
export interface MoveBarriers {
  /** Call when this node has gained a sector under the lease `epoch`. Asks the other nodes at once. */
  beforeArrival(sector: number, epoch: number, sources: ArrivalSources): ArrivalBarrier;
  /**
   * Call at the same time. Resolves when what the sector's fixed agents have sent from other nodes has arrived: see
   * `departed-sends.ts`. Never rejects.
   */
  awaitEarlierSends(
    sector: number,
    epoch: number,
    sources: Omit<ArrivalSources, "lostJournals">,
  ): Promise<void>;
  /**
   * Call when the node `key` has handed everything over. Resolves when `nodes` expect no more answers from it, or after
   * `limitMs`. They would otherwise fail those calls as uncertain when it leaves. Never rejects.
   */
  beforeLeaving(key: string, nodes: readonly string[], limitMs: number): Promise<unknown>;
  /**
   * Call when the node `key` can wait no longer for its tells to be handled. Resolves when `nodes` have taken charge of them, or
   * after a second. `successor` takes those whose sector has no host. Never rejects.
   */
  giveTellsAway(key: string, nodes: readonly string[], successor: string): Promise<void>;
}

/** Answers the requests of other nodes, and returns the functions that make this node's. */
export function moveBarriers(ports: MoveBarriersPorts): MoveBarriers {
  const { rpc, gateway, map, departedSends, later, thread } = ports;
  /** By sector: the messages that a node has asked for, until they are sent. */
  const requested = new Map<number, { epoch: number; unsent: SectorBacklog }>();

  async function waitUntil(isDone: () => boolean, limitMs = MAX_BARRIER_MS): Promise<void> {
    for (let waitedMs = 0; waitedMs < limitMs && !isDone(); waitedMs += CHECK_MS)
      await pauseOn(later, CHECK_MS);
  }

  function progressOf(sector: number, epoch: number, hasStarted: boolean): SendProgress {
    if (map.hostOf(sector).epoch < epoch) return "sending";
    let request = requested.get(sector);
    // The sector has moved on, and its next node asks again.
    if (request !== undefined && request.epoch > epoch) return "sent";
    if (request?.epoch !== epoch)
      request = { epoch, unsent: new SectorBacklog(thread, gateway, sector) };
    const progress = request.unsent.check(hasStarted);
    if (progress === "sent") requested.delete(sector);
    else requested.set(sector, request);
    return progress;
  }

  // The answer follows the sent messages on the same link.
  rpc.handlers[SEND_WAITING] = async (sector: number, epoch: number, hasStarted: boolean) => {
    let progress: SendProgress = "sending";
    await waitUntil(() => {
      progress = progressOf(sector, epoch, hasStarted);
      return progress === "sent";
    }, REPORT_MS);
    return progress;
  };
  rpc.handlers[AWAIT_SENDS] = async (sector: number, epoch: number): Promise<SendProgress> => {
    // This node learns the new epoch only after the sector's agents have stopped here.
    const isSent = (): boolean => map.hostOf(sector).epoch >= epoch && !departedSends.has(sector);
    await waitUntil(isSent, REPORT_MS);
    return isSent() ? "sent" : "sending";
  };
  rpc.handlers[RELEASE_NODE] = (key: string): Promise<void> =>
    waitUntil(() => !map.isHost(key) && !gateway.awaits(key));
  rpc.handlers[ADOPT_TELLS] = (key: string): void => gateway.inbound.adoptTells(key);

  return {
    beforeArrival(sector, epoch, sources) {
      const ask = (node: string, hasStarted: boolean): Promise<SendProgress> =>
        rpc.ask(
          node,
          SEND_WAITING,
          [sector, epoch, hasStarted],
          REPEAT_MS,
        ) as Promise<SendProgress>;
      return new ArrivalBarrier({ ...sources, ask, later });
    },
    awaitEarlierSends(sector, epoch, sources) {
      const ask = (node: string): Promise<SendProgress> =>
        rpc.ask(node, AWAIT_SENDS, [sector, epoch], REPEAT_MS) as Promise<SendProgress>;
      return new ArrivalBarrier({
        ...sources,
        lostJournals: NO_JOURNALS,
        ask,
        later,
      }).collectRest();
    },
    beforeLeaving: (key, nodes, limitMs) =>
      Promise.allSettled(
        nodes.map((node) => rpc.ask(node, RELEASE_NODE, [key], Math.min(limitMs, MAX_BARRIER_MS))),
      ),
    async giveTellsAway(key, nodes, successor) {
      const hasTells = gateway.giveTellsAway(successor);
      const { clock } = thread.ports;
      const endMs = clock.nowMs() + GIVE_AWAY_MS;
      // Each request covers only the tells that have arrived before it.
      while (hasTells() && clock.nowMs() < endMs) {
        for (const node of nodes) rpc.ask(node, ADOPT_TELLS, [key], GIVE_AWAY_MS).catch(() => {});
        await pauseOn(later, CHECK_MS);
      }
    },
  };
}
