/**
 * Assigns sectors to nodes through leases in a shared bucket, written by compare-and-set. Does no I/O: the owner passes
 * in the time and the bucket's entries, and performs the returned writes.
 *
 * Each node renews one record about itself, and holds its leases (sectors and the orchestrator role) while that record
 * is alive. Another node that sees no change for longer than a lease, by its own clock, marks that same record dead.
 * Only one of this write and the next renewal can succeed, so the owner always finds out. Only then are its leases free.
 * Each is claimed under the next epoch, which fences the previous holder. Clocks are never compared.
 *
 * If the bucket is lost, the highest epoch may be unknown. Epochs in a bucket therefore start above its creation time
 * in ms, which exceeds all epochs of the previous bucket. Holders rewrite their leases under such an epoch.
 */

import type { NodeOptions } from "../../../../base/api/mesh/node-api.ts";
import { type IncompatibleNode, KnownNodes } from "./known-nodes.ts";
import type { LeaseChange } from "./lease-change.ts";
import {
  isFresh,
  type LeaseHolder,
  type LeaseRecord,
  type LeaseWrite,
  type LeaseWritten,
  leaseIdOf,
  leaseKey,
  NODE_PROTOCOL,
  type NodeRecord,
  nodeKey,
  nodeOf,
  recordOf,
} from "./lease-records.ts";
import { LocalLease } from "./local-lease.ts";
import { ableNodes, type CodeView, isNewerThanAny, strictestFeature } from "./sector-needs.ts";

/** A node's identity and lease settings. */
export interface LeaseOptions
  extends Pick<NodeOptions, "expected" | "patienceMs" | "upgradeDelayMs"> {
  readonly messaging?: NodeRecord["messaging"];
  readonly name: string;
  /** Different at each start. A suffix is added each time the node is declared dead. */
  readonly incarnation: string;
  readonly sectors: number;
  /** Lease duration, ms. A node that has not renewed within it may be declared dead. */
  readonly leaseMs: number;
  /** Which code features each node has; undefined in a mesh without named agents. */
  readonly code?: CodeView | undefined;
}

/** A node as this one sees it. */
export interface SeenNode extends NodeRecord {
  readonly name: string;
  /** When the node's record last changed, in ms of this node's clock. */
  readonly changedMs: number;
  readonly sectors: number;
}

interface LeaseEntry {
  record: LeaseRecord | undefined;
  revision: number;
  /** A write by this node is in flight. */
  writing: boolean;
  /** This node holds the lease and is handing it over. */
  leaving: boolean;
  /** When the record was deleted or overwritten with something invalid, ms; NaN while the record is intact. */
  foreignMs: number;
  /** A code feature that the sector needs and this node lacks. It is written to the lease's record. */
  needs?: string | undefined;
}

/** Maximum lease writes in flight. */
const WRITES = 64;

/** One node's view of the leases. */
export class SectorLeases {
  readonly #options: LeaseOptions;
  readonly #nodes: KnownNodes;
  readonly #entries: LeaseEntry[];
  readonly #changes: LeaseChange[] = [];
  incarnation: string;
  /** The bucket's creation time by the server's clock, which is a lower bound on its epochs. */
  #bucketMs = 0;
  #generation = 0;
  readonly #lease: LocalLease;
  #joinedMs = Number.NaN;
  /**
   * True if the server has lost its data and this node belonged to the mesh before that. The node then waits before it
   * claims a sector without a record, because the node that has that sector's states may still join.
   */
  isReturning = false;
  #draining = false;
  #delaysUpgrade = false;
  #connected: boolean | undefined;
  hasResigned = false;
  #left = false;
  #writing = 0;

  constructor(options: LeaseOptions) {
    this.#options = options;
    this.incarnation = options.incarnation;
    this.#nodes = new KnownNodes(options.name);
    this.#lease = new LocalLease(options.leaseMs);
    this.#entries = Array.from({ length: options.sectors + 1 }, () => ({
      record: undefined,
      revision: 0,
      writing: false,
      leaving: false,
      foreignMs: Number.NaN,
    }));
  }

  get name(): string {
    return this.#options.name;
  }

  /** Until this time, no other node can declare this node dead. In ms of this node's clock. */
  get validUntilMs(): number {
    return this.#lease.validUntilMs;
  }

  /**
   * Like {@link validUntilMs}, but counts only renewals that have come back through {@link onEntry}, ms. Entries arrive
   * in order, so this node has seen every takeover that was written before such a renewal.
   */
  get watchedUntilMs(): number {
    return this.#lease.watchedUntilMs;
  }

  /** When the last successful renewal was begun, ms: the node had not been declared dead by then. */
  get renewedMs(): number {
    return this.validUntilMs - this.#options.leaseMs;
  }

  /** Renews the lease at the next tick. */
  renewNow(): void {
    this.#lease.renewSoon();
  }

  /** Whether this node holds the lease, as far as it knows. */
  holds(leaseId: number): boolean {
    const { record } = this.#entries[leaseId];
    return record?.node === this.name && record.incarnation === this.incarnation;
  }

  /** Number of sectors held, not counting the orchestrator role. */
  get held(): number {
    let held = 0;
    for (let leaseId = 0; leaseId < this.#options.sectors; leaseId++)
      if (this.holds(leaseId)) held++;
    return held;
  }

  /** The last known epoch of a lease; 0 if it has never been held. */
  epochOf(leaseId: number): number {
    return this.#entries[leaseId].record?.epoch ?? 0;
  }

  /** Whether a record of the lease has been seen. */
  isKnown(leaseId: number): boolean {
    return this.#entries[leaseId].record !== undefined;
  }

  /** Where the states of a sector's agents are; undefined if there are none. */
  statesOf(leaseId: number): LeaseRecord["states"] {
    return this.#entries[leaseId].record?.states;
  }

  /**
   * Returns the write that changes where a sector's states are stored. Returns undefined if another write is in flight,
   * or if this node does not hold the lease.
   */
  moveStates(leaseId: number, states: LeaseRecord["states"]): LeaseWrite | undefined {
    const { record, writing } = this.#entries[leaseId];
    if (record === undefined || !this.holds(leaseId) || writing) return undefined;
    return this.#write(leaseId, recordOf(record, states));
  }

  /** The holder of a lease; undefined if it has no live holder of this node's protocol. */
  hostOf(leaseId: number): LeaseHolder | undefined {
    const { record } = this.#entries[leaseId];
    if (record?.node === undefined || record.incarnation === undefined) return undefined;
    if (!this.isUp(record.node, record.incarnation)) return undefined;
    if (record.node !== this.name && this.#nodes.isIncompatible(record.node)) return undefined;
    return { node: record.node, incarnation: record.incarnation, epoch: record.epoch };
  }

  /** The known nodes of this node's protocol that are not dead, sorted by name. */
  get nodes(): readonly SeenNode[] {
    const counts = new Map<string, number>();
    for (const { record } of this.#entries.slice(0, this.#options.sectors))
      if (record?.node !== undefined) counts.set(record.node, (counts.get(record.node) ?? 0) + 1);
    return this.#nodes.live
      .map(([name, { record, changedMs }]) => ({
        ...record,
        name,
        changedMs,
        sectors: counts.get(name) ?? 0,
      }))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** These get no link and no sector from this node. The leases that they have taken stay theirs until they expire. */
  get incompatible(): readonly IncompatibleNode[] {
    return this.#nodes.incompatible;
  }

  /** The longest lease of any live node, ms. Any node that is silent for this long has expired. */
  get longestMs(): number {
    return Math.max(this.#options.leaseMs, ...this.nodes.map(({ leaseMs }) => leaseMs));
  }

  /** Returns and clears the changes since the last call, in order. */
  takeChanges(): LeaseChange[] {
    return this.#changes.splice(0);
  }

  /** Handles the current value of a bucket entry. */
  onEntry(key: string, value: NodeRecord | LeaseRecord, revision: number, nowMs: number): void {
    const node = nodeOf(key);
    if (node !== undefined) this.#onNode(node, value as NodeRecord, revision, nowMs);
    if (node === this.name && value.incarnation === this.incarnation)
      this.#lease.watched((value as NodeRecord).beat);
    const leaseId = leaseIdOf(key, this.#options.sectors);
    if (leaseId >= 0) this.#onLease(leaseId, value as LeaseRecord, revision);
  }

  /**
   * A record was deleted or overwritten with something else. The known value stays valid, and its owner rewrites it. If
   * no value was known, an owner may be about to write one.
   */
  onForeign(key: string, revision: number, nowMs: number): void {
    const leaseId = leaseIdOf(key, this.#options.sectors);
    if (leaseId >= 0 && revision >= this.#entries[leaseId].revision)
      Object.assign(this.#entries[leaseId], { revision, foreignMs: nowMs });
    const node = nodeOf(key);
    if (node === undefined) return;
    this.#nodes.onForeign(node, revision);
    if (node === this.name) this.#lease.renewSoon();
  }

  /** Whether the bucket has node records that fail authentication. Those nodes may be gone. */
  get hasForeign(): boolean {
    return this.#nodes.hasForeign;
  }

  /** The unauthenticated nodes that are alive. */
  get untrusted(): readonly string[] {
    return this.#nodes.untrusted;
  }

  /** The bucket was replaced. Holders keep their leases and rewrite their records. */
  onServerDataLoss(madeMs: number, nowMs: number): void {
    this.#bucketMs = madeMs;
    this.#nodes.onServerDataLoss(nowMs);
    for (const entry of this.#entries) {
      entry.revision = 0;
      if (entry.record !== undefined) entry.foreignMs = nowMs;
    }
    this.#lease.renewSoon();
  }

  /** Handles the result of a write. */
  onWritten(write: LeaseWrite, written: LeaseWritten, nowMs: number): void {
    const leaseId = leaseIdOf(write.key, this.#options.sectors);
    if (leaseId >= 0) {
      this.#writing--;
      this.#entries[leaseId].writing = false;
      if (written.ok) this.#onLease(leaseId, write.value as LeaseRecord, written.revision);
      return;
    }
    const node = nodeOf(write.key) as string;
    this.#nodes.onAnswered(node);
    if (node === this.name) this.#lease.answered();
    if (written.ok) this.#onNode(node, write.value as NodeRecord, written.revision, nowMs);
  }

  /** The write that releases a lease after its agents have stopped. `states` says where their states are. */
  release(leaseId: number, states?: LeaseRecord["states"]): LeaseWrite | undefined {
    const entry = this.#entries[leaseId];
    if (!this.holds(leaseId) || entry.writing) return undefined;
    return this.#write(leaseId, recordOf({ epoch: this.epochOf(leaseId) }, states));
  }

  /**
   * Notes that a sector needs a feature that this node's code lacks. The sector moves once another node has the
   * feature.
   */
  require(leaseId: number, feature: string): void {
    if (this.holds(leaseId)) this.#entries[leaseId].needs = feature;
  }

  /** The nodes in `up` that have the code feature that a sector needs; all of `up` if none has it. */
  #candidates(leaseId: number, up: readonly SeenNode[]): readonly SeenNode[] {
    const { record, needs = record?.needs } = this.#entries[leaseId];
    return ableNodes(this.#options.code, up, needs);
  }

  /** The code feature that this node should record in the lease as required for the sector. */
  #needsOf(leaseId: number, nodes: readonly SeenNode[]): string | undefined {
    const { record, needs } = this.#entries[leaseId];
    if (leaseId === this.#options.sectors) return undefined;
    return needs ?? strictestFeature(this.#options.code, nodes, record?.needs);
  }

  /** Cancels the handover of a lease for now. It is chosen again if this node still holds more than its share. */
  retain(leaseId: number): void {
    this.#entries[leaseId].leaving = false;
  }

  /** The write that sets the initial states of an unheld sector; undefined if a write is in flight. */
  initialize(leaseId: number, states: LeaseRecord["states"]): LeaseWrite | undefined {
    if (this.#entries[leaseId].writing) return undefined;
    return this.#write(leaseId, recordOf({ epoch: this.epochOf(leaseId) + 1 }, states));
  }

  /** Whether another node can take this one's sectors. */
  get hasSuccessor(): boolean {
    return this.nodes.some(({ name, state }) => name !== this.name && state === "alive");
  }

  /** Whether another node is going to hand sectors to this one, to balance them. */
  get isOwedSectors(): boolean {
    const up = this.nodes.filter(({ state }) => state === "alive");
    const share = this.#options.sectors / up.length;
    if (this.#delaysUpgrade || this.held >= Math.floor(share)) return false;
    return up.some(({ sectors }) => sectors > Math.ceil(share));
  }

  /**
   * Sets whether this node is connected to NATS, which its next renewal publishes. Reconnecting undoes {@link resign}.
   */
  setConnected(connected: boolean): void {
    if (connected !== this.#connected) this.#lease.renewSoon();
    this.#connected = connected;
    if (connected) this.hasResigned = false;
  }

  /**
   * Marks this node dead until it reaches NATS again, so that other nodes take over its sectors. A takeover also
   * recovers its unfinished messages from the journal, whereas a handover without NATS would leave them behind.
   */
  resign(): void {
    if (!this.hasResigned) this.#lease.end();
    this.hasResigned = true;
  }

  /** Stops claiming leases, and hands over those that this node holds. */
  drain(): void {
    this.#draining = true;
    this.#lease.renewSoon();
  }

  /** The node's final write, which marks it dead. Call when it holds nothing. */
  leaveWrite(): LeaseWrite {
    this.#left = true;
    return this.#ownWrite(this.#lease.next(), "dead");
  }

  #ownWrite(beat: number, state: NodeRecord["state"]): LeaseWrite {
    const value: NodeRecord = {
      incarnation: this.incarnation,
      beat,
      state,
      leaseMs: this.#options.leaseMs,
      protocol: NODE_PROTOCOL,
      ...(this.#connected !== undefined && { connected: this.#connected }),
      ...(this.#options.messaging && { messaging: this.#options.messaging }),
      ...(this.#delaysUpgrade && { delaysUpgrade: true }),
    };
    return { key: nodeKey(this.name), value, revision: this.#nodes.revisionOf(this.name) };
  }

  /** Returns the writes that are due. */
  tick(nowMs: number): LeaseWrite[] {
    if (Number.isNaN(this.#joinedMs)) this.#joinedMs = nowMs;
    const writes = this.#renewal(nowMs);
    writes.push(...this.#nodes.declarations(nowMs, this.validUntilMs));
    if (nowMs < this.validUntilMs) writes.push(...this.#assertions(), ...this.#claims(nowMs));
    return writes;
  }

  #renewal(nowMs: number): LeaseWrite[] {
    if (this.hasResigned && this.#nodes.get(this.name)?.record.state === "dead") return [];
    const beat = this.#lease.renew(nowMs);
    if (beat === undefined) return [];
    const { code, upgradeDelayMs = 0 } = this.#options;
    this.#delaysUpgrade =
      nowMs - this.#joinedMs < upgradeDelayMs && isNewerThanAny(code, this.nodes);
    const state = this.hasResigned ? "dead" : this.#draining ? "draining" : "alive";
    return [this.#ownWrite(beat, state)];
  }

  /** Rewrites the records of this node's leases if the bucket has lost them, or if the required feature has changed. */
  #assertions(): LeaseWrite[] {
    const writes: LeaseWrite[] = [];
    const { nodes } = this;
    for (let leaseId = 0; leaseId < this.#entries.length && this.#writing < WRITES; leaseId++) {
      const { record, revision, foreignMs, writing } = this.#entries[leaseId];
      if (record === undefined || writing || !this.holds(leaseId)) continue;
      const isThere = revision > 0 && Number.isNaN(foreignMs);
      if (!isThere || record.needs !== this.#needsOf(leaseId, nodes))
        writes.push(this.#write(leaseId, record));
    }
    return writes;
  }

  #claims(nowMs: number): LeaseWrite[] {
    const { sectors, expected = 1, patienceMs = 30_000 } = this.#options;
    const up = this.nodes.filter(({ state }) => state === "alive");
    const rank = up.findIndex(({ name }) => name === this.name);
    if (this.#draining && this.hasSuccessor) this.#releaseLeases(sectors + 1, () => true);
    if (rank < 0 || this.#draining) return [];
    const isAwaitingPeers = nowMs - this.#joinedMs < patienceMs;
    const share = Math.ceil(sectors / up.length);
    const first = isAwaitingPeers ? Math.ceil(sectors / Math.max(up.length, expected)) : share;
    const writes: LeaseWrite[] = [];
    let held = this.held;
    // Each node starts at its own offset, so that concurrent claims rarely collide.
    for (let i = 0; i < sectors && this.#writing < WRITES; i++) {
      const leaseId = (rank * share + i) % sectors;
      const { record, writing } = this.#entries[leaseId];
      if (writing) {
        if (!this.holds(leaseId)) held++;
        continue;
      }
      if (this.#isTaken(leaseId, nowMs)) continue;
      const able = this.#candidates(leaseId, up);
      const most = isFresh(record) ? first : Math.ceil(sectors / able.length);
      if (!able.includes(up[rank]) || held >= most) continue;
      if (record === undefined && this.isReturning && isAwaitingPeers) continue;
      held++;
      writes.push(this.#claim(leaseId));
    }
    if (!this.#isTaken(sectors, nowMs) && !this.#entries[sectors].writing)
      writes.push(this.#claim(sectors));
    this.#releaseLeases(sectors, (leaseId) => !this.#candidates(leaseId, up).includes(up[rank]));
    // Hand over any sectors beyond this node's share, if another node has room.
    const hasRoom = (node: SeenNode): boolean =>
      node.name !== this.name &&
      !node.delaysUpgrade &&
      node.sectors < Math.floor(sectors / up.length);
    this.#releaseLeases(this.held - share, (leaseId) =>
      this.#candidates(leaseId, up).some(hasRoom),
    );
    return writes;
  }

  #releaseLeases(count: number, mayMove: (leaseId: number) => boolean): void {
    let left = count;
    for (const { leaving } of this.#entries) if (leaving) left--;
    for (let leaseId = this.#entries.length - 1; leaseId >= 0 && left > 0; leaseId--) {
      const entry = this.#entries[leaseId];
      if (!this.holds(leaseId) || entry.leaving || entry.writing || !mayMove(leaseId)) continue;
      if (leaseId === this.#options.sectors && !this.#draining) continue;
      entry.leaving = true;
      left--;
      this.#changes.push({ kind: "to-give-up", leaseId });
    }
  }

  #claim(leaseId: number): LeaseWrite {
    const { name: node, incarnation } = this;
    const record = { node, incarnation, epoch: this.epochOf(leaseId) + 1 };
    return this.#write(leaseId, recordOf(record, this.statesOf(leaseId)));
  }

  #write(leaseId: number, record: LeaseRecord): LeaseWrite {
    const entry = this.#entries[leaseId];
    entry.writing = true;
    this.#writing++;
    const key = leaseKey(leaseId, this.#options.sectors);
    const epoch = Math.max(record.epoch, this.#bucketMs + 1);
    const needs = this.#needsOf(leaseId, this.nodes);
    return { key, value: { ...record, epoch, ...(needs && { needs }) }, revision: entry.revision };
  }

  /** Whether a live node, including this one, holds the lease or may be about to rewrite its record. */
  #isTaken(leaseId: number, nowMs: number): boolean {
    const { record, foreignMs } = this.#entries[leaseId];
    if (record === undefined && nowMs - foreignMs < this.#options.leaseMs) return true;
    if (record?.node === undefined) return false;
    // A holder rewrites a lost record at once. This record was not rewritten, so the lease must have been released.
    if (!this.holds(leaseId) && nowMs - foreignMs > 2 * this.#options.leaseMs) return false;
    return this.isUp(record.node, record.incarnation as string);
  }

  /** Whether this incarnation of a node is alive. */
  isUp(name: string, incarnation: string): boolean {
    if (name === this.name) return incarnation === this.incarnation;
    return this.#nodes.isUp(name, incarnation);
  }

  #onNode(name: string, record: NodeRecord, revision: number, nowMs: number): void {
    const seen = this.#nodes.get(name);
    if (seen !== undefined && revision <= seen.revision) return;
    // A plain renewal changes no leases. Skip the scan, because every node sees every renewal.
    const isRenewal =
      seen?.record.incarnation === record.incarnation && seen.record.state === record.state;
    const before = isRenewal ? [] : this.#leasesOf(name);
    this.#nodes.set(name, record, revision, nowMs);
    if (name === this.name) this.#onLocalRecord(record);
    for (const leaseId of before)
      if (this.hostOf(leaseId) === undefined) this.#reportChange(leaseId);
  }

  /** The leases held by the named node, if it is not this one. */
  #leasesOf(name: string): number[] {
    return [...this.#entries.keys()].filter(
      (id) => name !== this.name && this.hostOf(id)?.node === name,
    );
  }

  #onLocalRecord(record: NodeRecord): void {
    if (this.#left) return;
    if (record.incarnation === this.incarnation && record.state !== "dead") {
      this.#lease.seen(record.beat);
      return;
    }
    // A record from an earlier run. The next renewal replaces it and frees its leases.
    if (this.validUntilMs === Number.NEGATIVE_INFINITY && record.incarnation !== this.incarnation) {
      this.#lease.renewSoon();
      return;
    }
    this.startNewIncarnation();
  }

  /** Loses all leases and starts a new incarnation, as when this node was declared dead or another node uses its name. */
  startNewIncarnation(): void {
    const held = [...this.#entries.keys()].filter((leaseId) => this.holds(leaseId));
    this.incarnation = `${this.#options.incarnation}-${++this.#generation}`;
    this.#lease.end();
    this.#changes.push({ kind: "declared-dead" });
    for (const leaseId of held) this.#lose(leaseId);
  }

  #lose(leaseId: number): void {
    this.#entries[leaseId].leaving = false;
    this.#changes.push({ kind: "lost", leaseId });
    this.#reportChange(leaseId);
  }

  #reportChange(leaseId: number): void {
    this.#changes.push({ kind: "elsewhere", leaseId, host: this.hostOf(leaseId) });
  }

  #onLease(leaseId: number, record: LeaseRecord, revision: number): void {
    const entry = this.#entries[leaseId];
    if (revision <= entry.revision) return;
    entry.foreignMs = Number.NaN;
    const held = this.holds(leaseId);
    const { epoch } = record;
    const isSame = epoch === this.epochOf(leaseId);
    entry.revision = revision;
    entry.record = record;
    const holds = this.holds(leaseId);
    if (!holds) entry.needs = undefined;
    if (holds && !held) this.#changes.push({ kind: "gained", leaseId, epoch });
    else if (holds && !isSame) this.#changes.push({ kind: "renumbered", leaseId, epoch });
    else if (held && !holds) {
      // A record without a node: either this node released the lease, or another took it and released it again.
      const isReleased = record.node === undefined && (entry.leaving || isSame);
      entry.leaving = false;
      if (isReleased) this.#reportChange(leaseId);
      else this.#lose(leaseId);
    } else if (!holds) this.#reportChange(leaseId);
  }
}
