import type { Clock, Log } from "../../api/actor/ports.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import type { MessageNames } from "../../persistence/journal/finished-messages.ts";
import { JournalCorruptError } from "../../persistence/journal/journal-segments.ts";
import type { JournalTail } from "../../persistence/journal/journal-tail.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
import { type DurablePast, NO_PAST } from "../gateway/inbound-durable.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { SectorStart, StateChunk } from "../gateway/sector-migration.ts";
import { cutWord, isCutWord, type LeaseWrite, type PostRecord } from "../leases/lease-records.ts";
import type { SectorLeases } from "../leases/sector-leases.ts";
import type { NodeBus } from "../transport/node-bus.ts";
import type { CutStart } from "./cut-start.ts";
import type { DiskSector, DiskSectors } from "./disk-sectors.ts";
import { HandoffState, isEmpty, StatesMissingError } from "./handoff-state.ts";
import type { JournalReplicator } from "./journal-replicator.ts";
import { LocalJournal } from "./local-journal.ts";
import { OrphanedJournals } from "./orphaned-journals.ts";
import { parcelOf, returnSectors } from "./sector-return.ts";
import type { SharedConfigStore } from "./shared-config-store.ts";

/** Polling interval for a record change, and retry delay for reading or storing states, ms. */
const LOOK_MS = 10;
const AGAIN_MS = 250;
/** No lease has this epoch, so nobody continues from a parcel that is left under it. */
const TRIAL_EPOCH = 0;
/** How long a sector waits for states that the server does not have, ms. */
const PATIENCE_MS = 10_000;

/** A node that is silent for this fraction of its lease may be lost. */
const SILENT = 0.75;

const ANEW = "the agents of a sector begin anew";

export interface SectorStatesPorts {
  readonly bus: NodeBus;
  readonly side: NodeEndpoint;
  readonly leases: SectorLeases;
  readonly orders: SharedConfigStore;
  /** How long a node that starts waits for the others, ms. */
  readonly patienceMs: number;
  /** This node's journal; undefined without a data directory. */
  readonly tail: JournalTail | undefined;
  readonly write: (write: LeaseWrite) => void;
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly log: Log;
  /** The cut that the mesh starts from. */
  readonly cut: CutStart | undefined;
}

/** The data that a sector starts with on this node. */
interface Found {
  readonly states: SectorStart;
  readonly past: DurablePast;
}

/**
 * Locates and fetches sector states: from the log of a lost holder, or from the parcel of one that released the sector.
 * The sector's record says which. It is updated before the agents start, so that if two nodes both think they hold the
 * sector, only one continues.
 */
export class SectorStates {
  readonly #ports: SectorStatesPorts;
  readonly #parcel: HandoffState;
  readonly #estates: OrphanedJournals;
  /** Undefined without a data directory. */
  readonly journal: LocalJournal | undefined;
  /** By sector: states that this node has released and no node has started from yet. */
  readonly #left = new Map<number, DiskSector>();
  /** Sectors whose records the server has lost. */
  #unknown: ReadonlySet<number> = new Set();
  /** Sectors that were lost, but whose agents are still running here. */
  readonly outdated: Set<number> = new Set();
  /** Logs whose operations this node has already loaded. */
  readonly #inherited = new Set<string>();
  /** Until this time, other nodes may still join with missing states. */
  #patientMs = 0;
  #isClosed = false;

  constructor(ports: SectorStatesPorts) {
    this.#ports = ports;
    const { bus, tail, orders } = ports;
    const isOwed = (log: string): boolean => orders.orders.journals?.[log] !== undefined;
    this.#parcel = new HandoffState(bus, PayloadCodec.forwarding());
    this.#estates = new OrphanedJournals({ ...ports, isOwed });
    this.journal =
      tail &&
      new LocalJournal({
        ...ports,
        tail,
        estates: this.#estates,
        renamed: () => this.#renameAll(),
        madeGood: (post) => this.elsewhere(post),
      });
  }

  get #copy(): JournalReplicator | undefined {
    return this.journal?.copy;
  }

  get #disk(): DiskSectors | undefined {
    return this.journal?.disk;
  }

  /** Restores from this node's disk what the server has lost. Call before claiming any sector. */
  async giveBack(): Promise<void> {
    const { side, tail, leases, cut, clock, patienceMs } = this.#ports;
    this.#patientMs = clock.nowMs() + patienceMs;
    if (this.#disk === undefined || tail === undefined || cut !== undefined) return;
    this.journal?.cameBack();
    this.#unknown = await returnSectors({
      ...this.#ports,
      tail,
      disk: this.#disk,
      parcel: this.#parcel,
      topology: side.topology,
      wait: (ms) => this.#wait(ms),
    });
    leases.isReturning = this.#unknown.size > 0;
  }

  /** The server has lost all its data, or its last writes. */
  onBucket(): void {
    this.#estates.forgetAll();
    this.#copy?.doubt();
    this.#leaveAgain();
  }

  /** The next holder of a sector that this node gave up may be waiting for a parcel that the server has lost. */
  #leaveAgain(): void {
    for (const [post, { epoch, left }] of this.#left)
      if (left !== undefined && !isEmpty(left)) void this.#parcel.leave(post, epoch, left);
  }

  /** The connection to the server was restored or lost. */
  connected(isConnected: boolean): void {
    // While disconnected, writes must not wait for replication.
    if (!isConnected) this.#ports.tail?.copied(false);
    else this.#leaveAgain();
    this.#copy?.verify();
  }

  /**
   * The states that a sector's agents start with: `own` if this node's journal has them, `cut` if the cut does. Empty
   * if they stay missing or corrupt past the timeout. Waits indefinitely for a failing server.
   */
  async fetch(post: number, holds: () => boolean): Promise<Found> {
    const { leases, clock, log } = this.#ports;
    // The nodes that have the states may still be starting.
    let endMs = Math.max(clock.nowMs() + PATIENCE_MS, this.#patientMs);
    while (holds() && !this.#isClosed) {
      const states = leases.statesOf(post);
      try {
        if (states === undefined) {
          if (this.#unknown.has(post))
            log.warn({ sector: post + 1 }, `${ANEW}: no node has its states`);
          return found([]);
        }
        if (typeof states === "number") {
          const { chunks, finished } = await this.#parcel.fetch(post, states);
          return found(chunks, finished);
        }
        if (states === this.#copy?.name) return found("own", await this.journal?.finishedOf(post));
        if (this.#ports.cut !== undefined && states === cutWord(this.#ports.cut.name))
          return found("cut");
        return await this.#inherit(post, states);
      } catch (error) {
        const said = { sector: post + 1, states, error: String(error) };
        const isGone = error instanceof StatesMissingError || error instanceof JournalCorruptError;
        if (!isGone || !this.#ports.bus.connected)
          endMs = Math.max(endMs, clock.nowMs() + PATIENCE_MS);
        if (clock.nowMs() > endMs) {
          log.error(said, `${ANEW}: its states cannot be had`);
          return found([]);
        }
        log.warn(said, "states cannot be had yet");
        await this.#wait(AGAIN_MS);
      }
    }
    return found([]);
  }

  /** Called several times per lease. */
  look(): void {
    this.#foresee();
    this.journal?.look(this.outdated.size === 0);
  }

  /** Prefetches the logs of nodes that may be lost. */
  #foresee(): void {
    const { leases, clock } = this.#ports;
    const nowMs = clock.nowMs();
    const silent = leases.nodes.filter(({ name, changedMs, leaseMs }) => {
      return name !== leases.name && changedMs < nowMs - leaseMs * SILENT;
    });
    // A node that misses its own renewals knows nothing about the others, and should spend its time on its lease.
    const isHeard = leases.nodes.some(({ name, changedMs, leaseMs }) => {
      return name === leases.name && changedMs > nowMs - leaseMs / 2;
    });
    if (silent.length === 0 || !isHeard) return;
    for (let post = 0; post < this.#ports.side.topology.sectors; post++) {
      const states = leases.statesOf(post);
      const host = leases.hostOf(post)?.node;
      if (
        typeof states === "string" &&
        !isCutWord(states) &&
        silent.some((one) => one.name === host)
      )
        this.#estates.foresee(states);
    }
  }

  /** Reads a sector from the log of a lost node. */
  async #inherit(post: number, log: string): Promise<Found> {
    const { side } = this.#ports;
    const { estate, offsetMs } = await this.#estates.open(log);
    if (!this.#inherited.has(log)) {
      this.#inherited.add(log);
      if (this.#copy?.owns(log) !== true) side.learnOperations(estate);
    }
    const { topology } = side;
    const { chunks, finished } = parcelOf(estate, topology, post);
    const from = post * topology.agentsPerSector;
    const open = estate.messagesFor(from, from + topology.agentsPerSector);
    return { states: chunks, past: { finished, open, offsetMs } };
  }

  /** Points the sector's record at this node's journal, once the states are in it. False if the sector was lost. */
  async settle(post: number, holds: () => boolean): Promise<boolean> {
    const { side, leases, log } = this.#ports;
    await side.flushed().catch((error) => {
      // The sector starts anyway. If this node is lost too, its agents restart without state.
      log.error({ sector: post + 1, error: String(error) }, "states are not in the journal");
    });
    await this.journal?.beforePromises(post, () => holds() && !this.#isClosed);
    if (!holds()) return false;
    this.#left.delete(post);
    await this.#noted(this.#disk?.set(post, { epoch: leases.epochOf(post) }));
    return this.#say(post, () => this.#copy?.name, holds);
  }

  /** Writes the location of a sector's states to its record. Resolves with false if `isWanted` turns false first. */
  async #say(
    post: number,
    where: () => PostRecord["states"],
    isWanted: () => boolean,
  ): Promise<boolean> {
    const { leases, write } = this.#ports;
    while (isWanted() && !this.#isClosed) {
      if (leases.statesOf(post) === where()) return true;
      const change = leases.moveStates(post, where());
      if (change !== undefined) write(change);
      await this.#wait(LOOK_MS);
    }
    return false;
  }

  /** Points the records of this node's running sectors at the new log, before any write is acknowledged. */
  async #renameAll(): Promise<void> {
    const { side, leases } = this.#ports;
    const posts = Array.from({ length: side.topology.sectors }, (_, post) => post);
    // A sector that was lost and regained must start from the other node's states, not from those here.
    const isOurs = (post: number): boolean =>
      leases.holds(post) && side.isHere(post) && !this.outdated.has(post);
    const name = (): string | undefined => this.#copy?.name;
    await Promise.all(posts.map((post) => this.#say(post, name, () => isOurs(post))));
  }

  /** This node was declared dead, so its sectors do not continue from anything it writes from now on. */
  async givenUp(): Promise<void> {
    await this.journal?.givenUp();
    for (const post of this.outdated) this.#ports.side.gateway.durable?.forget(post);
  }

  /** A sector has stopped here after another node took it. `chunks` holds its agents' last states. */
  reconcile(post: number, chunks: readonly StateChunk[]): void {
    this.outdated.delete(post);
    this.journal?.lost(post, chunks);
  }

  /**
   * Tests whether a running sector can be handed over, by storing its current states. Rejects if they cannot be read.
   */
  async canLeave(post: number): Promise<boolean> {
    const { side, leases, clock } = this.#ports;
    const trial = { chunks: await side.currentStates(post), finished: [] };
    if (isEmpty(trial)) return true;
    return clock.nowMs() < leases.validUntilMs && this.#parcel.leave(post, TRIAL_EPOCH, trial);
  }

  /** Stores the states of a released sector for its next holder. Resolves with the parcel's epoch, if there is one. */
  async leave(
    post: number,
    chunks: readonly StateChunk[],
    holds: () => boolean,
  ): Promise<number | undefined> {
    const { leases, clock } = this.#ports;
    const epoch = leases.epochOf(post);
    const left = { chunks, finished: (await this.journal?.finishedOf(post)) ?? [] };
    // The sector stays with this node until the server has the states.
    while (!isEmpty(left)) {
      // Other nodes will use the journal instead.
      if (this.#isClosed || !holds()) return undefined;
      // Without a valid lease this node could overwrite the current holder's parcel.
      const isLeased = clock.nowMs() < leases.validUntilMs;
      if (isLeased && (await this.#parcel.leave(post, epoch, left))) break;
      await this.#wait(AGAIN_MS);
    }
    const where = isEmpty(left) ? undefined : epoch;
    // Remember them first, in case the server loses them at once.
    this.#left.set(post, { epoch, left });
    // Update the record before the journal records the agents' stop, or a node reading it would find no states.
    if (await this.#say(post, () => where, holds)) this.#noted(this.#disk?.delete(post));
    else this.#left.delete(post);
    return where;
  }

  /** Another node holds the sector, or none does. Keeps the local copy until some node has continued from it. */
  elsewhere(post: number): void {
    const { leases } = this.#ports;
    // If this node stops before the repair is done, its disk must still show that it had the sector.
    if (leases.holds(post) || this.outdated.has(post) || this.journal?.apart.owes(post) === true)
      return;
    const { epoch } = this.#left.get(post) ?? this.#disk?.get(post) ?? {};
    const states = leases.statesOf(post);
    const isOwn = typeof states === "string" && this.#copy?.owns(states) === true;
    const isOpen = states === undefined && leases.hostOf(post) === undefined;
    if (states === epoch || isOwn || isOpen) return;
    this.#left.delete(post);
    this.#noted(this.#disk?.delete(post));
  }

  async #noted(saved: Promise<void> | undefined): Promise<void> {
    await saved?.catch((error) =>
      this.#ports.log.error({ error: String(error) }, "it is not on disk which sectors are here"),
    );
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#estates.close();
    // Save parcels that no node has taken over, or the server would have the only copy.
    for (const [post, sector] of this.#left) this.#noted(this.#disk?.set(post, sector));
    await this.#noted(this.#disk?.saved());
    await this.journal?.close();
  }

  #wait(ms: number): Promise<void> {
    return new Promise((resolve) => this.#ports.later(ms, () => resolve()));
  }
}

function found(states: SectorStart, finished: MessageNames = []): Found {
  return { states, past: { ...NO_PAST, finished } };
}
