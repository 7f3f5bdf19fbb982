/**
 * Membership of one node: joins the mesh, feeds the shared records to the parts that act on them, and polls those parts.
 * `sector-leases.ts` decides who holds a sector, `sector-moves.ts` carries that out, and `node-departure.ts` stops the node.
 */

import type {
  JoinedNode,
  NodeCode,
  NodeOptions,
  NodeOutage,
  NodesStatus,
  RestoreCheck,
  SharedConfig,
} from "../../../base/api/mesh/node-api.ts";
import { addressOf } from "../../../base/coordination/topology/address.ts";
import { isSameSize } from "../../../base/coordination/topology/spawn-capacity.ts";
import { coordinatorOf } from "../../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../../base/platform/promises.ts";
import type { JournalTail } from "../../../storage/journal/journal-tail.ts";
import { ArrivingStates } from "./arriving-states.ts";
import { Availability } from "./availability.ts";
import { EndedAgents } from "./ended-agents.ts";
import { discoverNodes, refuseIncompatible, refuseUntrusted } from "./leases/join-checks.ts";
import type { LeaseChange } from "./leases/lease-change.ts";
import type { AgendaSlot, LeaseRecord, LeaseWrite, NodeRecord } from "./leases/lease-records.ts";
import { agendaIndexOf, CONFIG_KEY, keyOf, ORCHESTRATOR } from "./leases/lease-records.ts";
import { SectorLeases } from "./leases/sector-leases.ts";
import { SharedAgenda } from "./leases/shared-agenda.ts";
import { LiveNodes } from "./live-nodes.ts";
import { beginMesh, type MeshStartPorts, shapeOf } from "./mesh-start.ts";
import { NodeDeparture } from "./node-departure.ts";
import type { NodeParts } from "./node-parts.ts";
import { NodePeers, type Peer } from "./node-peers.ts";
import { nodesStatus } from "./nodes-status.ts";
import { RegistryGossip } from "./registry-gossip.ts";
import { SectorStates } from "./replication/sector-states.ts";
import { SharedConfigStore } from "./replication/shared-config-store.ts";
import { codeView } from "./rolling-upgrade.ts";
import { SectorHandovers } from "./sector-handovers.ts";
import { SectorMoves } from "./sector-moves.ts";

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
  /** Number of buckets of lease records seen so far. It grows when the server loses its data. */
  let buckets = 0;
  /** This node's key (name and incarnation) at the last poll. */
  let polledKey: string | undefined;
  let rowsAtMs = 0;
  let gossipAtMs = 0;
  let hasBegun = false;
  let wasObsolete = false;
  let stopped = false;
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
  endpoint.ownKey = ownKey;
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
  const liveNodes = new LiveNodes({ ...parts, peers });
  const peerKeys = (): string[] => liveNodes.keys;
  const rows = new RegistryGossip({
    ...parts,
    latencyTo: (host) => peers.get(keyOf(host))?.link.clock?.boundMs ?? 0,
  });
  const endedAgents = new EndedAgents({
    ...parts,
    nodes: peerKeys,
    canRestore: () => arrivingStates.hasPassed,
  });
  const movers = { ...parts, sectorStates, handovers, liveNodes };
  const moves = new SectorMoves({
    ...movers,
    endedAgents,
    arrivingStates,
    rows,
    publishRowsSoon,
    report,
    isClosed: () => stopped,
  });
  const departure = new NodeDeparture({ ...movers, moves, peers, poll, ownKey });
  endpoint.rpc.linkBytes = () => bus.maxBytes;
  endpoint.watches.nodes = peerKeys;
  endpoint.operations.peers = () => liveNodes.states();

  /** Tells the workers until when they may begin acts. */
  function publishLease(): void {
    // A node that is expected or was lost may have started unseen, and have taken over.
    const isAlone =
      options.expected <= 1 &&
      liveNodes.lost.size + peers.all.length + leases.incompatible.length === 0 &&
      leases.held === sectors &&
      leases.nodes.every((node) => node.name === name);
    const untilMs = isAlone ? Number.POSITIVE_INFINITY : leases.validUntilMs;
    // The lease of a new incarnation does not cover the lost sectors that still run here.
    endpoint.operations.lease.set(endpoint.losing > 0 ? Number.NEGATIVE_INFINITY : untilMs);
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
    if (!moves.isIdle || sectorStates.journal?.copy.isCaughtUp === false) return false;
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

  /** Whether nothing of the lost nodes is left without a node. */
  function isAllTakenOver(): boolean {
    return moves.isIdle && orphanedJournals().length === 0 && areOtherSectorsRunning();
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
    liveNodes.updateLinks();
    liveNodes.noteTakeovers(isAllTakenOver);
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
      if (peers.all.length > 0 && !moves.isAbandoned) rows.broadcast(nowMs);
    }
    if (nowMs < gossipAtMs) return;
    gossipAtMs = nowMs + GOSSIP_MS;
    if (bus.connected) endpoint.sendGossip(peerKeys());
    if (leases.holds(sectors)) config.renew();
  }

  function reportEndedAgents(): void {
    // The agents that this node stops at its shutdown continue on other nodes.
    if (moves.isAbandoned) return;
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
      moves.onDeclaredDead();
      endpoint.departedSends.onDeclaredDead();
      peers.dropAll();
      return;
    }
    moves.onChange(change);
  }

  function report(sector: number, text: string): void {
    onLoss(addressOf(endpoint.topology, coordinatorOf(endpoint.topology, sector)), text);
  }

  function onLinked(peer: Peer): void {
    endedAgents.onLinked(peer.key);
    moves.onLinked(peer);
    rows.repeatAll();
    publishRowsSoon();
  }

  function publishRowsSoon(): void {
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
          if ("state" in record) liveNodes.onRecord(key, record);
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

    leave(drainMs: number): Promise<void> {
      return departure.leave(drainMs);
    },

    abandonMoves(): void {
      departure.abandonMoves();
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
      moves.abandon();
      cancel();
      await departure.close(hasBegun);
    },

    runs(sector: number): boolean {
      const isStable = !moves.isMoving(sector) && !sectorStates.outdated.has(sector);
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
      return nodesStatus({
        ...parts,
        peers,
        lost: liveNodes.lost,
        outage,
        copied: sectorStates.journal?.isCopied,
      });
    },
  };
}
