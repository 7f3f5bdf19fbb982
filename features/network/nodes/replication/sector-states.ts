import type { MovedEvent } from "../../../../actors/events/sector-events.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { logFailure } from "../../../../base/platform/log-failure.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { MessageNames } from "../../../../storage/journal/finished-messages.ts";
import type { JournalTail } from "../../../../storage/journal/journal-tail.ts";
import { OrphanedJournal } from "../../../../storage/journal/orphaned-journal.ts";
import { type DurablePast, NO_PAST } from "../gateway/inbound-durable.ts";
import type { SectorStart, StateChunk } from "../gateway/sector-migration.ts";
import { cutMarker, isCutMarker, type LeaseRecord } from "../leases/lease-records.ts";
import type { NodeParts } from "../node-parts.ts";
import type { CutStart } from "./cut-start.ts";
import type { DiskSector, DiskSectors } from "./disk-sectors.ts";
import { type Handoff, HandoffState, isEmpty, StatesMissingError } from "./handoff-state.ts";
import type { JournalReplicator } from "./journal-replicator.ts";
import { LocalJournal } from "./local-journal.ts";
import { LostMessages } from "./lost-messages.ts";
import { ObsoleteHandoffs } from "./obsolete-handoffs.ts";
import { OrphanedJournals } from "./orphaned-journals.ts";
import { handoffOf, returnSectors, targetsOf } from "./sector-return.ts";

/** Polling interval for a record change, and retry delay for reading or storing states, ms. */
const POLL_MS = 10;
const AGAIN_MS = 250;
/**
 * The epoch under which states are stored only to test the store. No lease has it, so no node starts from those states.
 */
const TRIAL_EPOCH = 0;
/** How long a sector waits for states that the server does not have, ms. */
const TIMEOUT_MS = 10_000;

/** A node that is silent for this fraction of its lease may be lost. */
const SILENT = 0.75;

const STATE_LOST = "a sector's agents start without state";

export interface SectorStatesPorts
  extends NodeParts<
    "bus" | "endpoint" | "leases" | "config" | "write" | "clock" | "later" | "log"
  > {
  /** How long a node that starts waits for the others, ms. */
  readonly patienceMs: number;
  /** This node's journal; undefined without a data directory. */
  readonly tail: JournalTail | undefined;
  /** The cut that the mesh starts from. */
  readonly cut: CutStart | undefined;
  /** Reports an incident of a sector to operators. */
  readonly report: (sector: number, text: string) => void;
}

/** The data that a sector starts with on this node. */
interface Found {
  readonly states: SectorStart;
  readonly past: DurablePast;
  readonly events: readonly MovedEvent[];
}

/**
 * Locates and fetches the states of a sector's agents. They are either in a log (the server's copy of a lost holder's
 * journal) or in a handoff (what a holder stored when it released the sector). The sector's lease record says which.
 * That record is updated before the agents start, so that if two nodes both think they hold the sector, only one
 * continues.
 */
export class SectorStates {
  readonly #ports: SectorStatesPorts;
  readonly #handoff: HandoffState;
  readonly #orphans: OrphanedJournals;
  readonly #obsolete: ObsoleteHandoffs;
  /** Sectors whose handoff this node has begun to store since they last started here. */
  readonly #leaving = new Set<number>();
  /** This node's journal and its replication; undefined without a data directory. */
  readonly journal: LocalJournal | undefined;
  /** By sector: states that this node has released and no node has started from yet. */
  readonly #left = new Map<number, DiskSector>();
  /** Sectors whose records the server has lost. */
  #unknown: ReadonlySet<number> = new Set();
  /** Sectors that another node has taken, but whose agents are still running here. */
  readonly outdated: Set<number> = new Set();
  /** Logs whose operations this node has already loaded. */
  readonly #inherited = new Set<string>();
  /** Until this time, nodes that have the missing states may still join, ms. */
  #awaitPeersUntilMs = 0;
  #isClosed = false;

  constructor(ports: SectorStatesPorts) {
    this.#ports = ports;
    const { bus, tail, config, leases, endpoint } = ports;
    const isNeeded = (log: string): boolean => {
      for (let sector = 0; sector < endpoint.topology.sectors; sector++)
        if (leases.statesOf(sector) === log) return true;
      return config.current.journals?.[log] !== undefined;
    };
    this.#handoff = new HandoffState(bus);
    this.#orphans = new OrphanedJournals({ ...ports, isNeeded });
    this.#obsolete = new ObsoleteHandoffs({
      ...ports,
      isSettled: (sector) =>
        leases.holds(sector) &&
        !this.#leaving.has(sector) &&
        leases.statesOf(sector) === this.#copy?.name,
    });
    this.journal =
      tail &&
      new LocalJournal({
        ...ports,
        tail,
        orphans: this.#orphans,
        renamed: () => this.#renameAll(),
        onRepaired: (sector) => this.onRemote(sector),
      });
  }

  get #copy(): JournalReplicator | undefined {
    return this.journal?.copy;
  }

  get #disk(): DiskSectors | undefined {
    return this.journal?.disk;
  }

  /** Restores from this node's disk what the server has lost. Call before claiming any sector. */
  async restoreFromDisk(): Promise<void> {
    const { endpoint, tail, leases, cut, clock, patienceMs } = this.#ports;
    this.#awaitPeersUntilMs = clock.nowMs() + patienceMs;
    if (this.#disk === undefined || tail === undefined || cut !== undefined) return;
    this.journal?.onRestart();
    this.#unknown = await returnSectors({
      ...this.#ports,
      tail,
      disk: this.#disk,
      handoff: this.#handoff,
      topology: endpoint.topology,
      wait: (ms) => pauseOn(this.#ports.later, ms),
    });
    leases.isReturning = this.#unknown.size > 0;
  }

  /** Deletes, in the background, the journal copies that no node needs any more. */
  trimIdleLogs(): void {
    this.#orphans
      .trimIdle()
      .catch(logFailure(this.#ports.log, "warn", "old journal copies stay until the next start"));
  }

  /** The server has lost all its data, or its last writes. */
  onServerDataLoss(): void {
    this.#orphans.forgetAll();
    this.#copy?.recheck();
    this.#republishHandoffs();
  }

  /**
   * Stores this node's handoffs again, because a sector's next holder may be waiting for one that the server has lost.
   */
  #republishHandoffs(): void {
    for (const [sector, { epoch, left }] of this.#left)
      if (left !== undefined && !isEmpty(left)) void this.#handoff.leave(sector, epoch, left);
  }

  /** The connection to the server was restored or lost. */
  connected(isConnected: boolean): void {
    // While disconnected, writes must not wait for replication.
    if (!isConnected) this.#ports.tail?.copied(false);
    else this.#republishHandoffs();
    this.#copy?.verify();
  }

  /**
   * Finds the states that a sector's agents start with: `"own"` if this node's journal has them, `"cut"` if the cut
   * does, and otherwise the states themselves.
   *
   * The agents start without their states only if the server keeps answering that it does not have them, and no node
   * restores them in time. After any other failure the states still exist, so this retries for as long as this node
   * `holds` the sector.
   */
  async fetch(sector: number, holds: () => boolean): Promise<Found> {
    const { leases, clock, log, report } = this.#ports;
    // The nodes that have the states may still be starting.
    let endMs = Math.max(clock.nowMs() + TIMEOUT_MS, this.#awaitPeersUntilMs);
    let reportAtMs = endMs;
    while (holds() && !this.#isClosed) {
      const states = leases.statesOf(sector);
      try {
        if (states === undefined) {
          if (this.#unknown.has(sector))
            log.warn({ sector: sector + 1 }, `${STATE_LOST}: no node has its states`);
          return found([]);
        }
        if (typeof states === "number") {
          const {
            chunks,
            finished,
            interrupted,
            events = [],
          } = await this.#handoff.fetch(sector, states);
          if (interrupted === undefined) return found(chunks, finished, events);
          // The clocks' offset is unknown, so the messages keep the time that they had left at the handover.
          const offsetMs = interrupted.atMs - clock.nowMs();
          return {
            states: chunks,
            past: { finished, open: interrupted.messages, offsetMs },
            events,
          };
        }
        if (states === this.#copy?.name) {
          const { tail } = this.#ports;
          if (tail) this.#learnOperations(states, () => new OrphanedJournal(tail.files));
          return found("own", (await this.journal?.progressOf(sector))?.finished);
        }
        if (this.#ports.cut !== undefined && states === cutMarker(this.#ports.cut.name))
          return found("cut", [], this.#ports.endpoint.eventsOfCut(sector));
        return await this.#inherit(sector, states);
      } catch (error) {
        const fields = { sector: sector + 1, states, error: String(error) };
        if (!(error instanceof StatesMissingError) || !this.#ports.bus.isStoreUp)
          endMs = Math.max(endMs, clock.nowMs() + TIMEOUT_MS);
        if (clock.nowMs() > endMs) {
          log.error(fields, `${STATE_LOST}: its states could not be fetched`);
          report(
            sector,
            "this sector's agents start without state: the shared store has lost their states",
          );
          return found([]);
        }
        if (clock.nowMs() > reportAtMs) {
          reportAtMs = Number.POSITIVE_INFINITY;
          report(sector, `this sector cannot start until its states can be read: ${String(error)}`);
        }
        log.warn(fields, "could not fetch a sector's states yet");
        await pauseOn(this.#ports.later, AGAIN_MS);
      }
    }
    return found([]);
  }

  /** Call when a sector is gained, before its record points at this node's journal. */
  lostMessagesOf(sector: number): LostMessages {
    return new LostMessages({ ...this.#ports, orphans: this.#orphans, copy: this.#copy }, sector);
  }

  /** Called several times per lease. */
  poll(): void {
    this.#prefetchLogs();
    this.#obsolete.poll();
    this.journal?.poll(this.outdated.size === 0);
    const { endpoint, leases } = this.#ports;
    for (const sector of endpoint.events.waitingSectors)
      if (!leases.holds(sector) && this.#isElsewhere(sector)) endpoint.events.discard(sector);
  }

  /** Whether the next start of a sector will not read this node's journal, or a copy of it. */
  #isElsewhere(sector: number): boolean {
    const { leases } = this.#ports;
    const states = leases.statesOf(sector);
    if (states === undefined) return leases.hostOf(sector) !== undefined;
    return typeof states !== "string" || this.#copy?.owns(states) !== true;
  }

  /** Prefetches the logs of nodes that may be lost. */
  #prefetchLogs(): void {
    const { leases, clock } = this.#ports;
    const nowMs = clock.nowMs();
    const silent = leases.nodes.filter(({ name, changedMs, leaseMs }) => {
      return name !== leases.name && changedMs < nowMs - leaseMs * SILENT;
    });
    // If this node's own renewals are late, the silence of others means nothing, and renewing its lease is more urgent.
    const isResponsive = leases.nodes.some(({ name, changedMs, leaseMs }) => {
      return name === leases.name && changedMs > nowMs - leaseMs / 2;
    });
    if (silent.length === 0 || !isResponsive) return;
    for (let sector = 0; sector < this.#ports.endpoint.topology.sectors; sector++) {
      const states = leases.statesOf(sector);
      const host = leases.hostOf(sector)?.node;
      if (
        typeof states === "string" &&
        !isCutMarker(states) &&
        silent.some((one) => one.name === host)
      )
        this.#orphans.prefetch(states);
    }
  }

  #learnOperations(log: string, read: () => OrphanedJournal): void {
    if (!this.#inherited.has(log)) this.#ports.endpoint.learnOperations(read());
    this.#inherited.add(log);
  }

  /** Reads a sector from the log of a lost node. */
  async #inherit(sector: number, log: string): Promise<Found> {
    const { endpoint, clock } = this.#ports;
    const { orphan, offsetMs } = await this.#orphans.open(log);
    this.#learnOperations(log, () => orphan);
    const { topology } = endpoint;
    const { chunks, finished, events = [] } = handoffOf(orphan, topology, sector, wallNowMs(clock));
    const open = orphan.messagesFor(...targetsOf(topology, sector));
    return { states: chunks, past: { finished, open, offsetMs }, events };
  }

  /** Points the sector's record at this node's journal, once the states are in it. False if the sector was lost. */
  async settle(sector: number, holds: () => boolean): Promise<boolean> {
    const { leases } = this.#ports;
    await this.#untilJournaled(sector, holds);
    await this.journal?.beforePromises(sector, () => holds() && !this.#isClosed);
    if (!holds()) return false;
    this.#left.delete(sector);
    await this.#logSaveFailure(this.#disk?.set(sector, { epoch: leases.epochOf(sector) }));
    if (!(await this.#recordStates(sector, () => this.#copy?.name, holds))) return false;
    this.#leaving.delete(sector);
    this.#obsolete.schedule();
    return true;
  }

  /** Resolves when this node's disk has the sector's states and events, or when the node no longer `holds` the sector. */
  async #untilJournaled(sector: number, holds: () => boolean): Promise<void> {
    const { endpoint, later, report } = this.#ports;
    for (let tries = 1; holds();) {
      try {
        await endpoint.flushed();
        if (endpoint.events.isWritten) return;
        await pauseOn(later, POLL_MS);
      } catch (error) {
        if (tries++ === 1 && holds())
          report(
            sector,
            `this sector cannot start until this node can journal its states: ${String(error)}`,
          );
        await pauseOn(later, AGAIN_MS);
      }
    }
  }

  /** Writes the location of a sector's states to its record. Resolves with false if `isWanted` turns false first. */
  async #recordStates(
    sector: number,
    where: () => LeaseRecord["states"],
    isWanted: () => boolean,
  ): Promise<boolean> {
    const { leases, write } = this.#ports;
    while (isWanted() && !this.#isClosed) {
      if (leases.statesOf(sector) === where()) return true;
      const change = leases.moveStates(sector, where());
      if (change !== undefined) write(change);
      await pauseOn(this.#ports.later, POLL_MS);
    }
    return false;
  }

  /** Points the records of this node's running sectors at the new log, before any write is acknowledged. */
  async #renameAll(): Promise<void> {
    const { endpoint, leases } = this.#ports;
    const sectors = Array.from({ length: endpoint.topology.sectors }, (_, sector) => sector);
    // A sector that was lost and regained must start from the other node's states, not from those here.
    const isOurs = (sector: number): boolean =>
      leases.holds(sector) && endpoint.isHere(sector) && !this.outdated.has(sector);
    const name = (): string | undefined => this.#copy?.name;
    await Promise.all(
      sectors.map((sector) => this.#recordStates(sector, name, () => isOurs(sector))),
    );
  }

  /**
   * Called when this node was declared dead. Ends its journal's copy, so that no node continues from its later writes.
   */
  async onDeclaredDead(): Promise<void> {
    await this.journal?.onDeclaredDead();
    for (const sector of this.outdated) this.#ports.endpoint.gateway.durable?.forget(sector);
  }

  /** A sector has stopped here after another node took it. `chunks` holds its agents' last states. */
  reconcile(sector: number, chunks: readonly StateChunk[]): void {
    this.outdated.delete(sector);
    this.journal?.onSectorLost(sector, chunks);
  }

  /**
   * Tests whether a running sector can be handed over, by storing its current states. Rejects if they cannot be read,
   * or the journal cannot be written.
   */
  async canLeave(sector: number): Promise<boolean> {
    const { endpoint, leases, clock } = this.#ports;
    await endpoint.flushed();
    const trial = { chunks: await endpoint.migration.currentStates(sector), finished: [] };
    if (isEmpty(trial)) return true;
    if (clock.nowMs() >= leases.validUntilMs) return false;
    const isStored = await this.#handoff.leave(sector, TRIAL_EPOCH, trial);
    // The sector stays, so no next holder deletes the parts that were stored.
    if (!isStored) this.#obsolete.schedule();
    return isStored;
  }

  /**
   * Stores the states of a released sector for its next holder. Resolves with the handoff's epoch, if there is one.
   * The result means nothing once the node no longer `holds` the sector. Rejects if the journal cannot be read.
   */
  async leave(
    sector: number,
    chunks: readonly StateChunk[],
    holds: () => boolean,
  ): Promise<number | undefined> {
    const { leases, clock, endpoint } = this.#ports;
    const epoch = leases.epochOf(sector);
    this.#leaving.add(sector);
    const { finished = [], interrupted = [] } = (await this.journal?.progressOf(sector)) ?? {};
    const left: Handoff = {
      chunks,
      finished,
      events: holds() ? endpoint.events.handOver(sector) : [],
      ...(interrupted.length > 0 && {
        interrupted: { messages: interrupted, atMs: clock.nowMs() },
      }),
    };
    // The sector stays with this node until the server has the states.
    while (!isEmpty(left)) {
      // Other nodes will use the journal instead.
      if (this.#isClosed || !holds()) return undefined;
      // Without a valid lease this node could overwrite the current holder's handoff.
      const isLeased = clock.nowMs() < leases.validUntilMs;
      if (isLeased && (await this.#handoff.leave(sector, epoch, left))) break;
      await pauseOn(this.#ports.later, AGAIN_MS);
    }
    const where = isEmpty(left) ? undefined : epoch;
    // Remember them first, in case the server loses them at once.
    this.#left.set(sector, { epoch, left });
    // Update the record before the journal records the agents' stop, or a node reading it would find no states.
    if (await this.#recordStates(sector, () => where, holds)) {
      this.#logSaveFailure(this.#disk?.delete(sector));
      endpoint.events.discard(sector);
    } else this.#left.delete(sector);
    return where;
  }

  /**
   * Called when another node holds the sector, or none does. Forgets this node's copy of the sector's states, but only
   * once some node has started from them.
   */
  onRemote(sector: number): void {
    const { leases } = this.#ports;
    // Keep the entry until split-brain repair is done: if this node stops first, its disk must still show the sector.
    if (
      leases.holds(sector) ||
      this.outdated.has(sector) ||
      this.journal?.splitBrain.needsRepair(sector) === true
    )
      return;
    const { epoch } = this.#left.get(sector) ?? this.#disk?.get(sector) ?? {};
    if (leases.statesOf(sector) === epoch || !this.#isElsewhere(sector)) return;
    this.#left.delete(sector);
    this.#logSaveFailure(this.#disk?.delete(sector));
  }

  async #logSaveFailure(saved: Promise<void> | undefined): Promise<void> {
    const { log } = this.#ports;
    await saved?.catch(logFailure(log, "error", "could not record this node's sectors on disk"));
  }

  /** Resolves with false if other nodes need this node's journal, and its copy is incomplete. */
  async close(hasJoined: boolean): Promise<boolean> {
    this.#isClosed = true;
    this.#orphans.close();
    // Save handoffs that no node has taken over, or the server would have the only copy.
    for (const [sector, entry] of this.#left) this.#logSaveFailure(this.#disk?.set(sector, entry));
    await this.#logSaveFailure(this.#disk?.saved());
    return (await this.journal?.close(hasJoined)) ?? true;
  }
}

function found(
  states: SectorStart,
  finished: MessageNames = [],
  events: readonly MovedEvent[] = [],
): Found {
  return { states, past: { ...NO_PAST, finished }, events };
}
