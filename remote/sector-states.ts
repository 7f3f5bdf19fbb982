import type { Clock, Log } from "../actors/ports.ts";
import { PayloadCodec } from "../mailbox/payload.ts";
import type { MessageNames } from "../runtime/journal/finished-messages.ts";
import { JournalCorruptError } from "../runtime/journal/journal-segments.ts";
import type { JournalTail } from "../runtime/journal/journal-tail.ts";
import type { Later } from "../runtime/machine/later.ts";
import { type DurablePast, NO_PAST } from "../runtime/nodes/durable-arrivals.ts";
import type { NodeSide } from "../runtime/nodes/node-side.ts";
import type { SectorStart, StateChunk } from "../runtime/nodes/sector-moves.ts";
import type { CutStart } from "./cut-start.ts";
import type { DiskSector, DiskSectors } from "./disk-sectors.ts";
import type { JournalCopy } from "./journal-copy.ts";
import { JournalEstates } from "./journal-estates.ts";
import { cutWord, isCutWord, type LeaseWrite, type PostRecord } from "./lease-records.ts";
import type { NodeBus } from "./node-bus.ts";
import type { OrderBook } from "./order-book.ts";
import { OwnJournal } from "./own-journal.ts";
import type { SectorLeases } from "./sector-leases.ts";
import { parcelOf, returnSectors } from "./sector-return.ts";
import { isEmpty, StateParcel, StatesMissingError } from "./state-parcel.ts";

/** Between two looks at a record that is to change, and two tries to read what a node has left, ms. */
const LOOK_MS = 10;
const AGAIN_MS = 250;
/** No lease has this epoch, so nobody continues from a parcel that is left under it. */
const TRIAL_EPOCH = 0;
/** A sector does not wait longer than that for states that the server does not have, ms. */
const PATIENCE_MS = 10_000;

/** Who has said nothing for so much of a lease may be lost. */
const SILENT = 0.75;

const ANEW = "the agents of a sector begin anew";

export interface SectorStatesPorts {
  readonly bus: NodeBus;
  readonly side: NodeSide;
  readonly leases: SectorLeases;
  readonly orders: OrderBook;
  /** How long a node that starts waits for the others, ms. */
  readonly patienceMs: number;
  /** The journal of this node; undefined without a data folder. */
  readonly tail: JournalTail | undefined;
  readonly write: (write: LeaseWrite) => void;
  readonly clock: Clock;
  readonly later: Later;
  readonly log: Log;
  /** The cut that the mesh begins from. */
  readonly cut: CutStart | undefined;
}

/** With what a sector begins here. */
interface Found {
  readonly states: SectorStart;
  readonly past: DurablePast;
}

/**
 * Where the states of sectors are, and how they get here: from the log of whoever had the sector and is lost, or from
 * the parcel of one who gave it up. The sector's own record says which, and is changed before its agents begin, so that
 * of two nodes that believe to have it only one goes on from there.
 */
export class SectorStates {
  readonly #ports: SectorStatesPorts;
  readonly #parcel: StateParcel;
  readonly #estates: JournalEstates;
  /** Undefined without a data folder. */
  readonly journal: OwnJournal | undefined;
  /** By sector, what this node has given up and nobody has begun from. */
  readonly #left = new Map<number, DiskSector>();
  /** Sectors of which the server has lost every word. */
  #unknown: ReadonlySet<number> = new Set();
  /** Sectors that were lost, and whose agents still run here as if they were not. */
  readonly outdated: Set<number> = new Set();
  /** Logs of which this node knows the operations. */
  readonly #inherited = new Set<string>();
  /** Until then others may still come with what is missed. */
  #patientMs = 0;
  #isClosed = false;

  constructor(ports: SectorStatesPorts) {
    this.#ports = ports;
    const { bus, tail, orders } = ports;
    const isOwed = (log: string): boolean => orders.orders.journals?.[log] !== undefined;
    this.#parcel = new StateParcel(bus, PayloadCodec.forwarding());
    this.#estates = new JournalEstates({ ...ports, isOwed });
    this.journal =
      tail &&
      new OwnJournal({
        ...ports,
        tail,
        estates: this.#estates,
        renamed: () => this.#renameAll(),
        madeGood: (post) => this.elsewhere(post),
      });
  }

  get #copy(): JournalCopy | undefined {
    return this.journal?.copy;
  }

  get #disk(): DiskSectors | undefined {
    return this.journal?.disk;
  }

  /** Before this node takes anything: what its disk has, and the server has lost. */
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

  /** The server has lost all that it had, or its last writes. */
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

  /** The server answers, or no more. */
  connected(isConnected: boolean): void {
    // Without it nobody waits for what may be under way.
    if (!isConnected) this.#ports.tail?.copied(false);
    else this.#leaveAgain();
    this.#copy?.verify();
  }

  /**
   * The states with which the agents of a sector begin here; `own` when this node's journal has them, `cut` when they
   * begin as in that. None when they are missing or damaged for long; a server that fails is waited for.
   */
  async fetch(post: number, holds: () => boolean): Promise<Found> {
    const { leases, clock, log } = this.#ports;
    // Those who have them may be starting, too.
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

  /** Called several times in a lease. */
  look(): void {
    this.#foresee();
    this.journal?.look(this.outdated.size === 0);
  }

  /** Reads ahead what those have left who may be lost. */
  #foresee(): void {
    const { leases, clock } = this.#ports;
    const nowMs = clock.nowMs();
    const silent = leases.nodes.filter(({ name, changedMs, leaseMs }) => {
      return name !== leases.name && changedMs < nowMs - leaseMs * SILENT;
    });
    // Who does not hear itself either knows nothing of the others, and needs its time for its own lease.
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

  /** From a node that is lost. */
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

  /** The states are in this node's journal: from now on they are where that is. False when the sector is another's. */
  async settle(post: number, holds: () => boolean): Promise<boolean> {
    const { side, leases, log } = this.#ports;
    await side.flushed().catch((error) => {
      // The sector begins all the same: should this node be lost too, it begins anew.
      log.error({ sector: post + 1, error: String(error) }, "states are not in the journal");
    });
    await this.journal?.beforePromises(post, () => holds() && !this.#isClosed);
    if (!holds()) return false;
    this.#left.delete(post);
    await this.#noted(this.#disk?.set(post, { epoch: leases.epochOf(post) }));
    return this.#say(post, () => this.#copy?.name, holds);
  }

  /** Resolves when the record of a sector says where its states are; with false when that is not wanted any more. */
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

  /** The log has another name: the sectors that are here and still this node's say so before anything is promised. */
  async #renameAll(): Promise<void> {
    const { side, leases } = this.#ports;
    const posts = Array.from({ length: side.topology.sectors }, (_, post) => post);
    // One that has come again meanwhile begins with what the other node made of it, not with what is here.
    const isOurs = (post: number): boolean =>
      leases.holds(post) && side.isHere(post) && !this.outdated.has(post);
    const name = (): string | undefined => this.#copy?.name;
    await Promise.all(posts.map((post) => this.#say(post, name, () => isOurs(post))));
  }

  /** This node was given up: what its journal says from now on is not what its sectors go on from. */
  async givenUp(): Promise<void> {
    await this.journal?.givenUp();
    for (const post of this.outdated) this.#ports.side.gateway.durable?.forget(post);
  }

  /** A sector has ended here that was another's by then, and `chunks` is what its agents had become. */
  reconcile(post: number, chunks: readonly StateChunk[]): void {
    this.outdated.delete(post);
    this.journal?.lost(post, chunks);
  }

  /**
   * Whether the states of a running sector can be left for another node, tried with the states as they are now. Rejects
   * when they cannot be read.
   */
  async canLeave(post: number): Promise<boolean> {
    const { side, leases, clock } = this.#ports;
    const trial = { chunks: await side.currentStates(post), finished: [] };
    if (isEmpty(trial)) return true;
    return clock.nowMs() < leases.validUntilMs && this.#parcel.leave(post, TRIAL_EPOCH, trial);
  }

  /** Leaves the states of a sector that is given up for whoever has it next; where they are then. */
  async leave(
    post: number,
    chunks: readonly StateChunk[],
    holds: () => boolean,
  ): Promise<number | undefined> {
    const { leases, clock } = this.#ports;
    const epoch = leases.epochOf(post);
    const left = { chunks, finished: (await this.journal?.finishedOf(post)) ?? [] };
    // The sector stays this node's until the server has them.
    while (!isEmpty(left)) {
      // Others find what the journal has.
      if (this.#isClosed || !holds()) return undefined;
      // Who may have been given up would put them in the place of those that count.
      const isLeased = clock.nowMs() < leases.validUntilMs;
      if (isLeased && (await this.#parcel.leave(post, epoch, left))) break;
      await this.#wait(AGAIN_MS);
    }
    const where = isEmpty(left) ? undefined : epoch;
    // First, should the server lose them at once.
    this.#left.set(post, { epoch, left });
    // Before the journal has the end of the agents: whoever went on from there would find nothing.
    if (await this.#say(post, () => where, holds)) this.#noted(this.#disk?.delete(post));
    else this.#left.delete(post);
    return where;
  }

  /** A sector is another's, or nobody's: what is here of it counts as long as nobody has gone on from there. */
  elsewhere(post: number): void {
    const { leases } = this.#ports;
    // Should this node end before that is made good, its disk must say that it had the sector.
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
    // What nobody has taken over the server alone would have.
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
