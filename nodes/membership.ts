/**
 * Membership of one node: holds sector leases, runs the sectors it holds, keeps a link to every other node and
 * publishes status. `sector-leases.ts` and `node-link.ts` make the decisions; this file carries them out.
 */
import type { Clock, Log } from "../api/actor/ports.ts";
import type { NodeOptions, NodesStatus, SharedConfig } from "../api/mesh/node-api.ts";
import { addressOf } from "../coordination/address.ts";
import { coordinatorOf } from "../coordination/topology.ts";
import type { JournalTail } from "../persistence/journal/journal-tail.ts";
import { backOffMs } from "../platform/back-off.ts";
import type { Scheduler } from "../platform/scheduler.ts";
import type { NodeEndpoint } from "./gateway/node-endpoint.ts";
import { meetNodes, refuseStrangers } from "./leases/join-checks.ts";
import type { LeaseChange } from "./leases/lease-change.ts";
import type { LeaseWrite, NodeRecord, PostRecord } from "./leases/lease-records.ts";
import { keyOf, nodeKey, ORCHESTRATOR, ORDERS } from "./leases/lease-records.ts";
import { SectorLeases } from "./leases/sector-leases.ts";
import { beginMesh, shapeOf } from "./mesh-start.ts";
import { NodePeers, type Peer } from "./node-peers.ts";
import { nodesStatus } from "./nodes-status.ts";
import { RegistryGossip } from "./registry-gossip.ts";
import type { CutStart } from "./replication/cut-start.ts";
import { SectorStates } from "./replication/sector-states.ts";
import { SharedConfigStore } from "./replication/shared-config-store.ts";
import type { NodeBus } from "./transport/node-bus.ts";

/** Checks of leases and links per lease period. */
const LOOKS_PER_LEASE = 16;
/** Maximum interval between checks, ms. */
const MAX_LOOK_MS = 250;
/**
 * Interval for publishing agent rows, ms. Other nodes are up to date within a second, including polling and transit.
 */
const ROWS_MS = 500;
/** Interval for the other status gossip, ms. */
const NEWS_MS = 1_000;
/** Delay before the first rows after gaining a sector or meeting a node, ms. */
const FIRST_ROWS_MS = 100;
/** How long a joining node waits for all sectors to run, here or elsewhere, ms. */
const JOIN_MS = 60_000;
/** How often a node with a sector to move checks whether the mesh has thawed, ms. */
const FROZEN_MS = 50;
/** Extra time past the drain deadline for a node to store its states when it leaves a frozen mesh, ms. */
const SAY_MS = 5_000;
/** First and maximum retry delay after a failed handover, ms, and the consecutive failures that raise an incident. */
const RETAIN_BACK_OFF = { firstMs: 250, mostMs: 30_000 };
const RETAIN_TRIES = 3;

/** Dependencies of {@link Membership}. */
export interface MeshNodePorts {
  readonly options: Required<
    Pick<NodeOptions, "leaseMs" | "expected" | "patienceMs" | "drainMs" | "frames">
  >;
  readonly name: string;
  /** Different at each start. */
  readonly incarnation: string;
  readonly bus: NodeBus;
  readonly side: NodeEndpoint;
  /** This node's journal; undefined without a data directory. */
  readonly tail: JournalTail | undefined;
  readonly clock: Clock;
  readonly later: Scheduler;
  /** Runs `act` on the next iteration of the event loop. */
  readonly soon: (act: () => void) => void;
  readonly log: Log;
  /** Reports an incident to operators. `subject` is a sector or `nodes`. */
  readonly onLoss: (subject: string, sentence: string) => void;
  /** Called when the shared configuration changes. */
  readonly onOrders: (orders: SharedConfig) => void;
  /** The cut that the mesh starts from. */
  readonly cut: CutStart | undefined;
  /** Start fresh, ignoring the state of any earlier run. */
  readonly isFresh: boolean;
}

/** This process's membership in a multi-node mesh. */
export class Membership {
  readonly #ports: MeshNodePorts;
  readonly #leases: SectorLeases;
  readonly #states: SectorStates;
  readonly #orders: SharedConfigStore;
  readonly #peers: NodePeers;
  /** By sector: the tail of its queue of moves, which run one at a time. */
  readonly #moves = new Map<number, Promise<void>>();
  /** By sector: how many times its lease was lost. */
  readonly #losses = new Map<number, number>();
  readonly #rows: RegistryGossip;
  /** Posts that have stopped here and await their release write, with the location of their agents' states. */
  readonly #released = new Map<number, number | undefined>();
  /** Sectors whose handover failed: the number of attempts and the time of the next (Infinity during one). */
  readonly #retained = new Map<number, { readonly tries: number; untilMs: number }>();
  /** Keys of nodes that are leaving gracefully. */
  readonly #leaving = new Set<string>();
  /** By name: when a node was lost. */
  readonly #lost = new Map<string, number>();
  #givenUp = Promise.resolve();
  /** Number of buckets seen so far. */
  #buckets = 0;
  #rowsAtMs = 0;
  #newsAtMs = 0;
  #hasBegun = false;
  #stopped = false;
  #callOff = (): void => {};

  constructor(ports: MeshNodePorts) {
    this.#ports = ports;
    const { name, incarnation, side, options } = ports;
    const { sectors } = side.topology;
    this.#leases = new SectorLeases({ ...options, name, incarnation, sectors });
    this.#orders = new SharedConfigStore(ports.bus, (ms) => this.#wait(ms), ports.onOrders);
    this.#states = new SectorStates({
      ...ports,
      orders: this.#orders,
      leases: this.#leases,
      patienceMs: options.patienceMs,
      write: (write) => this.#write(write),
    });
    this.#peers = new NodePeers({
      ...ports,
      frames: options.frames,
      incarnation: () => this.#leases.incarnation,
      onMet: (peer) => this.#onMet(peer),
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
        if (key === ORDERS) return this.#orders.onEntry(value as SharedConfig, revision);
        const record = value as NodeRecord | PostRecord;
        if ("state" in record && record.state === "draining") this.#leaving.add(key);
        if ("state" in record && record.state === "alive") this.#leaving.delete(key);
        this.#leases.onEntry(key, record, revision, clock.nowMs());
        this.#changed();
      },
      onForeign: (key, revision) => this.#onForeign(key, revision),
      onBucket: (madeMs) => {
        this.#buckets++;
        this.#leases.onBucket(madeMs, clock.nowMs());
        this.#orders.onBucket();
        if (this.#hasBegun) this.#states.onBucket();
      },
      onConnection: (connected) => {
        // If it wrote before starting, the node would mistake its own record for another node's with the same name.
        if (!this.#hasBegun) return;
        this.#states.connected(connected);
        if (connected) this.#look();
      },
    });
    const wait = (ms: number): Promise<void> => this.#wait(ms);
    await meetNodes(this.#leases, clock, wait);
    await beginMesh({
      ...this.#ports,
      leases: this.#leases,
      orders: this.#orders,
      size: shapeOf(this.#ports.side.topology),
      wait,
      write: (write) => this.#write(write),
    });
    await this.#states.giveBack();
    // Before sending anything, find out which journal entries other nodes have taken over.
    await this.#states.journal?.copy.open();
    this.#hasBegun = true;
    this.#changed();
    this.#run();
    const endMs = clock.nowMs() + Math.max(JOIN_MS, options.patienceMs + options.leaseMs * 4);
    while (clock.nowMs() < endMs) {
      signal?.throwIfAborted();
      refuseStrangers(this.#leases);
      if (this.#isSettled()) return;
      await this.#wait(10);
    }
  }

  #onForeign(key: string, revision: number): void {
    if (key === ORDERS) this.#orders.onForeign(revision);
    else this.#leases.onForeign(key, revision, this.#ports.clock.nowMs());
  }

  #isSettled(): boolean {
    const { side } = this.#ports;
    const { sectors } = side.topology;
    if (this.orders.frozen !== null) return true;
    // Wait for replication, so that other nodes can recover everything this node acknowledges.
    if (this.#moves.size > 0 || this.#states.journal?.copy.isInStep === false) return false;
    for (let sector = 0; sector < sectors; sector++) {
      if (this.#leases.holds(sector)) continue;
      if (this.#leases.hostOf(sector) === undefined || !side.isKnown(sector)) return false;
    }
    return true;
  }

  #run(): void {
    if (this.#stopped) return;
    this.#look();
    const everyMs = Math.min(MAX_LOOK_MS, this.#ports.options.leaseMs / LOOKS_PER_LEASE);
    this.#callOff = this.#ports.later(everyMs, () => this.#run());
  }

  #look(): void {
    const { clock, side } = this.#ports;
    const nowMs = clock.nowMs();
    for (const [post, retained] of this.#retained) {
      if (nowMs < retained.untilMs) continue;
      retained.untilMs = Number.POSITIVE_INFINITY;
      this.#leases.retain(post);
    }
    for (const write of this.#leases.tick(nowMs)) this.#write(write);
    for (const [post, states] of [...this.#released]) {
      const write = this.#leases.release(post, states);
      if (write !== undefined) this.#write(write);
      else if (!this.#leases.holds(post)) this.#released.delete(post);
    }
    this.#changed();
    this.#states.look();
    this.#meet();
    this.#peers.tick(nowMs);
    if (nowMs >= this.#rowsAtMs) {
      this.#rowsAtMs = nowMs + ROWS_MS;
      side.sweep();
      this.#rows.tell(nowMs);
    }
    if (nowMs < this.#newsAtMs) return;
    this.#newsAtMs = nowMs + NEWS_MS;
    if (this.#ports.bus.connected) side.tellNews(this.#peers.all.map(({ key }) => key));
    if (this.leads) this.#orders.renew();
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
    const { side, log, onLoss, name } = this.#ports;
    const { sectors } = side.topology;
    if (change.kind === "declared-dead") {
      log.warn({ node: name }, "this node was given up by the others, and begins anew");
      // Seal first: dropping a peer reroutes the messages that were in flight to it.
      this.#givenUp = this.#states.givenUp();
      for (const { key } of this.#peers.all) this.#peers.part(key);
      return;
    }
    const { post } = change;
    if (post === sectors) {
      if (change.kind === "to-give-up") this.#released.set(post, undefined);
      return;
    }
    if (change.kind === "lost") this.#losses.set(post, (this.#losses.get(post) ?? 0) + 1);
    const holds = this.#tenureOf(post);
    switch (change.kind) {
      case "gained":
        this.#then(post, () => this.#takeOver(post, change.epoch, holds));
        // Publish the state of its agents soon.
        this.#rows.repeat(post);
        this.#rowsAtMs = Math.min(this.#rowsAtMs, this.#ports.clock.nowMs() + FIRST_ROWS_MS);
        break;
      case "renumbered":
        this.#rows.repeat(post);
        this.#then(post, async () => {
          if (side.isHere(post)) side.moved(post, { node: undefined, epoch: change.epoch });
        });
        break;
      case "to-give-up":
        this.#then(post, () => this.#giveUp(post, holds));
        break;
      case "lost": {
        const address = addressOf(side.topology, coordinatorOf(side.topology, post));
        onLoss(address, "its lease went to another node: what this one did since does not count");
        this.#released.delete(post);
        this.#retained.delete(post);
        this.#states.outdated.add(post);
        this.#then(post, async () => {
          // Wait for the seal, so that the next holder does not find these agents stopped in the journal.
          await this.#givenUp;
          const chunks = await side.giveUp(post, 0);
          this.#states.reconcile(post, chunks);
        });
        break;
      }
      case "elsewhere":
        this.#states.elsewhere(post);
        this.#then(post, async () => this.#moved(post));
        break;
      default:
        change satisfies never;
    }
  }

  /** Returns a check that this node has held the sector without interruption since now. */
  #tenureOf(post: number): () => boolean {
    const losses = this.#losses.get(post);
    return () => !this.#stopped && this.#leases.holds(post) && this.#losses.get(post) === losses;
  }

  async #giveUp(post: number, holds: () => boolean): Promise<void> {
    const { side, options } = this.#ports;
    if (!holds() || !(await this.#mayHandOver(post, holds))) return;
    let left: number | undefined;
    const chunks = await side.giveUp(post, options.drainMs, async (states) => {
      left = await this.#states.leave(post, states, holds);
    });
    if (holds()) this.#released.set(post, left);
    else if (!this.#stopped) this.#states.reconcile(post, chunks);
  }

  /** A sector whose states cannot be stored keeps running here, and the handover is retried later. */
  async #mayHandOver(post: number, holds: () => boolean): Promise<boolean> {
    const { side, clock, onLoss } = this.#ports;
    let why = "the NATS server does not store its states; check the limits of JetStream";
    const canLeave = await this.#states.canLeave(post).catch((error) => {
      why = `its states cannot be read: ${String(error)}`;
    });
    if (!holds()) return false;
    if (canLeave === true) {
      this.#retained.delete(post);
      return true;
    }
    const tries = (this.#retained.get(post)?.tries ?? 0) + 1;
    const waitMs = backOffMs(RETAIN_BACK_OFF, tries);
    this.#retained.set(post, { tries, untilMs: clock.nowMs() + waitMs });
    if (tries === RETAIN_TRIES) {
      const address = addressOf(side.topology, coordinatorOf(side.topology, post));
      onLoss(address, `it stays on this node: ${why}`);
    }
    return false;
  }

  async #takeOver(post: number, epoch: number, holds: () => boolean): Promise<void> {
    const { states, past } = await this.#states.fetch(post, holds);
    if (!holds()) return;
    const settle = (): Promise<boolean> => this.#states.settle(post, holds);
    await this.#ports.side.takeOver(post, epoch, states, { holds, settle }, past);
  }

  /** Uses the current leases, which may have changed again since the move was queued. */
  #moved(post: number): void {
    if (this.#leases.holds(post)) return;
    const host = this.#leases.hostOf(post);
    // Make the host a peer first. Messages queued for a node are rerouted only when it is dropped as a peer.
    if (host !== undefined && this.#peers.get(keyOf(host)) === undefined) this.#meet();
    const epoch = this.#leases.epochOf(post);
    this.#ports.side.moved(post, { node: host === undefined ? undefined : keyOf(host), epoch });
  }

  #then(sector: number, act: () => Promise<void>): void {
    const before = this.#moves.get(sector) ?? Promise.resolve();
    const after = before
      .then(() => this.#untilGoing())
      .then(act)
      .catch((error) => {
        this.#ports.log.error(
          { sector: sector + 1, error: String(error) },
          "a sector has not moved",
        );
      });
    this.#moves.set(sector, after);
    after.then(() => {
      if (this.#moves.get(sector) === after) this.#moves.delete(sector);
    });
  }

  /** No sector moves while the mesh is frozen, because its agents could neither drain nor start. */
  async #untilGoing(): Promise<void> {
    while (this.orders.frozen !== null && !this.#stopped) await this.#wait(FROZEN_MS);
  }

  /** Keeps a link to each live node. */
  #meet(): void {
    const { name, clock } = this.#ports;
    const alive = new Set<string>();
    for (const node of this.#leases.nodes) {
      if (node.name === name) continue;
      const key = keyOf({ node: node.name, incarnation: node.incarnation });
      alive.add(key);
      this.#lost.delete(node.name);
      this.#peers.meet(key, node);
    }
    for (const peer of this.#peers.all) {
      if (alive.has(peer.key)) continue;
      // A node that left gracefully is not reported as lost.
      if (!this.#leaving.delete(nodeKey(peer.name))) this.#lost.set(peer.name, clock.nowMs());
      this.#peers.part(peer.key);
    }
  }

  #onMet({ incarnation }: Peer): void {
    const { side, clock } = this.#ports;
    for (let post = 0; post < side.topology.sectors; post++)
      if (this.#leases.hostOf(post)?.incarnation === incarnation)
        this.#then(post, async () => this.#moved(post));
    this.#rows.repeatAll();
    this.#rowsAtMs = Math.min(this.#rowsAtMs, clock.nowMs() + FIRST_ROWS_MS);
  }

  /** Hands all sectors to other nodes within about `drainMs`. Does nothing if there are none. */
  async leave(drainMs: number): Promise<void> {
    const { clock, side, bus, name } = this.#ports;
    const endMs = clock.nowMs() + drainMs;
    const isAlone = this.#leases.nodes.every((node) => node.name === name);
    if (!bus.connected || isAlone) return;
    if (this.orders.frozen !== null) return this.#leaveFrozen(endMs);
    this.#leases.drain();
    this.#look();
    while (clock.nowMs() < endMs) {
      // Also wait for unacknowledged messages in both directions, while this node can still handle them.
      const isFree = this.#leases.held === 0 && this.#moves.size === 0;
      if (isFree && side.held === 0 && side.owed === 0 && !this.isTalking) return;
      await this.#wait(10);
    }
  }

  /** A frozen mesh cannot drain. Other nodes get the states from this node's journal, or from parcels stored now. */
  async #leaveFrozen(endMs: number): Promise<void> {
    const { clock, side, tail } = this.#ports;
    if (tail !== undefined) return;
    const posts = Array.from({ length: side.topology.sectors }, (_, post) => post);
    const leave = async (post: number): Promise<void> => {
      const isInTime = (): boolean => this.#leases.holds(post) && clock.nowMs() < endMs + SAY_MS;
      const states = await side.lastStates(post);
      this.#released.set(post, await this.#states.leave(post, states, isInTime));
    };
    await Promise.all(posts.filter((post) => side.isHere(post)).map(leave));
    while (this.#released.size > 0 && clock.nowMs() < endMs) await this.#wait(10);
  }

  get isTalking(): boolean {
    return this.#peers.isTalking;
  }

  async close(): Promise<void> {
    this.#stopped = true;
    this.#callOff();
    const { bus } = this.#ports;
    // A node that was refused has no record. The record under its name belongs to another node.
    const hasJoined = Number.isFinite(this.#leases.validUntilMs);
    await this.#states.close();
    if (bus.connected && hasJoined) await bus.write(this.#leases.farewell());
    await bus.close();
  }

  get leads(): boolean {
    return this.#leases.holds(this.#ports.side.topology.sectors);
  }

  get key(): string {
    return keyOf({ node: this.#ports.name, incarnation: this.#leases.incarnation });
  }

  get others(): ReadonlyMap<string, string> {
    return new Map(this.#peers.all.map(({ name, key }) => [name, key]));
  }

  get orders(): SharedConfig {
    return this.#orders.orders;
  }

  order(
    change: (orders: SharedConfig) => Partial<SharedConfig> | undefined,
  ): Promise<SharedConfig> {
    return this.#orders.change(change);
  }

  hostOf(address: string): string | undefined {
    const { side, name } = this.#ports;
    const post = address === ORCHESTRATOR ? side.topology.sectors : side.sectorOf(address);
    if (post < 0) return undefined;
    return this.#leases.holds(post) ? name : this.#leases.hostOf(post)?.node;
  }

  status(): NodesStatus {
    const parts = { leases: this.#leases, peers: this.#peers, lost: this.#lost };
    return nodesStatus({ ...this.#ports, ...parts, copied: this.#states.journal?.isCopied });
  }

  #wait(ms: number): Promise<void> {
    return new Promise((resolve) => this.#ports.later(ms, () => resolve()));
  }
}
