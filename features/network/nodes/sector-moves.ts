import type { JournalTail } from "../../../storage/journal/journal-tail.ts";
import { NEWER_RUNTIME } from "../../named/calls/code-features.ts";
import type { ArrivingStates } from "./arriving-states.ts";
import type { EndedAgents } from "./ended-agents.ts";
import type { ArrivalBarrier, ArrivalSources } from "./gateway/arrival-barrier.ts";
import type { LeaseChange } from "./leases/lease-change.ts";
import { keyOf } from "./leases/lease-records.ts";
import type { LiveNodes } from "./live-nodes.ts";
import type { NodeParts } from "./node-parts.ts";
import type { Peer } from "./node-peers.ts";
import type { RegistryGossip } from "./registry-gossip.ts";
import type { SectorStates } from "./replication/sector-states.ts";
import type { StoreFencePorts } from "./replication/store-fences.ts";
import { acquireSector } from "./replication/store-fences.ts";
import { hasNewerRecords } from "./rolling-upgrade.ts";
import type { SectorHandovers } from "./sector-handovers.ts";

/** How often a node with a sector to move checks whether the mesh has thawed, ms. */
const FROZEN_MS = 50;

/** Dependencies of {@link SectorMoves}. */
export interface SectorMovesPorts
  extends StoreFencePorts,
    NodeParts<"endpoint" | "leases" | "config" | "clock" | "wait" | "log"> {
  /** This node's journal; undefined without a data directory. */
  readonly tail: JournalTail | undefined;
  readonly sectorStates: SectorStates;
  readonly handovers: SectorHandovers;
  readonly endedAgents: EndedAgents;
  readonly arrivingStates: ArrivingStates;
  readonly liveNodes: LiveNodes;
  readonly rows: RegistryGossip;
  /** Has the registry rows of this node's agents published before their next interval. */
  readonly publishRowsSoon: () => void;
  /** Reports an incident of a sector to operators. */
  readonly report: (sector: number, text: string) => void;
  /** Whether this node has left the mesh. */
  readonly isClosed: () => boolean;
}

/** Starts, hands over and evicts sectors as their leases change. The moves of one sector run one at a time. */
export class SectorMoves {
  readonly #ports: SectorMovesPorts;
  /** By sector: the tail of its queue of moves. */
  readonly #queues = new Map<number, Promise<void>>();
  /** Sectors with a move that has begun. */
  readonly #moving = new Set<number>();
  /** By sector: how many times this node has lost the sector's lease. */
  readonly #lossCounts = new Map<number, number>();
  #copyClosed = Promise.resolve();
  #isAbandoned = false;

  constructor(ports: SectorMovesPorts) {
    this.#ports = ports;
  }

  /** Whether no move runs or waits. */
  get isIdle(): boolean {
    return this.#queues.size === 0;
  }

  /** Whether the workers are stopping, so that no sector can arrive or leave any more. */
  get isAbandoned(): boolean {
    return this.#isAbandoned;
  }

  /** Whether a move of the sector has begun and not ended. */
  isMoving(sector: number): boolean {
    return this.#moving.has(sector);
  }

  /** Ends the moves at their next step. */
  abandon(): void {
    this.#isAbandoned = true;
  }

  /** Closes this node's journal copy to new entries. Call it before dropping the peers, which reroutes the messages in flight. */
  onDeclaredDead(): void {
    this.#copyClosed = this.#ports.sectorStates.onDeclaredDead();
  }

  /** Routes the sectors of a node that has just been linked to that node. */
  onLinked({ incarnation }: Peer): void {
    const { endpoint, leases } = this.#ports;
    for (let leaseId = 0; leaseId < endpoint.topology.sectors; leaseId++)
      if (leases.hostOf(leaseId)?.incarnation === incarnation)
        this.#enqueue(leaseId, async () => this.#moved(leaseId));
  }

  /** Carries out a change of a lease. */
  onChange(change: Exclude<LeaseChange, { kind: "declared-dead" }>): void {
    const { endpoint, handovers, rows, sectorStates, publishRowsSoon } = this.#ports;
    const { leaseId } = change;
    if (leaseId === endpoint.topology.sectors) {
      if (change.kind === "to-give-up") handovers.releaseRole(leaseId);
      return;
    }
    if (change.kind === "lost")
      this.#lossCounts.set(leaseId, (this.#lossCounts.get(leaseId) ?? 0) + 1);
    const holds = this.#ownershipCheckOf(leaseId);
    switch (change.kind) {
      case "gained":
        this.#enqueue(leaseId, () => this.#takeOver(leaseId, change.epoch, holds));
        rows.repeat(leaseId);
        publishRowsSoon();
        break;
      case "renumbered":
        rows.repeat(leaseId);
        this.#enqueue(leaseId, async () => {
          if (endpoint.isHere(leaseId))
            endpoint.moved(leaseId, { node: undefined, epoch: change.epoch });
        });
        break;
      case "to-give-up":
        this.#enqueue(leaseId, () => handovers.handOver(leaseId, holds));
        break;
      case "lost":
        this.#onLost(leaseId);
        break;
      case "elsewhere":
        sectorStates.onRemote(leaseId);
        this.#enqueue(leaseId, async () => this.#moved(leaseId));
        break;
      default:
        change satisfies never;
    }
  }

  #onLost(leaseId: number): void {
    const { endpoint, handovers, sectorStates, clock, report } = this.#ports;
    report(
      leaseId,
      "another node has taken over this sector's lease: what this node has done in the sector since then is discarded",
    );
    handovers.onLost(leaseId);
    sectorStates.outdated.add(leaseId);
    sectorStates.journal?.onLeaseLost();
    endpoint.losses++;
    endpoint.losing++;
    endpoint.gateway.onSectorLost(leaseId);
    endpoint.events.onLost(leaseId);
    endpoint.operations.taken.onSectorLost(leaseId);
    endpoint.store?.release(leaseId);
    this.#enqueue(leaseId, async () => {
      try {
        // Wait until this node's journal copy is closed, so that the next holder does not find these agents stopped
        // in it.
        await this.#copyClosed;
        sectorStates.reconcile(leaseId, await endpoint.migration.evict(leaseId));
      } finally {
        // Count the loss a second time, to invalidate the calls that began while the sector's agents still ran
        // here.
        endpoint.losses++;
        endpoint.lostMs = clock.nowMs();
        endpoint.losing--;
      }
    });
  }

  /** Returns a function that tells whether this node has held the sector without interruption since this call. */
  #ownershipCheckOf(leaseId: number): () => boolean {
    const losses = this.#lossCounts.get(leaseId);
    return () =>
      !this.#isAbandoned &&
      this.#ports.leases.holds(leaseId) &&
      this.#lossCounts.get(leaseId) === losses;
  }

  async #takeOver(leaseId: number, epoch: number, holds: () => boolean): Promise<void> {
    const { endpoint, config, sectorStates, liveNodes } = this.#ports;
    const sources: ArrivalSources = {
      nodes: () => liveNodes.keys,
      lostJournals: sectorStates.lostMessagesOf(leaseId),
      // The other nodes do not act on a move while the mesh is frozen.
      isWanted: () => holds() && config.current.frozen === null,
    };
    const barrier = endpoint.barriers.beforeArrival(leaseId, epoch, sources);
    // This wait outlasts a freeze, in which no agent starts anyway.
    const senders = { nodes: sources.nodes, isWanted: holds };
    const earlierSends = endpoint.barriers.awaitEarlierSends(leaseId, epoch, senders);
    await this.#startSector(leaseId, epoch, holds, barrier, earlierSends).finally(() =>
      barrier.close(),
    );
  }

  async #startSector(
    leaseId: number,
    epoch: number,
    holds: () => boolean,
    barrier: ArrivalBarrier,
    earlierSends: Promise<void>,
  ): Promise<void> {
    const { endpoint, leases, tail, sectorStates, endedAgents, arrivingStates, report } =
      this.#ports;
    const location = leases.statesOf(leaseId);
    // A lost node's sector points at its journal, and a handover without states at nothing.
    const isHandover = typeof location === "number" || (location === undefined && !!tail);
    const [{ states, past, events }, ended] = await Promise.all([
      sectorStates.fetch(leaseId, holds),
      endedAgents.fetch(leaseId, isHandover),
    ]);
    if (holds() && hasNewerRecords(endpoint.topology, states)) {
      report(
        leaseId,
        "this sector cannot start on this node, because a later release wrote its states; start a node of that release",
      );
      leases.require(leaseId, NEWER_RUNTIME);
      return;
    }
    await acquireSector(this.#ports, leaseId, holds);
    if (!holds()) return;
    const settle = async (): Promise<boolean> => {
      if (states !== "own" && holds()) endpoint.events.beforeStart(leaseId, events);
      await barrier.collect();
      if (!(await sectorStates.settle(leaseId, holds))) return false;
      // A node may have been lost meanwhile, and its early messages dropped.
      await barrier.collect();
      return holds();
    };
    const onPlaced = (): void => {
      const nodes = (): string[] => this.#ports.liveNodes.keys;
      void endpoint.awaitListeners(endpoint.events.onStart(leaseId), nodes, holds);
      endpoint.gateway.onSectorBack(leaseId);
      endpoint.watches.onArrival(leaseId);
      arrivingStates.onPlaced(leaseId, states, ended.unrestored);
    };
    const tenure = { holds, settle, barrier, earlierSends, ended, onPlaced };
    await endpoint.takeOver(leaseId, epoch, states, tenure, past);
    arrivingStates.onArrival(leaseId, states, ended.unrestored);
  }

  /**
   * Tells the endpoint where a sector is. Reads the current leases, which may have changed since the move was queued.
   */
  #moved(leaseId: number): void {
    const { endpoint, leases, liveNodes } = this.#ports;
    if (leases.holds(leaseId)) return;
    const host = leases.hostOf(leaseId);
    // Make the host a peer first. Messages queued for a node are rerouted only when it is dropped as a peer.
    if (host !== undefined && !liveNodes.isLinked(keyOf(host))) liveNodes.updateLinks();
    const epoch = leases.epochOf(leaseId);
    endpoint.moved(leaseId, { node: host && keyOf(host), epoch });
  }

  #enqueue(sector: number, act: () => Promise<void>): void {
    const before = this.#queues.get(sector) ?? Promise.resolve();
    const after = before
      .then(() => this.#untilThawed())
      .then(() => {
        this.#moving.add(sector);
        return act().finally(() => this.#moving.delete(sector));
      })
      .catch((error) => {
        if (this.#isAbandoned) return;
        this.#ports.log.error(
          { sector: sector + 1, error: String(error) },
          "sector migration failed",
        );
      });
    this.#queues.set(sector, after);
    after.then(() => {
      if (this.#queues.get(sector) === after) this.#queues.delete(sector);
    });
  }

  /** No sector moves while the mesh is frozen, because its agents could neither drain nor start. */
  async #untilThawed(): Promise<void> {
    const { config, wait, isClosed } = this.#ports;
    while (config.current.frozen !== null && !isClosed()) await wait(FROZEN_MS);
  }
}
