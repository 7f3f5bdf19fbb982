import { isDeepStrictEqual } from "node:util";
import type { Clock, Log } from "../actors/ports.ts";
import { topologySize } from "../coordination/topology.ts";
import { PayloadCodec } from "../mailbox/payload.ts";
import type { SavedState } from "../runtime/dispatch/requests.ts";
import { JournalEstate, type LeftMessage } from "../runtime/journal/journal-estate.ts";
import type { JournalTail } from "../runtime/journal/journal-tail.ts";
import type { Later } from "../runtime/machine/later.ts";
import type { NodeSide } from "../runtime/nodes/node-side.ts";
import type { SectorStart, StateChunk } from "../runtime/nodes/sector-moves.ts";
import type { CutStart } from "./cut-start.ts";
import { type DiskSector, DiskSectors } from "./disk-sectors.ts";
import { JournalCopy } from "./journal-copy.ts";
import { JournalEstates, type OpenedEstate } from "./journal-estates.ts";
import { cutWord, isCutWord, type LeaseWrite } from "./lease-records.ts";
import type { NodeBus } from "./node-bus.ts";
import type { SectorLeases } from "./sector-leases.ts";
import { returnSectors, statesOf } from "./sector-return.ts";
import { StateParcel } from "./state-parcel.ts";

/** Between two looks at a record that is to change, and two tries to read what a node has left, ms. */
const LOOK_MS = 10;
const AGAIN_MS = 250;
/** To leave states at a server that answers. */
const TRIES = 20;
/** A sector does not wait longer than that for what cannot be had, ms. */
const PATIENCE_MS = 10_000;

/** Who has said nothing for so much of a lease may be lost. */
const SILENT = 0.75;

const ANEW = "the agents of a sector begin anew";

/** Seals a log whose messages wait until their node is back. */
const NO_HEIR = "";

export interface SectorStatesPorts {
  readonly bus: NodeBus;
  readonly side: NodeSide;
  readonly leases: SectorLeases;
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

/** What the agents of a sector were that another node had by then. */
interface LostSector {
  readonly chunks: readonly StateChunk[];
  readonly lostMs: number;
}

/**
 * Where the states of sectors are, and how they get here: from the log of whoever had the sector and is lost, or from
 * the parcel of one who gave it up. The sector's own record says which, and is changed before its agents begin, so that
 * of two nodes that believe to have it only one goes on from there.
 */
export class SectorStates {
  readonly #ports: SectorStatesPorts;
  readonly #self: string;
  readonly #parcel: StateParcel;
  readonly #copy: JournalCopy | undefined;
  readonly #estates: JournalEstates;
  /** Undefined without a journal. */
  readonly #disk: DiskSectors | undefined;
  /** By sector, what this node has given up and nobody has begun from. */
  readonly #left = new Map<number, DiskSector>();
  /** Sectors of which the server has lost every word. */
  #unknown: ReadonlySet<number> = new Set();
  /** This node's own log that was sealed last. */
  #ended: string | undefined;
  /** Sectors that were lost, and whose agents still run here as if they were not. */
  readonly outdated: Set<number> = new Set();
  /** By sector that is another's by now, what its agents were here. */
  readonly #lost = new Map<number, LostSector>();
  /** Sectors that this node had when it ended, cut off from the others. */
  #hadAlone: readonly number[];
  /** Logs of which this node knows what there is to finish. */
  readonly #inherited = new Set<string>();
  /** Until then others may still come with what is missed. */
  #patientMs = 0;
  #isClosed = false;

  constructor(ports: SectorStatesPorts) {
    this.#ports = ports;
    const { bus, side, tail, clock, later, log, leases } = ports;
    // Without a journal of its own a node can promise nothing, and finishes no other's promises.
    this.#self = tail === undefined ? NO_HEIR : leases.incarnation;
    this.#parcel = new StateParcel(bus, new PayloadCodec());
    this.#estates = new JournalEstates({ bus, clock, later, self: this.#self });
    this.#disk = tail && new DiskSectors(tail.files, topologySize(side.topology), later);
    const had = tail?.wasAlone === true ? (this.#disk?.all ?? []) : [];
    this.#hadAlone = had.filter(([, { left }]) => left === undefined).map(([post]) => post);
    const renamed = (): Promise<void> => this.#renameAll();
    const sealed = (name: string): Promise<void> => this.#disown(name);
    this.#copy = tail && new JournalCopy({ bus, tail, clock, later, log, sealed, renamed });
  }

  /** Undefined without a journal. */
  get isCopied(): boolean | undefined {
    return this.#copy?.isInStep;
  }

  async open(): Promise<void> {
    await this.#copy?.go();
  }

  /** Before this node takes anything: what its disk has, and the server has lost. */
  async giveBack(): Promise<void> {
    const { side, tail, leases, cut, clock, patienceMs } = this.#ports;
    this.#patientMs = clock.nowMs() + patienceMs;
    if (this.#disk === undefined || tail === undefined || cut !== undefined) return;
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

  /** The server answers, or no more. */
  connected(isConnected: boolean): void {
    // Without it nobody waits for what may be under way.
    if (!isConnected) this.#ports.tail?.copied(false);
    void this.#copy?.go();
  }

  /**
   * The states with which the agents of a sector begin here; `own` when this node's journal has them, `cut` when they
   * begin as in that. When they cannot be had for long, none.
   */
  async fetch(post: number): Promise<SectorStart> {
    const { leases, clock, log } = this.#ports;
    // Those who have them may be starting, too.
    const endMs = Math.max(clock.nowMs() + PATIENCE_MS, this.#patientMs);
    while (leases.holds(post) && !this.#isClosed) {
      const states = leases.statesOf(post);
      try {
        if (states === undefined) {
          if (this.#unknown.has(post))
            log.warn({ sector: post + 1 }, `${ANEW}: no node has its states`);
          return [];
        }
        if (typeof states === "number") return await this.#parcel.fetch(post, states);
        if (states === this.#copy?.name) return "own";
        if (this.#ports.cut !== undefined && states === cutWord(this.#ports.cut.name)) return "cut";
        const inherited = await this.#inherit(post, states);
        return (await this.#leftUnsaid(post)) ?? inherited;
      } catch (error) {
        const found = { sector: post + 1, states, error: String(error) };
        if (clock.nowMs() > endMs) {
          log.error(found, `${ANEW}: its states cannot be had`);
          return [];
        }
        log.warn(found, "states cannot be had yet");
        await this.#wait(AGAIN_MS);
      }
    }
    return [];
  }

  /**
   * What the last holder had left when it was lost, and could not say in the sector's record any more: its journal may
   * have the end of the agents by then.
   */
  async #leftUnsaid(post: number): Promise<readonly StateChunk[] | undefined> {
    const epoch = this.#ports.leases.epochOf(post) - 1;
    return (await this.#parcel.has(post, epoch)) ? this.#parcel.fetch(post, epoch) : undefined;
  }

  /** Reads ahead what those have left who may be lost. */
  foresee(): void {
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

  /** From a node that is lost; what it had promised comes along, to the first who asks for anything of it. */
  async #inherit(post: number, log: string): Promise<readonly StateChunk[]> {
    const { side } = this.#ports;
    const { estate, heir, offsetMs } = await this.#estates.open(log);
    if (!this.#inherited.has(log)) {
      this.#inherited.add(log);
      if (this.#copy?.owns(log) !== true) side.inherit(estate, heir === this.#self, offsetMs);
    }
    return statesOf(estate, side.topology, post);
  }

  /** What this node's own log had open when another one sealed it is that one's to finish. */
  async #disown(log: string): Promise<void> {
    const { estate, heir } = await this.#openOwn(log);
    this.#ended = log;
    if (heir !== NO_HEIR && this.#copy?.owns(heir) !== true) this.#ports.side.disown(estate);
  }

  /** A log of this node's journal, which has what the server has let go of. */
  async #openOwn(log: string): Promise<OpenedEstate> {
    const opened = await this.#estates.open(log);
    const { tail } = this.#ports;
    if (opened.at === undefined || tail === undefined) return opened;
    return { ...opened, estate: new JournalEstate(tail.filesUpTo(opened.at)) };
  }

  /** The states are in this node's journal: from now on they are where that is. False when the sector is another's. */
  async settle(post: number): Promise<boolean> {
    const { side, leases, clock, log } = this.#ports;
    await side.flushed().catch((error) => {
      // The sector begins all the same: should this node be lost too, it begins anew.
      log.error({ sector: post + 1, error: String(error) }, "states are not in the journal");
    });
    const endMs = clock.nowMs() + PATIENCE_MS;
    while (this.#copy?.isInStep === false && clock.nowMs() < endMs) await this.#wait(LOOK_MS);
    this.#left.delete(post);
    this.#hadAlone = [];
    await this.#noted(this.#disk?.set(post, { epoch: leases.epochOf(post) }));
    return this.#rename(post, () => leases.holds(post));
  }

  async #rename(post: number, isWanted: () => boolean): Promise<boolean> {
    const { leases, write } = this.#ports;
    while (isWanted() && !this.#isClosed) {
      const name = this.#copy?.name;
      if (leases.statesOf(post) === name) return true;
      const change = leases.moveStates(post, name);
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
    await Promise.all(posts.map((post) => this.#rename(post, () => isOurs(post))));
    this.#reconcileFound();
  }

  /** What this node did alone before it ended, and others have not gone on from. */
  #reconcileFound(): void {
    const { side, tail, clock } = this.#ports;
    const had = this.#hadAlone;
    this.#hadAlone = [];
    if (had.length === 0 || tail === undefined) return;
    const estate = new JournalEstate(tail.files);
    const lostMs = clock.nowMs();
    this.#reconcileAll(
      had.map((post) => [post, { chunks: statesOf(estate, side.topology, post), lostMs }]),
    );
  }

  /** This node was given up: what its journal says from now on is not what its sectors go on from. */
  async givenUp(): Promise<void> {
    await this.#copy?.seal();
  }

  /**
   * What this node has done with a sector that was another's by then, and `chunks` is what its agents had become: those
   * that are not as their journal had them when the other one went on from it are told to it, and durable messages that
   * were handled since are handled there once more.
   */
  reconcile(post: number, chunks: readonly StateChunk[]): void {
    if (this.#ended === undefined) return;
    // All that are lost at one time together: the journal is read once.
    if (this.#lost.size === 0)
      this.#ports.later(AGAIN_MS, () => {
        const lost = [...this.#lost];
        this.#lost.clear();
        this.#reconcileAll(lost);
      });
    this.#lost.set(post, { chunks, lostMs: this.#ports.clock.nowMs() });
  }

  #reconcileAll(lost: readonly (readonly [post: number, sector: LostSector])[]): void {
    this.#tellAll(lost).catch((error) =>
      this.#ports.log.error({ error: String(error) }, "what was done meanwhile is not told"),
    );
  }

  async #tellAll(lost: readonly (readonly [post: number, sector: LostSector])[]): Promise<void> {
    const { side, tail } = this.#ports;
    const { estate } = await this.#openOwn(this.#ended as string);
    const handled = tail === undefined ? [] : estate.handledSince(tail.files);
    const { agentsPerSector } = side.topology;
    const tell = async ([post, { chunks, lostMs }]: (typeof lost)[number]): Promise<void> => {
      const from = post * agentsPerSector;
      const to = from + agentsPerSector;
      const before = new Map(estate.statesOf(from, to));
      const changed = chunks
        .flatMap(({ states }) => states)
        .filter(([agent, state]) => !isDeepStrictEqual(before.get(agent), state));
      // What is younger was handled by right: the sector has come back meanwhile.
      const repeated = handled.filter(
        ({ target, createdMs }) => target >= from && target < to && createdMs < lostMs,
      );
      if (changed.length + repeated.length > 0) await this.#tell(post, changed, repeated);
    };
    await Promise.all(lost.map(tell));
  }

  /** As soon as it is known who has the sector. */
  async #tell(
    post: number,
    changed: readonly SavedState[],
    handled: readonly LeftMessage[],
  ): Promise<void> {
    const { side, clock } = this.#ports;
    const endMs = clock.nowMs() + PATIENCE_MS;
    while (!side.reconcile(post, changed, handled)) {
      if (clock.nowMs() > endMs) throw new Error(`nobody has sector ${post + 1}`);
      await this.#wait(AGAIN_MS);
    }
  }

  /** Leaves the states of a sector that is given up for whoever has it next; where they are then. */
  async leave(post: number, chunks: readonly StateChunk[]): Promise<number | undefined> {
    const epoch = this.#ports.leases.epochOf(post);
    // A server that does not take them does not hold the sector up: then they are missed, and not forgotten. One that
    // is away does, for nobody can have the sector yet.
    const isLeft = async (): Promise<boolean> =>
      chunks.length === 0 || (await this.#parcel.leave(post, epoch, chunks));
    for (let tries = 0; tries < TRIES && !(await isLeft()); ) {
      // Others find what the journal has.
      if (this.#isClosed) return undefined;
      if (this.#ports.bus.connected) tries++;
      await this.#wait(AGAIN_MS);
    }
    // From now on the journal has them no more.
    this.#noted(this.#disk?.delete(post));
    this.#left.set(post, { epoch, left: chunks });
    return chunks.length === 0 ? undefined : epoch;
  }

  /** A sector is another's, or nobody's: what is here of it counts as long as nobody has gone on from there. */
  elsewhere(post: number): void {
    const { leases } = this.#ports;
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

  /** After `leave` of all sectors nobody needs the log any more. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#estates.close();
    // What nobody has taken over the server alone would have.
    for (const [post, sector] of this.#left) this.#noted(this.#disk?.set(post, sector));
    await this.#noted(this.#disk?.saved());
    await this.#copy?.close(this.#ports.leases.held === 0);
  }

  #wait(ms: number): Promise<void> {
    return new Promise((resolve) => this.#ports.later(ms, () => resolve()));
  }
}
