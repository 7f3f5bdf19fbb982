/**
 * Membership of one node: holds sector leases, runs the sectors it holds, keeps a link to every other node and
 * publishes status. `sector-leases.ts` and `node-link.ts` make the decisions; this file carries them out.
 */

import type {
  JoinedNode,
  LostNode,
  NodeCode,
  NodeOptions,
  NodeOutage,
  NodesStatus,
  RestoreCheck,
  SharedConfig,
} from "../../api/mesh/node-api.ts";
import { addressOf } from "../../coordination/topology/address.ts";
import { isSameSize } from "../../coordination/topology/spawn-capacity.ts";
import { coordinatorOf } from "../../coordination/topology/topology.ts";
import { NEWER_RUNTIME } from "../../named/calls/code-features.ts";
import { pauseOn } from "../../platform/promises.ts";
import type { JournalTail } from "../../storage/journal/journal-tail.ts";
import { ArrivingStates } from "./arriving-states.ts";
import { Availability } from "./availability.ts";
import { EndedAgents } from "./ended-agents.ts";
import type { ArrivalBarrier } from "./gateway/arrival-barrier.ts";
import type { PeerState } from "./gateway/part-faults.ts";
import type { HandoverPhase } from "./gateway/sector-migration.ts";
import { discoverNodes, refuseIncompatible, refuseUntrusted } from "./leases/join-checks.ts";
import type { LeaseChange } from "./leases/lease-change.ts";
import type { AgendaSlot, LeaseRecord, LeaseWrite, NodeRecord } from "./leases/lease-records.ts";
import { agendaIndexOf, CONFIG_KEY, keyOf, nodeKey, ORCHESTRATOR } from "./leases/lease-records.ts";
import { SectorLeases } from "./leases/sector-leases.ts";
import { SharedAgenda } from "./leases/shared-agenda.ts";
import { beginMesh, type MeshStartPorts, shapeOf } from "./mesh-start.ts";
import type { NodeParts } from "./node-parts.ts";
import { NodePeers, type Peer } from "./node-peers.ts";
import { nodesStatus } from "./nodes-status.ts";
import { RegistryGossip } from "./registry-gossip.ts";
import { SectorStates } from "./replication/sector-states.ts";
import { SharedConfigStore } from "./replication/shared-config-store.ts";
import { acquireSector } from "./replication/store-fences.ts";
import { codeView, hasNewerRecords } from "./rolling-upgrade.ts";
import { SectorHandovers } from "./sector-handovers.ts";
import { stopFailure } from "./stop-failure.ts";

/** Checks of leases and links per lease period. */
const CHECKS_PER_LEASE = 16;
/** Maximum interval between checks, ms. */
const MAX_CHECK_MS = 250;
/**
 * Interval for publishing the registry rows of local agents, ms. Other nodes are then up to date within a second,
 * including polling and transit.
 */
const ROWS_MS = 500;
/** Interval for the other status gossip, ms. */
const GOSSIP_MS = 1_000;
/** Delay before registry rows are first published after gaining a sector or meeting a node, ms. */
const FIRST_ROWS_MS = 100;
/** How long a joining node waits for all sectors to run, here or elsewhere, ms. */
const JOIN_MS = 60_000;
/** A node that answers no ping for this long is not receiving this node's messages, ms. */
const SILENT_MS = 2_500;
/** How often a node with a sector to move checks whether the mesh has thawed, ms. */
const FROZEN_MS = 50;

/** Dependencies of {@link membership}. */
export interface MembershipPorts
  extends NodeParts<"name" | "bus" | "endpoint" | "clock" | "later" | "soon" | "log">,
    Pick<MeshStartPorts, "cut" | "isFresh" | "onLoss"> {
  readonly options: Required<
    Pick<NodeOptions, "leaseMs" | "expected" | "patienceMs" | "drainMs" | "frames">
  > &
    Pick<NodeOptions, "upgradeDelayMs">;
  /** Different at each start. */
  readonly incarnation: string;
  /** This node's journal; undefined without a data directory. */
  readonly tail: JournalTail | undefined;
  /** This node's kinds, as it publishes them. Undefined in a mesh without named agents. */
  readonly kinds?: (() => NodeCode["kinds"]) | undefined;
  /**
   * Publishes this node's kinds. Called before the node announces itself, so that others know at once what it can run.
   */
  readonly publishKinds?: () => Promise<void> | undefined;
  /** Called when the shared configuration changes. */
  readonly onConfig: (config: SharedConfig) => void;
  /** Called when this node stops or resumes serving. */
  readonly onOutage?: (outage: NodeOutage | undefined) => void;
  /** Called when this node was declared dead, and continues under a new key. */
  readonly onRejoined?: (formerKey: string) => void;
}

/** This process's membership in a multi-node mesh. */
export function membership(ports: MembershipPorts): JoinedNode {
  /** By sector: the tail of its queue of moves, which run one at a time. */
  const moves = new Map<number, Promise<void>>();
  /** Sectors with a move that has begun. */
  const moving = new Set<number>();
  /** By sector: how many times this node has lost the sector's lease. */
  const leaseLossCounts = new Map<number, number>();
  /** Keys of nodes that are leaving gracefully. */
  const leaving = new Set<string>();
  /** The lost nodes, by name. */
  const lost = new Map<string, LostNode>();
  let onDeclaredDead = Promise.resolve();
  /** Number of buckets of lease records seen so far. It grows when the server loses its data. */
  let buckets = 0;
  /** This node's key (name and incarnation) at the last poll. */
  let polledKey: string | undefined;
  let rowsAtMs = 0;
  let gossipAtMs = 0;
  let hasBegun = false;
  let wasObsolete = false;
  let stopped = false;
  /** The workers are stopping, so no sector can arrive or leave any more. */
  let areMovesAbandoned = false;
  /**
   * Whether the current stop is expected to hand the sectors over. It is not if it has no time to drain, or if the mesh
   * is frozen and the states stay in this node's journal.
   */
  let expectsHandover = false;
  /** The handovers that the stop should have finished, and did not. */
  let abandoned: readonly HandoverPhase[] = [];
  let hasUndelivered = false;
  let cancel = (): void => {};
  const { name, bus, endpoint, clock, later, log, options, tail, onLoss } = ports;
  const { sectors } = endpoint.topology;
  const size = shapeOf(endpoint.topology);
  /** By lease key, until the start: where the states are. Includes the sectors that only an earlier shape had. */
  const storedStates = new Map<string, LeaseRecord["states"]>();
  const wait = (ms: number): Promise<void> => pauseOn(later, ms);
  const config = new SharedConfigStore(bus, wait, ports.onConfig);
  const leases = new SectorLeases({
    ...options,
    name,
    incarnation: ports.incarnation,
    sectors,
    messaging: bus.messaging,
    code: ports.kinds && codeView(name, ports.kinds, () => config.current),
  });
  const parts = { ...ports, config, leases, store: endpoint.store, wait, write: writeLease };
  const agenda = new SharedAgenda({
    ...parts,
    writer: () => (leases.holds(sectors) && !stopped ? ownKey() : undefined),
  });
  endpoint.agenda = agenda;
  const arrivingStates = new ArrivingStates({ ...parts, drainMs: options.drainMs, isSettled });
  const availability = new Availability({ ...ports, arrivingStates }, leases);
  const sectorStates = new SectorStates({ ...parts, patienceMs: options.patienceMs, report });
  const handovers = new SectorHandovers({
    ...parts,
    sectorStates,
    drainMs: options.drainMs,
    report,
    onHalted: (sector) => endedAgents.report(sector),
  });
  const peers = new NodePeers({
    ...ports,
    frames: options.frames,
    incarnation: () => leases.incarnation,
    onLinked,
  });
  const rows = new RegistryGossip({
    ...parts,
    latencyTo: (host) => peers.get(keyOf(host))?.link.clock?.boundMs ?? 0,
  });
  const endedAgents = new EndedAgents({
    ...parts,
    nodes: peerKeys,
    canRestore: () => arrivingStates.hasPassed,
  });
  endpoint.rpc.linkBytes = () => bus.maxBytes;
  endpoint.watches.nodes = peerKeys;
  endpoint.operations.peers = peerStates;

  function peerStates(): Map<string, PeerState> {
    const seen = new Map(leases.nodes.map((node) => [node.name, node]));
    return new Map(
      peers.all.map(({ key, name: other, heardMs, link }) => {
        const { changedMs = 0, leaseMs = 0 } = seen.get(other) ?? {};
        const roundTripMs = 2 * (link.clock?.boundMs ?? 0);
        return [key, { heardMs, leaseEndMs: changedMs + leaseMs, roundTripMs }];
      }),
    );
  }

  /** Tells the workers until when they may begin acts. */
  function publishLease(): void {
    // A node that is expected or was lost may have started unseen, and have taken over.
    const isAlone =
      options.expected <= 1 &&
      lost.size + peers.all.length + leases.incompatible.length === 0 &&
      leases.held === sectors &&
      leases.nodes.every((node) => node.name === name);
    const untilMs = isAlone ? Number.POSITIVE_INFINITY : leases.validUntilMs;
    // The lease of a new incarnation does not cover the lost sectors that still run here.
    endpoint.operations.lease.set(endpoint.losing > 0 ? Number.NEGATIVE_INFINITY : untilMs);
  }

  function peerKeys(): string[] {
    return peers.all.map(({ key }) => key);
  }

  function onForeign(key: string, revision: number): void {
    const slot = agendaIndexOf(key);
    if (slot !== undefined) agenda.onForeign(slot, revision);
    else if (key === CONFIG_KEY) config.onForeign(revision);
    else leases.onForeign(key, revision, clock.nowMs());
  }

  function isSettled(): boolean {
    if (config.current.frozen !== null) return true;
    // Wait for replication, so that other nodes can recover everything this node acknowledges.
    if (moves.size > 0 || sectorStates.journal?.copy.isCaughtUp === false) return false;
    // After a full stop, the earlier nodes' waiting calls and dead letters come before this node's first call.
    if (tail !== undefined && leases.held === sectors && orphanedJournals().length > 0)
      return false;
    return areOtherSectorsRunning();
  }

  /** Whether each sector that this node does not hold runs on another node. */
  function areOtherSectorsRunning(): boolean {
    for (let sector = 0; sector < sectors; sector++) {
      if (leases.holds(sector)) continue;
      if (leases.hostOf(sector) === undefined || !endpoint.rows.isKnown(sector)) return false;
    }
    return true;
  }

  /** Marks the lost nodes as taken over, once nothing of theirs is left without a node. */
  function noteTakeovers(): void {
    const open = [...lost.values()].filter(({ isTakenOver }) => !isTakenOver);
    if (open.length === 0 || moves.size > 0) return;
    if (orphanedJournals().length > 0 || !areOtherSectorsRunning()) return;
    for (const node of open) lost.set(node.name, { ...node, isTakenOver: true });
  }

  function orphanedJournals(): string[] {
    return Object.entries(config.current.journals ?? {}).flatMap(
      ([log, { node, incarnation, isHeir }]) =>
        isHeir || !leases.isUp(node, incarnation) ? log : [],
    );
  }

  /** Whether the mesh has changed its shape while this node was paused or cut off. The node must then claim nothing. */
  function isObsolete(): boolean {
    const isOther = !isSameSize(config.current.size ?? size, size);
    if (isOther && !wasObsolete)
      log.error({}, "the mesh now has another maxActive or topology: restart this node");
    wasObsolete = isOther;
    return isOther;
  }

  function run(): void {
    if (stopped) return;
    poll();
    const everyMs = Math.min(MAX_CHECK_MS, options.leaseMs / CHECKS_PER_LEASE);
    cancel = later(everyMs, () => run());
  }

  function poll(): void {
    const nowMs = clock.nowMs();
    handovers.retryDue(nowMs);
    availability.poll(nowMs);
    if (isObsolete() || endpoint.storeFailure() !== undefined) return;
    for (const write of leases.tick(nowMs)) writeLease(write);
    handovers.writeReleases();
    changed();
    sectorStates.poll();
    openLink();
    noteTakeovers();
    arrivingStates.poll();
    reportEndedAgents();
    peers.tick(nowMs);
    const formerKey = polledKey ?? ownKey();
    polledKey = ownKey();
    if (formerKey !== polledKey) ports.onRejoined?.(formerKey);
    if (nowMs >= rowsAtMs) {
      rowsAtMs = nowMs + ROWS_MS;
      endpoint.sweep();
      // A new peer gets all rows anyway. At this node's shutdown they show agents as stopped that continue elsewhere.
      if (peers.all.length > 0 && !areMovesAbandoned) rows.broadcast(nowMs);
    }
    if (nowMs < gossipAtMs) return;
    gossipAtMs = nowMs + GOSSIP_MS;
    if (bus.connected) endpoint.sendGossip(peerKeys());
    if (leases.holds(sectors)) config.renew();
  }

  function reportEndedAgents(): void {
    // The agents that this node stops at its shutdown continue on other nodes.
    if (areMovesAbandoned) return;
    for (let sector = 0; sector < sectors; sector++)
      if (leases.holds(sector) && endpoint.isHere(sector) && !sectorStates.outdated.has(sector))
        endedAgents.report(sector);
  }

  function writeLease(write: LeaseWrite): void {
    const bucket = buckets;
    bus.write(write).then((written) => {
      // A write to a bucket that has since been replaced is lost, and its revision would mask the new bucket's.
      const known = bucket === buckets ? written : ({ ok: false, why: "unknown" } as const);
      leases.onWritten(write, known, clock.nowMs());
      changed();
    });
  }

  function changed(): void {
    // Ignore changes until startup has prepared the lease records. Until then they may belong to an earlier run.
    if (!hasBegun) return;
    for (const change of leases.takeChanges()) onChange(change);
    publishLease();
  }

  function onChange(change: LeaseChange): void {
    if (change.kind === "declared-dead") {
      log.warn(
        { node: name },
        "the other nodes declared this node dead; it rejoins under a new incarnation",
      );
      endpoint.operations.onDeclaredDead();
      // Close this node's journal copy to new entries first, because dropping a peer reroutes the messages in flight to
      // it.
      onDeclaredDead = sectorStates.onDeclaredDead();
      peers.dropAll();
      return;
    }
    const { leaseId } = change;
    if (leaseId === sectors) {
      if (change.kind === "to-give-up") handovers.releaseRole(leaseId);
      return;
    }
    if (change.kind === "lost")
      leaseLossCounts.set(leaseId, (leaseLossCounts.get(leaseId) ?? 0) + 1);
    const holds = ownershipCheckOf(leaseId);
    switch (change.kind) {
      case "gained":
        enqueueMove(leaseId, () => takeOver(leaseId, change.epoch, holds));
        // Publish the state of its agents soon.
        rows.repeat(leaseId);
        rowsAtMs = Math.min(rowsAtMs, clock.nowMs() + FIRST_ROWS_MS);
        break;
      case "renumbered":
        rows.repeat(leaseId);
        enqueueMove(leaseId, async () => {
          if (endpoint.isHere(leaseId))
            endpoint.moved(leaseId, { node: undefined, epoch: change.epoch });
        });
        break;
      case "to-give-up":
        enqueueMove(leaseId, () => handovers.handOver(leaseId, holds));
        break;
      case "lost": {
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
        endpoint.operations.taken.onSectorLost(leaseId);
        endpoint.store?.release(leaseId);
        enqueueMove(leaseId, async () => {
          try {
            // Wait until this node's journal copy is closed, so that the next holder does not find these agents stopped
            // in it.
            await onDeclaredDead;
            sectorStates.reconcile(leaseId, await endpoint.migration.evict(leaseId));
          } finally {
            // Count the loss a second time, to invalidate the calls that began while the sector's agents still ran
            // here.
            endpoint.losses++;
            endpoint.lostMs = clock.nowMs();
            endpoint.losing--;
          }
        });
        break;
      }
      case "elsewhere":
        sectorStates.onRemote(leaseId);
        enqueueMove(leaseId, async () => moved(leaseId));
        break;
      default:
        change satisfies never;
    }
  }

  /** Returns a function that tells whether this node has held the sector without interruption since this call. */
  function ownershipCheckOf(leaseId: number): () => boolean {
    const losses = leaseLossCounts.get(leaseId);
    return () =>
      !areMovesAbandoned && leases.holds(leaseId) && leaseLossCounts.get(leaseId) === losses;
  }

  function report(sector: number, text: string): void {
    onLoss(addressOf(endpoint.topology, coordinatorOf(endpoint.topology, sector)), text);
  }

  async function takeOver(leaseId: number, epoch: number, holds: () => boolean): Promise<void> {
    const barrier = endpoint.barriers.beforeArrival(leaseId, epoch, {
      nodes: peerKeys,
      lostJournals: sectorStates.lostMessagesOf(leaseId),
      // The other nodes do not act on a move while the mesh is frozen.
      isWanted: () => holds() && config.current.frozen === null,
    });
    await startSector(leaseId, epoch, holds, barrier).finally(() => barrier.close());
  }

  async function startSector(
    leaseId: number,
    epoch: number,
    holds: () => boolean,
    barrier: ArrivalBarrier,
  ): Promise<void> {
    const location = leases.statesOf(leaseId);
    // A lost node's sector points at its journal, and a handover without states at nothing.
    const isHandover = typeof location === "number" || (location === undefined && !!tail);
    const [{ states, past }, ended] = await Promise.all([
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
    await acquireSector(parts, leaseId, holds);
    if (!holds()) return;
    const settle = async (): Promise<boolean> => {
      await barrier.collect();
      if (!(await sectorStates.settle(leaseId, holds))) return false;
      // A node may have been lost meanwhile, and its early messages dropped.
      await barrier.collect();
      return holds();
    };
    const onPlaced = (): void => {
      endpoint.gateway.onSectorBack(leaseId);
      endpoint.watches.onArrival(leaseId);
    };
    const tenure = { holds, settle, barrier, ended, onPlaced };
    await endpoint.takeOver(leaseId, epoch, states, tenure, past);
    arrivingStates.onArrival(leaseId, states, ended.unrestored);
  }

  /**
   * Tells the endpoint where a sector is. Reads the current leases, which may have changed since the move was queued.
   */
  function moved(leaseId: number): void {
    if (leases.holds(leaseId)) return;
    const host = leases.hostOf(leaseId);
    // Make the host a peer first. Messages queued for a node are rerouted only when it is dropped as a peer.
    if (host !== undefined && peers.get(keyOf(host)) === undefined) openLink();
    const epoch = leases.epochOf(leaseId);
    endpoint.moved(leaseId, { node: host && keyOf(host), epoch });
  }

  function enqueueMove(sector: number, act: () => Promise<void>): void {
    const before = moves.get(sector) ?? Promise.resolve();
    const after = before
      .then(() => untilThawed())
      .then(() => {
        moving.add(sector);
        return act().finally(() => moving.delete(sector));
      })
      .catch((error) => {
        if (areMovesAbandoned) return;
        log.error({ sector: sector + 1, error: String(error) }, "sector migration failed");
      });
    moves.set(sector, after);
    after.then(() => {
      if (moves.get(sector) === after) moves.delete(sector);
    });
  }

  /** No sector moves while the mesh is frozen, because its agents could neither drain nor start. */
  async function untilThawed(): Promise<void> {
    while (config.current.frozen !== null && !stopped) await wait(FROZEN_MS);
  }

  /** Keeps a link to each live node. */
  function openLink(): void {
    const alive = new Set<string>();
    const { nodes } = leases;
    for (const node of nodes) {
      if (node.name === name) continue;
      const key = keyOf({ node: node.name, incarnation: node.incarnation });
      alive.add(key);
      lost.delete(node.name);
      peers.openLink(key, node);
    }
    for (const peer of peers.all) {
      if (alive.has(peer.key)) continue;
      // A node that left gracefully is not reported as lost.
      if (!leaving.delete(nodeKey(peer.name)))
        lost.set(peer.name, { name: peer.name, sinceMs: clock.nowMs(), isTakenOver: false });
      peers.dropPeer(peer.key);
    }
  }

  function onLinked({ key, incarnation }: Peer): void {
    endedAgents.onLinked(key);
    for (let leaseId = 0; leaseId < sectors; leaseId++)
      if (leases.hostOf(leaseId)?.incarnation === incarnation)
        enqueueMove(leaseId, async () => moved(leaseId));
    rows.repeatAll();
    rowsAtMs = Math.min(rowsAtMs, clock.nowMs() + FIRST_ROWS_MS);
  }

  function ownKey(): string {
    return keyOf({ node: name, incarnation: leases.incarnation });
  }

  return {
    /** Joins the mesh, and waits until every sector runs on some node. Resolves anyway after a timeout. */
    async join(signal?: AbortSignal): Promise<void> {
      rows.listen();
      await bus.watch({
        onEntry: (key, value, revision) => {
          // A signed record belongs to another mesh, since this node does not sign.
          if ("seal" in value) return onForeign(key, revision);
          if (key === CONFIG_KEY) return config.onEntry(value as SharedConfig, revision);
          const slot = agendaIndexOf(key);
          if (slot !== undefined) return agenda.onEntry(slot, value as AgendaSlot, revision);
          const record = value as NodeRecord | LeaseRecord;
          if ("state" in record && record.state === "draining") leaving.add(key);
          if ("state" in record && record.state === "alive") leaving.delete(key);
          if (!hasBegun && "epoch" in record) storedStates.set(key, record.states);
          leases.onEntry(key, record, revision, clock.nowMs());
          changed();
        },
        onForeign,
        onServerDataLoss: (madeMs) => {
          buckets++;
          leases.onServerDataLoss(madeMs, clock.nowMs());
          config.onServerDataLoss();
          agenda.onServerDataLoss();
          if (hasBegun) sectorStates.onServerDataLoss();
        },
        onConnection: (connected) => {
          // Write nothing before startup has finished, or this node would mistake its own record for that of another
          // node with the same name.
          if (!hasBegun) return;
          sectorStates.connected(connected);
          if (connected) poll();
        },
      });
      await discoverNodes(leases, clock, wait);
      await beginMesh({ ...parts, size, storedStates });
      await ports.publishKinds?.();
      await sectorStates.restoreFromDisk();
      // Before sending anything, find out which journal entries other nodes have taken over.
      await sectorStates.journal?.copy.open();
      hasBegun = true;
      changed();
      run();
      sectorStates.trimIdleLogs();
      const endMs = clock.nowMs() + Math.max(JOIN_MS, options.patienceMs + options.leaseMs * 4);
      while (clock.nowMs() < endMs) {
        signal?.throwIfAborted();
        refuseUntrusted(leases);
        refuseIncompatible(leases);
        const failure = endpoint.storeFailure();
        if (failure !== undefined) throw failure;
        if (isSettled()) return;
        await wait(10);
      }
    },

    checkRestores(check: RestoreCheck, signal?: AbortSignal): Promise<void> {
      return arrivingStates.checkAtStart(check, signal);
    },

    onStarted(): void {
      endedAgents.hasStarted = true;
    },

    async leave(drainMs: number): Promise<void> {
      const endMs = clock.nowMs() + drainMs;
      const isAlone = leases.nodes.every((node) => node.name === name);
      if (isAlone || endpoint.storeFailure() !== undefined) return;
      const isFrozen = config.current.frozen !== null;
      // A frozen mesh cannot drain. Other nodes get the states from this node's journal, if it has one.
      if (isFrozen && tail !== undefined) return;
      expectsHandover = drainMs > 0 || isFrozen;
      if (!bus.connected) return;
      if (isFrozen) return handovers.handOverFrozen(endMs);
      handovers.deadlineMs = endMs;
      leases.drain();
      poll();
      while (clock.nowMs() < endMs) {
        // Also wait for unacknowledged messages in both directions, while this node can still handle them.
        const isFree = leases.held === 0 && moves.size === 0;
        if (
          isFree &&
          endpoint.gateway.held === 0 &&
          endpoint.gateway.unfinishedInbound === 0 &&
          !peers.isSending
        ) {
          await endpoint.barriers.beforeLeaving(
            ownKey(),
            peerKeys(),
            Math.max(0, endMs - clock.nowMs()),
          );
          return;
        }
        // All nodes are stopping, so none can take the sectors. What is unfinished stays in each node's journal.
        if (moves.size === 0 && !leases.hasSuccessor) {
          expectsHandover = false;
          return;
        }
        await wait(10);
      }
      const { held: outbound, unfinishedInbound: inbound } = endpoint.gateway;
      if (expectsHandover)
        log.warn(
          { sectors: leases.held, outbound, inbound },
          "the stop has reached its deadline before all sectors and messages were handed over",
        );
      // Sectors move through the shared store, so they may all have left although NATS carries nothing.
      const isSilent = ({ heardMs }: Peer): boolean => clock.nowMs() - heardMs > SILENT_MS;
      const isOwing = inbound > 0 && leases.held === 0;
      hasUndelivered =
        expectsHandover && leases.hasSuccessor && (isOwing || peers.all.some(isSilent));
    },

    abandonMoves(): void {
      areMovesAbandoned = true;
      endpoint.migration.abandon();
      const unfinished = handovers.unfinished();
      if (unfinished.length === 0 || !leases.hasSuccessor) return;
      if (expectsHandover) abandoned = unfinished;
      // Stopping workers refuse their waiting calls. Do not send those refusals, so that the callers' nodes retry the
      // calls as they would after a crash.
      if (tail !== undefined) peers.mute();
    },

    get isSending(): boolean {
      return peers.isSending;
    },

    /** Call before the journal closes, whose last write may be waiting for a store that is down. */
    stopWaiting(): void {
      bus.stopWaiting?.();
    },

    require(sector: number, feature: string): void {
      leases.require(sector, feature);
    },

    async close(): Promise<void> {
      stopped = true;
      areMovesAbandoned = true;
      cancel();
      // A node that was refused at join must not mark itself dead: the record under its name belongs to another node.
      const hasJoined = Number.isFinite(leases.validUntilMs);
      const isCopied = await sectorStates.close(hasBegun);
      if (bus.isStoreUp && hasJoined) await bus.write(leases.leaveWrite());
      await bus.close();
      // Nothing was left to hand over, because the next start discards this node's journal.
      if (endpoint.storeFailure() !== undefined) return;
      const hasJournal = tail !== undefined;
      const failure =
        hasJoined && stopFailure({ name, abandoned, hasUndelivered, hasJournal, isCopied });
      if (!failure) return;
      log.error({ error: failure.message }, "this node did not stop gracefully");
      throw failure;
    },

    runs(sector: number): boolean {
      const isStable = !moving.has(sector) && !sectorStates.outdated.has(sector);
      return isStable && leases.holds(sector) && endpoint.isHere(sector);
    },

    get orphanedJournals(): readonly string[] {
      return orphanedJournals();
    },

    get isLeader(): boolean {
      return leases.holds(sectors);
    },

    get key(): string {
      return ownKey();
    },

    get others(): ReadonlyMap<string, string> {
      return new Map(peers.all.map(({ name, key }) => [name, key]));
    },

    get config(): SharedConfig {
      return config.current;
    },

    updateConfig(
      change: (config: SharedConfig) => Partial<SharedConfig> | undefined,
    ): Promise<SharedConfig> {
      return config.change(change);
    },

    hostOf(address: string): string | undefined {
      const leaseId = address === ORCHESTRATOR ? sectors : endpoint.sectorOf(address);
      if (leaseId < 0) return undefined;
      return leases.holds(leaseId) ? name : leases.hostOf(leaseId)?.node;
    },

    status(): NodesStatus {
      const { outage } = availability;
      return nodesStatus({ ...parts, peers, lost, outage, copied: sectorStates.journal?.isCopied });
    },
  };
}
