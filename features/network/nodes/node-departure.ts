import type { JoinedNode } from "../../../base/api/mesh/node-api.ts";
import type { JournalTail } from "../../../storage/journal/journal-tail.ts";
import type { HandoverPhase } from "./gateway/sector-migration.ts";
import type { LiveNodes } from "./live-nodes.ts";
import type { NodeParts } from "./node-parts.ts";
import type { NodePeers, Peer } from "./node-peers.ts";
import type { SectorStates } from "./replication/sector-states.ts";
import type { SectorHandovers } from "./sector-handovers.ts";
import type { SectorMoves } from "./sector-moves.ts";
import { stopFailure } from "./stop-failure.ts";

/** A node that answers no ping for this long is not receiving this node's messages, ms. */
const SILENT_MS = 2_500;

/** Dependencies of {@link NodeDeparture}. */
export interface NodeDeparturePorts
  extends NodeParts<"name" | "bus" | "endpoint" | "leases" | "config" | "clock" | "wait" | "log"> {
  /** This node's journal; undefined without a data directory. */
  readonly tail: JournalTail | undefined;
  readonly sectorStates: SectorStates;
  readonly handovers: SectorHandovers;
  readonly moves: SectorMoves;
  readonly peers: NodePeers;
  readonly liveNodes: LiveNodes;
  /** Checks the leases now, instead of at the next interval. */
  readonly poll: () => void;
  /** This node's current key. */
  readonly ownKey: () => string;
}

/** A node's stop: hands its sectors over, leaves the mesh, and reports what was not handed over. */
export class NodeDeparture {
  readonly #ports: NodeDeparturePorts;
  /**
   * Whether the stop is expected to hand the sectors over. It is not if it has no time to drain, or if the mesh is frozen
   * and the states stay in this node's journal.
   */
  #expectsHandover = false;
  /** The handovers that the stop should have finished, and did not. */
  #abandoned: readonly HandoverPhase[] = [];
  #hasUndelivered = false;

  constructor(ports: NodeDeparturePorts) {
    this.#ports = ports;
  }

  /** See {@link JoinedNode.leave}. */
  async leave(drainMs: number): Promise<void> {
    const { name, bus, endpoint, leases, config, handovers, tail, clock, poll } = this.#ports;
    const endMs = clock.nowMs() + drainMs;
    const isAlone = leases.nodes.every((node) => node.name === name);
    if (isAlone || endpoint.storeFailure() !== undefined) return;
    const isFrozen = config.current.frozen !== null;
    // A frozen mesh cannot drain. Other nodes get the states from this node's journal, if it has one.
    if (isFrozen && tail !== undefined) return;
    this.#expectsHandover = drainMs > 0 || isFrozen;
    if (!bus.connected) return;
    if (isFrozen) return handovers.handOverFrozen(endMs);
    handovers.deadlineMs = endMs;
    leases.drain();
    poll();
    await this.#untilHandedOver(endMs);
    if (this.#expectsHandover) await this.#giveTellsAway();
  }

  /** A tell that this node still holds would be lost with it, unless its agent stays where it has been sent. */
  async #giveTellsAway(): Promise<void> {
    const { endpoint, leases, peers, liveNodes, ownKey } = this.#ports;
    const staying = leases.nodes.filter(({ state }) => state === "alive").map(({ name }) => name);
    const successor = peers.all.find(({ name }) => staying.includes(name));
    if (successor !== undefined)
      await endpoint.barriers.giveTellsAway(ownKey(), liveNodes.keys, successor.key);
  }

  async #untilHandedOver(endMs: number): Promise<void> {
    const { endpoint, leases, moves, peers, liveNodes, clock, wait, log, ownKey } = this.#ports;
    while (clock.nowMs() < endMs) {
      // Also wait for unacknowledged messages in both directions, while this node can still handle them.
      const isFree = leases.held === 0 && moves.isIdle && endpoint.departedSends.isIdle;
      if (
        isFree &&
        endpoint.gateway.held === 0 &&
        endpoint.gateway.unfinishedInbound === 0 &&
        !peers.isSending
      ) {
        await endpoint.barriers.beforeLeaving(
          ownKey(),
          liveNodes.keys,
          Math.max(0, endMs - clock.nowMs()),
        );
        return;
      }
      // All nodes are stopping, so none can take the sectors. What is unfinished stays in each node's journal.
      if (moves.isIdle && !leases.hasSuccessor) {
        this.#expectsHandover = false;
        return;
      }
      await wait(10);
    }
    const { held: outbound, unfinishedInbound: inbound } = endpoint.gateway;
    if (this.#expectsHandover)
      log.warn(
        { sectors: leases.held, outbound, inbound },
        "the stop has reached its deadline before all sectors and messages were handed over",
      );
    // Sectors move through the shared store, so they may all have left although NATS carries nothing.
    const isSilent = ({ heardMs }: Peer): boolean => clock.nowMs() - heardMs > SILENT_MS;
    const isOwing = inbound > 0 && leases.held === 0;
    this.#hasUndelivered =
      this.#expectsHandover && leases.hasSuccessor && (isOwing || peers.all.some(isSilent));
  }

  /** See {@link JoinedNode.abandonMoves}. */
  abandonMoves(): void {
    const { endpoint, leases, handovers, moves, peers, tail } = this.#ports;
    moves.abandon();
    endpoint.migration.abandon();
    const unfinished = handovers.unfinished();
    if (unfinished.length === 0 || !leases.hasSuccessor) return;
    if (this.#expectsHandover) this.#abandoned = unfinished;
    // Stopping workers refuse their waiting calls. Do not send those refusals, so that the callers' nodes retry the
    // calls as they would after a crash.
    if (tail !== undefined) peers.mute();
  }

  /** See {@link JoinedNode.close}. `hasBegun`: the node's start has got as far as taking leases. */
  async close(hasBegun: boolean): Promise<void> {
    const { name, bus, endpoint, leases, sectorStates, tail, log } = this.#ports;
    // A node that was refused at join must not mark itself dead: the record under its name belongs to another node.
    const hasJoined = Number.isFinite(leases.validUntilMs);
    const isCopied = await sectorStates.close(hasBegun);
    if (bus.isStoreUp && hasJoined) await bus.write(leases.leaveWrite());
    await bus.close();
    // Nothing was left to hand over, because the next start discards this node's journal.
    if (endpoint.storeFailure() !== undefined) return;
    const hasJournal = tail !== undefined;
    const failure =
      hasJoined &&
      stopFailure({
        name,
        abandoned: this.#abandoned,
        hasUndelivered: this.#hasUndelivered,
        hasJournal,
        isCopied,
      });
    if (!failure) return;
    log.error({ error: failure.message }, "this node did not stop gracefully");
    throw failure;
  }
}
