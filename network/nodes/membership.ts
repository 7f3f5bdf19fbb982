/**
 * Membership of one node: holds sector leases, runs the sectors it holds, keeps a link to every other node and
 * publishes status. `sector-leases.ts` and `node-link.ts` make the decisions; this file carries them out.
 */

import type {
  NodeOptions,
  NodeOutage,
  NodesStatus,
  SharedConfig,
} from "../../api/mesh/node-api.ts";
import { addressOf } from "../../coordination/topology/address.ts";
import { coordinatorOf } from "../../coordination/topology/topology.ts";
import { supports } from "../../named/calls/code-features.ts";
import { backOffMs } from "../../platform/back-off.ts";
import { logFailure } from "../../platform/log-failure.ts";
import { pauseOn } from "../../platform/promises.ts";
import type { JournalTail } from "../../storage/journal/journal-tail.ts";
import { Availability } from "./availability.ts";
import { discoverNodes, refuseUntrusted } from "./leases/join-checks.ts";
import type { LeaseChange } from "./leases/lease-change.ts";
import type { LeaseRecord, LeaseWrite, NodeRecord } from "./leases/lease-records.ts";
import { CONFIG_KEY, keyOf, NODE_PROTOCOL, nodeKey, ORCHESTRATOR } from "./leases/lease-records.ts";
import { SectorLeases } from "./leases/sector-leases.ts";
import { beginMesh, shapeOf } from "./mesh-start.ts";
import type { NodeParts } from "./node-parts.ts";
import { NodePeers, type Peer } from "./node-peers.ts";
import { nodesStatus } from "./nodes-status.ts";
import { RegistryGossip } from "./registry-gossip.ts";
import type { CutStart } from "./replication/cut-start.ts";
import { SectorStates } from "./replication/sector-states.ts";
import { SharedConfigStore } from "./replication/shared-config-store.ts";
import { acquireSector, type StoreFencePorts } from "./replication/store-fences.ts";

/** Checks of leases and links per lease period. */
const CHECKS_PER_LEASE = 16;
/** Maximum interval between checks, ms. */
const MAX_CHECK_MS = 250;
/**
 * Interval for publishing agent rows, ms. Other nodes are up to date within a second, including polling and transit.
 */
const ROWS_MS = 500;
/** Interval for the other status gossip, ms. */
const GOSSIP_MS = 1_000;
/** Delay before the first rows after gaining a sector or meeting a node, ms. */
const FIRST_ROWS_MS = 100;
/** How long a joining node waits for all sectors to run, here or elsewhere, ms. */
const JOIN_MS = 60_000;
/** How often a node with a sector to move checks whether the mesh has thawed, ms. */
const FROZEN_MS = 50;
/** Extra time past the drain deadline for a node to store its states when it leaves a frozen mesh, ms. */
const STORE_MS = 5_000;
/** First and maximum retry delay after a failed handover, ms, and the consecutive failures that raise an incident. */
const RETAIN_BACK_OFF = { firstMs: 250, mostMs: 30_000 };
const RETAIN_TRIES = 3;

/** Dependencies of {@link Membership}. */
export interface MembershipPorts
  extends NodeParts<"name" | "bus" | "endpoint" | "clock" | "later" | "soon" | "log"> {
  readonly options: Required<
    Pick<NodeOptions, "leaseMs" | "expected" | "patienceMs" | "drainMs" | "frames">
  >;
  /** Different at each start. */
  readonly incarnation: string;
  /** This node's journal; undefined without a data directory. */
  readonly tail: JournalTail | undefined;
  /** Reports an incident to operators. `subject` is a sector or `nodes`. */
  readonly onLoss: (subject: string, text: string) => void;
  /** Called when the shared configuration changes. */
  readonly onConfig: (config: SharedConfig) => void;
  /** Called when this node stops or resumes serving. */
  readonly onOutage?: (outage: NodeOutage | undefined) => void;
  /** Called when this node was declared dead, and continues under a new key. */
  readonly onRejoined?: (formerKey: string) => void;
  /** Called regularly, with the lowest `protocol` among the live nodes. */
  readonly onPeerProtocol?: (lowest: number) => void;
  /** The cut that the mesh starts from. */
  readonly cut: CutStart | undefined;
  /** Start fresh, ignoring the state of any earlier run. */
  readonly isFresh: boolean;
}

/** This process's membership in a multi-node mesh. */
export class Membership {
  readonly #ports: MembershipPorts;
  readonly #leases: SectorLeases;
  readonly #states: SectorStates;
  readonly #config: SharedConfigStore;
  readonly #peers: NodePeers;
  /** By sector: the tail of its queue of moves, which run one at a time. */
  readonly #moves = new Map<number, Promise<void>>();
  /** Sectors with a move that has begun. */
  readonly #moving = new Set<number>();
  /** By sector: how many times its lease was lost. */
  readonly #leaseLossCounts = new Map<number, number>();
  readonly #rows: RegistryGossip;
  readonly #availability: Availability;
  /** Leases whose sectors have stopped here and await their release write, with the location of their agents' states. */
  readonly #released = new Map<number, number | undefined>();
  /** Sectors whose handover failed: the number of attempts and the time of the next (Infinity during one). */
  readonly #retained = new Map<number, { readonly tries: number; untilMs: number }>();
  /** Keys of nodes that are leaving gracefully. */
  readonly #leaving = new Set<string>();
  /** By name: when a node was lost. */
  readonly #lost = new Map<string, number>();
  #onDeclaredDead = Promise.resolve();
  /** Number of buckets seen so far. */
  #buckets = 0;
  /** {@link key} at the last poll. */
  #polledKey: string | undefined;
  #rowsAtMs = 0;
  #gossipAtMs = 0;
  #hasBegun = false;
  #stopped = false;
  #cancel = (): void => {};

  constructor(ports: MembershipPorts) {
    this.#ports = ports;
    const { name, incarnation, endpoint, options } = ports;
    const { sectors } = endpoint.topology;
    const hasFeature = (node: string, feature: string): boolean =>
      supports(this.config.code?.[node], feature);
    this.#leases = new SectorLeases({ ...options, name, incarnation, sectors, hasFeature });
    this.#availability = new Availability(ports, this.#leases);
    this.#config = new SharedConfigStore(ports.bus, (ms) => this.#wait(ms), ports.onConfig);
    this.#states = new SectorStates({
      ...ports,
      config: this.#config,
      leases: this.#leases,
      patienceMs: options.patienceMs,
      write: (write) => this.#write(write),
    });
    this.#peers = new NodePeers({
      ...ports,
      frames: options.frames,
      incarnation: () => this.#leases.incarnation,
      onLinked: (peer) => this.#onLinked(peer),
    });
    this.#rows = new RegistryGossip({
      ...ports,
      leases: this.#leases,
      latencyTo: (host) => this.#peers.get(keyOf(host))?.link.clock?.boundMs ?? 0,
    });
  }

  /** Resolves when every sector runs on some node and this node's sectors are ready, or after a timeout. */
  async join(signal?: AbortSignal): Promise<void> {
    const { bus, clock, options } = this.#ports;
    this.#rows.listen();
    await bus.watch({
      onEntry: (key, value, revision) => {
        // A signed record belongs to another mesh, since this node does not sign.
        if ("seal" in value) return this.#onForeign(key, revision);
        if (key === CONFIG_KEY) return this.#config.onEntry(value as SharedConfig, revision);
        const record = value as NodeRecord | LeaseRecord;
        if ("state" in record && record.state === "draining") this.#leaving.add(key);
        if ("state" in record && record.state === "alive") this.#leaving.delete(key);
        this.#leases.onEntry(key, record, revision, clock.nowMs());
        this.#changed();
      },
      onForeign: (key, revision) => this.#onForeign(key, revision),
      onServerDataLoss: (madeMs) => {
        this.#buckets++;
        this.#leases.onServerDataLoss(madeMs, clock.nowMs());
        this.#config.onServerDataLoss();
        if (this.#hasBegun) this.#states.onServerDataLoss();
      },
      onConnection: (connected) => {
        // If it wrote before starting, the node would mistake its own record for another node's with the same name.
        if (!this.#hasBegun) return;
        this.#states.connected(connected);
        if (connected) this.#poll();
      },
    });
    const wait = (ms: number): Promise<void> => this.#wait(ms);
    await discoverNodes(this.#leases, clock, wait);
    await beginMesh({
      ...this.#ports,
      ...this.#fencePorts,
      config: this.#config,
      size: shapeOf(this.#ports.endpoint.topology),
      write: (write) => this.#write(write),
    });
    await this.#states.restoreFromDisk();
    // Before sending anything, find out which journal entries other nodes have taken over.
    await this.#states.journal?.copy.open();
    this.#hasBegun = true;
    this.#changed();
    this.#run();
    const endMs = clock.nowMs() + Math.max(JOIN_MS, options.patienceMs + options.leaseMs * 4);
    while (clock.nowMs() < endMs) {
      signal?.throwIfAborted();
      refuseUntrusted(this.#leases);
      if (this.#isSettled()) return;
      await this.#wait(10);
    }
  }

  get #fencePorts(): StoreFencePorts {
    const { endpoint, clock } = this.#ports;
    return { store: endpoint.store, leases: this.#leases, clock, wait: (ms) => this.#wait(ms) };
  }

  #onForeign(key: string, revision: number): void {
    if (key === CONFIG_KEY) this.#config.onForeign(revision);
    else this.#leases.onForeign(key, revision, this.#ports.clock.nowMs());
  }

  #isSettled(): boolean {
    const { endpoint } = this.#ports;
    const { sectors } = endpoint.topology;
    if (this.config.frozen !== null) return true;
    // Wait for replication, so that other nodes can recover everything this node acknowledges.
    if (this.#moves.size > 0 || this.#states.journal?.copy.isCaughtUp === false) return false;
    for (let sector = 0; sector < sectors; sector++) {
      if (this.#leases.holds(sector)) continue;
      if (this.#leases.hostOf(sector) === undefined || !endpoint.isKnown(sector)) return false;
    }
    return true;
  }

  #run(): void {
    if (this.#stopped) return;
    this.#poll();
    const everyMs = Math.min(MAX_CHECK_MS, this.#ports.options.leaseMs / CHECKS_PER_LEASE);
    this.#cancel = this.#ports.later(everyMs, () => this.#run());
  }

  #poll(): void {
    const { clock, endpoint } = this.#ports;
    const nowMs = clock.nowMs();
    for (const [leaseId, retained] of this.#retained) {
      if (nowMs < retained.untilMs) continue;
      retained.untilMs = Number.POSITIVE_INFINITY;
      this.#leases.retain(leaseId);
    }
    this.#availability.poll(nowMs);
    for (const write of this.#leases.tick(nowMs)) this.#write(write);
    for (const [leaseId, states] of [...this.#released]) {
      const write = this.#leases.release(leaseId, states);
      if (write !== undefined) this.#write(write);
      else if (!this.#leases.holds(leaseId)) this.#released.delete(leaseId);
    }
    this.#changed();
    this.#states.poll();
    this.#openLink();
    this.#peers.tick(nowMs);
    const formerKey = this.#polledKey ?? this.key;
    this.#polledKey = this.key;
    if (formerKey !== this.#polledKey) this.#ports.onRejoined?.(formerKey);
    if (nowMs >= this.#rowsAtMs) {
      this.#rowsAtMs = nowMs + ROWS_MS;
      endpoint.sweep();
      this.#rows.broadcast(nowMs);
    }
    if (nowMs < this.#gossipAtMs) return;
    this.#gossipAtMs = nowMs + GOSSIP_MS;
    if (this.#ports.bus.connected) endpoint.sendGossip(this.#peers.all.map(({ key }) => key));
    if (this.isLeader) this.#config.renew();
  }

  #write(write: LeaseWrite): void {
    const { bus, clock } = this.#ports;
    const bucket = this.#buckets;
    bus.write(write).then((written) => {
      // A write to a bucket that has since been replaced is lost, and its revision would mask the new bucket's.
      const known = bucket === this.#buckets ? written : ({ ok: false, why: "unknown" } as const);
      this.#leases.onWritten(write, known, clock.nowMs());
      this.#changed();
    });
  }

  #changed(): void {
    // Until all sectors are marked with the cut, the records belong to an earlier run.
    if (!this.#hasBegun) return;
    for (const change of this.#leases.takeChanges()) this.#onChange(change);
  }

  #onChange(change: LeaseChange): void {
    const { endpoint, log, name } = this.#ports;
    const { sectors } = endpoint.topology;
    if (change.kind === "declared-dead") {
      log.warn(
        { node: name },
        "the other nodes declared this node dead; it rejoins under a new incarnation",
      );
      endpoint.operations.onDeclaredDead();
      // Seal first: dropping a peer reroutes the messages that were in flight to it.
      this.#onDeclaredDead = this.#states.onDeclaredDead();
      for (const { key } of this.#peers.all) this.#peers.dropPeer(key);
      return;
    }
    const { leaseId } = change;
    if (leaseId === sectors) {
      if (change.kind === "to-give-up") this.#released.set(leaseId, undefined);
      return;
    }
    if (change.kind === "lost")
      this.#leaseLossCounts.set(leaseId, (this.#leaseLossCounts.get(leaseId) ?? 0) + 1);
    const holds = this.#ownershipCheckOf(leaseId);
    switch (change.kind) {
      case "gained":
        this.#enqueueMove(leaseId, () => this.#takeOver(leaseId, change.epoch, holds));
        // Publish the state of its agents soon.
        this.#rows.repeat(leaseId);
        this.#rowsAtMs = Math.min(this.#rowsAtMs, this.#ports.clock.nowMs() + FIRST_ROWS_MS);
        break;
      case "renumbered":
        this.#rows.repeat(leaseId);
        this.#enqueueMove(leaseId, async () => {
          if (endpoint.isHere(leaseId))
            endpoint.moved(leaseId, { node: undefined, epoch: change.epoch });
        });
        break;
      case "to-give-up":
        this.#enqueueMove(leaseId, () => this.#handOff(leaseId, holds));
        break;
      case "lost": {
        this.#report(
          leaseId,
          "its lease went to another node: this node's work in it since then is void",
        );
        this.#released.delete(leaseId);
        this.#retained.delete(leaseId);
        this.#states.outdated.add(leaseId);
        this.#states.journal?.onLeaseLost();
        endpoint.losses++;
        endpoint.losing++;
        endpoint.store?.release(leaseId);
        this.#enqueueMove(leaseId, async () => {
          try {
            // Wait for the seal, so that the next holder does not find these agents stopped in the journal.
            await this.#onDeclaredDead;
            this.#states.reconcile(leaseId, await endpoint.giveUp(leaseId, 0));
          } finally {
            // Again, for the calls that began while its agents were still running here.
            endpoint.losses++;
            endpoint.lostMs = this.#ports.clock.nowMs();
            endpoint.losing--;
          }
        });
        break;
      }
      case "elsewhere":
        this.#states.onRemote(leaseId);
        this.#enqueueMove(leaseId, async () => this.#moved(leaseId));
        break;
      default:
        change satisfies never;
    }
  }

  /** Returns a check that this node has held the sector without interruption since now. */
  #ownershipCheckOf(leaseId: number): () => boolean {
    const losses = this.#leaseLossCounts.get(leaseId);
    return () =>
      !this.#stopped &&
      this.#leases.holds(leaseId) &&
      this.#leaseLossCounts.get(leaseId) === losses;
  }

  async #handOff(leaseId: number, holds: () => boolean): Promise<void> {
    const { endpoint, options } = this.#ports;
    if (!holds() || !(await this.#mayHandOver(leaseId, holds))) return;
    let left: number | undefined;
    const chunks = await endpoint.giveUp(leaseId, options.drainMs, async (states) => {
      left = await this.#states.leave(leaseId, states, holds);
    });
    endpoint.store?.release(leaseId);
    // The next holder continues operations from this node's last reports.
    if (endpoint.store !== undefined) await endpoint.operations.taken.reported;
    if (holds()) this.#released.set(leaseId, left);
    else if (!this.#stopped) this.#states.reconcile(leaseId, chunks);
  }

  /** A sector whose states cannot be stored keeps running here, and the handover is retried later. */
  async #mayHandOver(leaseId: number, holds: () => boolean): Promise<boolean> {
    const { clock } = this.#ports;
    let why =
      this.#ports.bus.sharedStore === "postgres"
        ? "the database does not store its states"
        : "the NATS server does not store its states; check the limits of JetStream";
    const canLeave = await this.#states.canLeave(leaseId).catch((error) => {
      why = `its states cannot be read: ${String(error)}`;
    });
    if (!holds()) return false;
    if (canLeave === true) {
      this.#retained.delete(leaseId);
      return true;
    }
    const tries = (this.#retained.get(leaseId)?.tries ?? 0) + 1;
    const waitMs = backOffMs(RETAIN_BACK_OFF, tries);
    this.#retained.set(leaseId, { tries, untilMs: clock.nowMs() + waitMs });
    if (tries === RETAIN_TRIES) this.#report(leaseId, `it stays on this node: ${why}`);
    return false;
  }

  #report(sector: number, text: string): void {
    const { endpoint, onLoss } = this.#ports;
    onLoss(addressOf(endpoint.topology, coordinatorOf(endpoint.topology, sector)), text);
  }

  async #takeOver(leaseId: number, epoch: number, holds: () => boolean): Promise<void> {
    const { states, past } = await this.#states.fetch(leaseId, holds);
    await acquireSector(this.#fencePorts, leaseId, holds, this.#ports.log);
    if (!holds()) return;
    const settle = (): Promise<boolean> => this.#states.settle(leaseId, holds);
    await this.#ports.endpoint.takeOver(leaseId, epoch, states, { holds, settle }, past);
  }

  /** Uses the current leases, which may have changed again since the move was queued. */
  #moved(leaseId: number): void {
    if (this.#leases.holds(leaseId)) return;
    const host = this.#leases.hostOf(leaseId);
    // Make the host a peer first. Messages queued for a node are rerouted only when it is dropped as a peer.
    if (host !== undefined && this.#peers.get(keyOf(host)) === undefined) this.#openLink();
    const epoch = this.#leases.epochOf(leaseId);
    this.#ports.endpoint.moved(leaseId, { node: host && keyOf(host), epoch });
  }

  #enqueueMove(sector: number, act: () => Promise<void>): void {
    const before = this.#moves.get(sector) ?? Promise.resolve();
    const after = before
      .then(() => this.#untilThawed())
      .then(() => {
        this.#moving.add(sector);
        return act().finally(() => this.#moving.delete(sector));
      })
      .catch(
        logFailure(this.#ports.log, "error", "sector migration failed", { sector: sector + 1 }),
      );
    this.#moves.set(sector, after);
    after.then(() => {
      if (this.#moves.get(sector) === after) this.#moves.delete(sector);
    });
  }

  /** No sector moves while the mesh is frozen, because its agents could neither drain nor start. */
  async #untilThawed(): Promise<void> {
    while (this.config.frozen !== null && !this.#stopped) await this.#wait(FROZEN_MS);
  }

  /** Keeps a link to each live node. */
  #openLink(): void {
    const { name, clock } = this.#ports;
    const alive = new Set<string>();
    const { nodes } = this.#leases;
    this.#ports.onPeerProtocol?.(
      Math.min(NODE_PROTOCOL, ...nodes.map(({ protocol = 1 }) => protocol)),
    );
    for (const node of nodes) {
      if (node.name === name) continue;
      const key = keyOf({ node: node.name, incarnation: node.incarnation });
      alive.add(key);
      this.#lost.delete(node.name);
      this.#peers.openLink(key, node);
    }
    for (const peer of this.#peers.all) {
      if (alive.has(peer.key)) continue;
      // A node that left gracefully is not reported as lost.
      if (!this.#leaving.delete(nodeKey(peer.name))) this.#lost.set(peer.name, clock.nowMs());
      this.#peers.dropPeer(peer.key);
    }
  }

  #onLinked({ incarnation }: Peer): void {
    const { endpoint, clock } = this.#ports;
    for (let leaseId = 0; leaseId < endpoint.topology.sectors; leaseId++)
      if (this.#leases.hostOf(leaseId)?.incarnation === incarnation)
        this.#enqueueMove(leaseId, async () => this.#moved(leaseId));
    this.#rows.repeatAll();
    this.#rowsAtMs = Math.min(this.#rowsAtMs, clock.nowMs() + FIRST_ROWS_MS);
  }

  /** Hands all sectors to other nodes within about `drainMs`. Does nothing if there are none. */
  async leave(drainMs: number): Promise<void> {
    const { clock, endpoint, bus, name } = this.#ports;
    const endMs = clock.nowMs() + drainMs;
    const isAlone = this.#leases.nodes.every((node) => node.name === name);
    if (!bus.connected || isAlone) return;
    if (this.config.frozen !== null) return this.#leaveFrozen(endMs);
    this.#leases.drain();
    this.#poll();
    while (clock.nowMs() < endMs) {
      // Also wait for unacknowledged messages in both directions, while this node can still handle them.
      const isFree = this.#leases.held === 0 && this.#moves.size === 0;
      if (
        isFree &&
        endpoint.held === 0 &&
        endpoint.gateway.unfinishedInbound === 0 &&
        !this.isSending
      )
        return;
      // All nodes are stopping, so their journals keep the rest.
      if (this.#moves.size === 0 && !this.#leases.hasSuccessor) return;
      await this.#wait(10);
    }
  }

  /** A frozen mesh cannot drain. Other nodes get the states from this node's journal, or from handoffs stored now. */
  async #leaveFrozen(endMs: number): Promise<void> {
    const { clock, endpoint, tail } = this.#ports;
    if (tail !== undefined) return;
    const sectors = Array.from({ length: endpoint.topology.sectors }, (_, leaseId) => leaseId);
    const leave = async (leaseId: number): Promise<void> => {
      const isInTime = (): boolean =>
        this.#leases.holds(leaseId) && clock.nowMs() < endMs + STORE_MS;
      const states = await endpoint.lastStates(leaseId);
      this.#released.set(leaseId, await this.#states.leave(leaseId, states, isInTime));
    };
    await Promise.all(sectors.filter((leaseId) => endpoint.isHere(leaseId)).map(leave));
    while (this.#released.size > 0 && clock.nowMs() < endMs) await this.#wait(10);
  }

  get isSending(): boolean {
    return this.#peers.isSending;
  }

  /** Call before the journal closes, whose last write may be waiting for a store that is down. */
  stopWaiting(): void {
    this.#ports.bus.stopWaiting?.();
  }

  /** Hands a sector to a node whose code has `feature`, if there is one. */
  require(sector: number, feature: string): void {
    this.#leases.require(sector, feature);
  }

  async close(): Promise<void> {
    this.#stopped = true;
    this.#cancel();
    const { bus } = this.#ports;
    // A node that was refused has no record. The record under its name belongs to another node.
    const hasJoined = Number.isFinite(this.#leases.validUntilMs);
    await this.#states.close();
    if (bus.isStoreUp && hasJoined) await bus.write(this.#leases.leaveWrite());
    await bus.close();
  }

  runs(sector: number): boolean {
    const isStable = !this.#moving.has(sector) && !this.#states.outdated.has(sector);
    return isStable && this.#leases.holds(sector) && this.#ports.endpoint.isHere(sector);
  }

  get orphanedJournals(): readonly string[] {
    return Object.entries(this.config.journals ?? {}).flatMap(
      ([log, { node, incarnation, isHeir }]) =>
        isHeir || !this.#leases.isUp(node, incarnation) ? log : [],
    );
  }

  get isLeader(): boolean {
    return this.#leases.holds(this.#ports.endpoint.topology.sectors);
  }

  get key(): string {
    return keyOf({ node: this.#ports.name, incarnation: this.#leases.incarnation });
  }

  get others(): ReadonlyMap<string, string> {
    return new Map(this.#peers.all.map(({ name, key }) => [name, key]));
  }

  get config(): SharedConfig {
    return this.#config.current;
  }

  updateConfig(
    change: (config: SharedConfig) => Partial<SharedConfig> | undefined,
  ): Promise<SharedConfig> {
    return this.#config.change(change);
  }

  hostOf(address: string): string | undefined {
    const { endpoint, name } = this.#ports;
    const leaseId =
      address === ORCHESTRATOR ? endpoint.topology.sectors : endpoint.sectorOf(address);
    if (leaseId < 0) return undefined;
    return this.#leases.holds(leaseId) ? name : this.#leases.hostOf(leaseId)?.node;
  }

  status(): NodesStatus {
    const { outage } = this.#availability;
    const parts = { leases: this.#leases, peers: this.#peers, lost: this.#lost, outage };
    return nodesStatus({ ...this.#ports, ...parts, copied: this.#states.journal?.isCopied });
  }

  #wait(ms: number): Promise<void> {
    return pauseOn(this.#ports.later, ms);
  }
}
