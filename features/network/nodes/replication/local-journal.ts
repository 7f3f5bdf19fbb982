import { NO_SECTOR } from "../../../../actors/events/event-frame.ts";
import { topologySize } from "../../../../base/coordination/topology/topology.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { JournalPlace } from "../../../../storage/journal/journal-writer.ts";
import { NameMap } from "../../../../storage/journal/name-map.ts";
import {
  OrphanedJournal,
  type UnfinishedMessage,
} from "../../../../storage/journal/orphaned-journal.ts";
import type { StateChunk } from "../gateway/sector-migration.ts";
import type { NodeParts } from "../node-parts.ts";
import { DiskSectors } from "./disk-sectors.ts";
import { type Fence, FencedTurns, handledAgain, isSentAgain, lostAgents } from "./fenced-turns.ts";
import { JournalRegister } from "./journal-register.ts";
import { isBefore, JournalReplicator, type JournalReplicatorPorts } from "./journal-replicator.ts";
import { localProgress, type ProgressOfSector } from "./local-progress.ts";
import { movedLetters } from "./moved-letters.ts";
import type { OrphanedJournals } from "./orphaned-journals.ts";
import { readdressed } from "./other-shape.ts";
import { SealedLetters } from "./sealed-letters.ts";
import { SplitBrainRepair, type SplitBrainRepairPorts } from "./split-brain-repair.ts";

/** Polling interval and timeout for a sector that waits for replication, ms. */
const POLL_MS = 10;
const TIMEOUT_MS = 10_000;

export interface LocalJournalPorts
  extends SplitBrainRepairPorts,
    Pick<JournalReplicatorPorts, "renamed">,
    NodeParts<"bus" | "leases" | "config"> {
  readonly orphans: OrphanedJournals;
}

/**
 * A node's journal in a multi-node mesh. Copies the journal to a log on the server, registers that log, and takes over
 * the open messages and dead letters of lost nodes.
 *
 * A node that takes over from this one ends this node's log with a marker, the "seal", and continues from that
 * position, the "fence". This class then works out which sectors and messages still belong to this node.
 */
export class LocalJournal {
  readonly copy: JournalReplicator;
  readonly disk: DiskSectors;
  readonly splitBrain: SplitBrainRepair;
  readonly progressOf: ProgressOfSector;
  readonly #ports: LocalJournalPorts;
  readonly #register: JournalRegister;
  readonly #fenced: FencedTurns;
  readonly #sealedLetters: SealedLetters;
  /** Where the journal ended when this node started. */
  readonly #startedAt: JournalPlace;
  /** False until this process may have acknowledged a write. Until then, the whole journal is from before its start. */
  #mayHaveAcknowledged = false;
  /** Sectors that this node held when it last stopped while cut off from the others. */
  #heldWhileIsolated: readonly number[];
  /** The sectors in `#heldWhileIsolated` that other nodes had taken over and run by the time this node restarted. */
  #continuedElsewhere: readonly number[] = [];
  /**
   * Sectors on this node's disk that other nodes had taken over when it started. Cleared once its log has been checked.
   */
  #replaced: readonly number[] = [];
  /**
   * The last fence and its journal position. Kept while the sectors' lease records still name the log that ended there.
   */
  #lastFence: readonly [fence: Fence, at: JournalPlace] | undefined;
  /** Number of seals that this node is writing to its own log because it was declared dead. */
  #sealing = 0;
  /** The copy has stopped to wait for the lease, and has to be restarted. */
  #isCopyPaused = false;
  #isClosed = false;

  constructor(ports: LocalJournalPorts) {
    this.#ports = ports;
    const { endpoint, tail, later } = ports;
    this.disk = new DiskSectors(tail.files, topologySize(endpoint.topology), later);
    this.#heldWhileIsolated = tail.wasAlone ? this.#onDisk : [];
    this.#startedAt = tail.end;
    tail.retain(true);
    this.splitBrain = new SplitBrainRepair(ports);
    this.#fenced = new FencedTurns({ ...ports, onDone: () => void this.copy.replicate() });
    this.#fenced.lost(this.splitBrain.sectors);
    // With PostgreSQL, NATS may stay reachable while the database is not. A node without a valid lease could then
    // answer from a state that another node has since changed.
    const needsLease = ports.bus.sharedStore === "postgres";
    const isLeased = (): boolean => !needsLease || ports.clock.nowMs() < ports.leases.validUntilMs;
    endpoint.hasWholeCopy = () =>
      tail.isConfirmed &&
      this.#sealing === 0 &&
      !this.#fenced.isPending &&
      endpoint.storeFailure() === undefined;
    endpoint.isCopied = () => endpoint.hasWholeCopy() && isLeased();
    endpoint.confirmsAnswers = needsLease;
    tail.requireCopy(needsLease);
    this.#sealedLetters = new SealedLetters(ports);
    endpoint.beginReplay = () => this.#sealedLetters.beginReplay();
    this.progressOf = localProgress(ports);
    this.#register = new JournalRegister({
      ...ports,
      owns: (name) => this.copy.owns(name),
      inherit: (name) => this.#inherit(name),
    });
    this.copy = new JournalReplicator({
      ...ports,
      register: this.#register,
      sealed: (name) => this.#onSealed(name),
      vanished: (at) => this.#onVanished(at),
      hasLostSeal: () =>
        this.#replaced.length > 0 &&
        this.copy.wasEntered &&
        this.#register.isInherited(this.copy.name),
      renamed: () => {
        this.#lastFence = undefined;
        return ports.renamed();
      },
      mayCopy: () => {
        this.#isCopyPaused = this.#awaitsLease;
        return !this.#isCopyPaused && !this.#fenced.isPending;
      },
    });
  }

  /** Sectors whose states are in the journal. */
  get #onDisk(): number[] {
    return this.disk.all.filter(([, { left }]) => left === undefined).map(([sector]) => sector);
  }

  /**
   * Whether copying must wait until this node knows which sectors it still holds. The seal normally stops the copy after
   * a takeover, but the server may have lost it while this node was disconnected.
   */
  get #awaitsLease(): boolean {
    const { leases, clock } = this.#ports;
    if (!this.#mayHaveAcknowledged || this.#isClosed || this.copy.isCaughtUp) return false;
    return clock.nowMs() >= leases.watchedUntilMs;
  }

  /** Whether other nodes could recover everything that this node has acknowledged. */
  get isCopied(): boolean {
    return this.copy.isCaughtUp && !this.splitBrain.isOpen;
  }

  /** Call at startup, before writing any sector record. */
  onRestart(): void {
    const { leases, tail } = this.#ports;
    const overtaken = this.#onDisk.filter((sector) => {
      const states = leases.statesOf(sector);
      if (typeof states === "string") return !this.copy.owns(states);
      return states !== undefined && states > (this.disk.get(sector)?.epoch ?? 0);
    });
    this.#replaced = overtaken;
    this.#continuedElsewhere = tail.wasAlone ? overtaken : [];
  }

  /** The node was declared dead. Seals its log, and withholds durable sends until it knows what it still holds. */
  async onDeclaredDead(): Promise<void> {
    this.#sealing++;
    this.#ports.endpoint.withhold();
    try {
      await this.copy.seal();
    } finally {
      this.#sealing--;
    }
  }

  /**
   * Called when another node has taken a sector. If that was this node's last sector, and this node has seen neither a
   * record that declares it dead nor a seal, then the server has lost both. The other nodes continued from the last
   * confirmed journal position or shortly after it.
   */
  onLeaseLost(): void {
    const { leases, tail } = this.#ports;
    if (this.#sealing > 0 || this.#fenced.isPending || this.copy.isCaughtUp) return;
    // Roll nothing back while a sector remains here. It may have handled messages from the lost sectors, which their
    // repeated turns would send again.
    if (leases.held > 0 || !this.#mayHaveAcknowledged || tail.copiedUpTo === undefined) return;
    this.#partWithoutSeal(tail.copiedUpTo);
  }

  /** Called several times per lease. `isSettled`: all lost sectors have stopped on this node. */
  poll(isSettled: boolean): void {
    const { leases, clock, endpoint, tail } = this.#ports;
    tail.retain(!this.isCopied);
    tail.requireCopy(endpoint.confirmsFixedAgents);
    this.#fenced.poll(isSettled);
    this.#sealedLetters.dropMoved();
    // Release the journal's writer, which may be waiting for a copy that is itself waiting for the lease.
    if (this.#awaitsLease) tail.copied(false);
    if (clock.nowMs() >= leases.validUntilMs || this.#fenced.isPending) return;
    if (this.#isCopyPaused || !this.#register.has(this.copy.name)) void this.copy.replicate();
    else if (this.copy.isCaughtUp) {
      this.#mayHaveAcknowledged = true;
      this.#replaced = [];
      if (endpoint.gateway.durable?.isFailing !== true) this.#register.poll();
      if (isSettled) this.splitBrain.poll();
    }
  }

  /** A sector has stopped here after another node took it. `chunks` holds its agents' last states. */
  onSectorLost(sector: number, chunks: readonly StateChunk[]): void {
    this.splitBrain.onSectorLost(sector, chunks);
    this.#fenced.lost([sector]);
  }

  /**
   * Call before a sector starts. Resolves when replication has caught up, or when the node no longer `holds` the
   * sector. A mesh on JetStream continues without its copy, so there the wait also ends after a timeout.
   */
  async beforePromises(sector: number, holds: () => boolean): Promise<void> {
    const { tail, clock, bus } = this.#ports;
    const endMs =
      bus.sharedStore === "postgres" ? Number.POSITIVE_INFINITY : clock.nowMs() + TIMEOUT_MS;
    const mustWait = (): boolean =>
      this.#fenced.isPending || (!this.copy.isCaughtUp && clock.nowMs() < endMs);
    while (holds() && mustWait()) await pauseOn(this.#ports.later, POLL_MS);
    if (!holds()) return;
    this.#fenced.regained(sector);
    // Record that only this disk has the sector's writes.
    if (!this.copy.isCaughtUp) tail.copied(false);
    this.#mayHaveAcknowledged = true;
    this.#heldWhileIsolated = [];
    this.#continuedElsewhere = [];
  }

  /**
   * Takes over a lost node's open messages and dead letters, and the events of no sector. Resolves when they are in this journal and replicated;
   * false on failure.
   */
  async #inherit(log: string): Promise<boolean> {
    const { orphans, endpoint } = this.#ports;
    const opened = await orphans.open(log);
    const { topology: from = endpoint.topology, messages } = opened.orphan;
    const moved = messages.map((message) => {
      const {
        sender,
        sequence,
        createdMs,
        firstName = [sender, sequence, createdMs] as const,
      } = message;
      return readdressed({ ...message, firstName }, message.value, from, endpoint.topology);
    });
    // First, because the log may be an earlier one of this journal.
    this.#sealedLetters.dropMoved();
    const letters = movedLetters(opened, endpoint.topology);
    const events = opened.orphan.eventsOf(NO_SECTOR, wallNowMs(this.#ports.clock));
    const isWritten =
      (await endpoint.inherit(moved, opened.offsetMs)) &&
      (await endpoint.inheritLetters(letters)) &&
      (await endpoint.events.inherit(events));
    while (isWritten && !this.copy.isCaughtUp && !this.#isClosed)
      await pauseOn(this.#ports.later, POLL_MS);
    return isWritten && !this.#isClosed;
  }

  /**
   * Called when this node's `log` was sealed. The messages that were open then belong to the successor node, if any.
   */
  async #onSealed(log: string): Promise<void> {
    const { orphans, endpoint, tail } = this.#ports;
    const { at = tail.begin, isGone, orphan: copied } = await orphans.open(log);
    this.#replaced = [];
    // The local journal still has what the server has deleted.
    const orphan = isGone ? new OrphanedJournal(tail.filesUpTo(at)) : copied;
    this.#sealedLetters.onSealed(log, orphan);
    // These acts are in the states that the sectors bring back, whether or not they were reported.
    endpoint.learnOperations(orphan);
    // No lease record has named this log yet, so other nodes continue from the previous log's fence.
    if (this.#lastFence !== undefined) return this.#part(...this.#lastFence);
    const { wasEntered } = this.copy;
    const inherited = (): readonly UnfinishedMessage[] =>
      wasEntered && this.#register.isInherited(log) ? orphan.messages : [];
    const mayHavePromised = this.#mayHaveAcknowledged || tail.wasAlone || this.splitBrain.isOpen;
    // The journal's writer waits for the copy after each batch. So if the copy lacks more than one batch, the server
    // lost them.
    const isCutShort =
      !mayHavePromised &&
      !isGone &&
      new OrphanedJournal(tail.filesUpTo(this.#startedAt)).nextBatch > orphan.nextBatch + 1;
    if (isCutShort) this.#heldWhileIsolated = this.#onDisk;
    if (mayHavePromised || isCutShort) {
      const inboundIsResent = tail.copiedUpTo !== undefined && !isBefore(at, tail.copiedUpTo);
      this.#lastFence = [{ before: orphan, inboundIsResent, inherited }, at];
      this.#part(...this.#lastFence);
      endpoint.disown(inherited());
      return;
    }
    // The journal's last writes were never acknowledged, and the turns that made them are repeated on another node. So
    // this node must not send their messages. A replay is void only if its dead letter has moved.
    const later = orphan.openSince(tail.files);
    const replays = new NameMap<true>();
    for (const { origin, sequence, isReplay } of later)
      if (isReplay) replays.set(origin as number, sequence, true);
    const unpromised = new OrphanedJournal(tail.files).messages.filter(
      ({ origin, sequence }) =>
        !orphan.isOpen(origin as number, sequence) && !replays.get(origin as number, sequence),
    );
    endpoint.disown([...inherited(), ...unpromised]);
    endpoint.dropLetters(handledAgain(orphan, later, () => true, true));
  }

  /** The server has lost the log, and any seal on it. `at` is the position that it had reached, if known. */
  #onVanished(at: JournalPlace | undefined): void {
    const { tail } = this.#ports;
    if (at === undefined && !tail.wasAlone) this.#discardUnconfirmed();
    if (at === undefined) this.#heldWhileIsolated = this.#continuedElsewhere;
    if (at === undefined && this.#heldWhileIsolated.length === 0) return;
    // If in doubt, redeliver the whole journal. The sectors know which messages they have finished.
    this.#partWithoutSeal(at ?? tail.copiedUpTo ?? tail.begin);
  }

  /**
   * Starts split-brain repair from `place`, when no seal shows where the log ended or which node took over its
   * messages.
   */
  #partWithoutSeal(place: JournalPlace): void {
    const before = new OrphanedJournal(this.#ports.tail.filesUpTo(place));
    // The nodes that sent messages here may not consider this node dead, so do not count on them to resend.
    this.#part({ before, inboundIsResent: false, inherited: () => [] }, place);
  }

  /**
   * Discards the messages that replaced sectors sent in the last journal batch before this node restarted. The server's
   * copy may have lacked that batch. Either another node has those messages, or it has repeated the turns that sent
   * them.
   */
  #discardUnconfirmed(): void {
    const { endpoint, tail } = this.#ports;
    if (this.#replaced.length === 0) return;
    const isLost = lostAgents(endpoint, new Set(this.#replaced));
    const { segment, offset } = this.#startedAt;
    // Cutting off one byte makes the last batch incomplete, so the reader leaves that batch out.
    const confirmed = new OrphanedJournal(tail.filesUpTo({ segment, offset: offset - 1 }));
    const open = confirmed.openSince(tail.files);
    endpoint.discard(open.filter((message) => isSentAgain(message, isLost, false)));
    this.#replaced = [];
  }

  /** Starts split-brain repair: other nodes may have continued from the journal as it was at `at`. */
  #part(fence: Fence, at: JournalPlace): void {
    const { tail, log } = this.#ports;
    tail.retain(true);
    if (tail.begin.segment > at.segment + 1)
      log.error({}, "the journal was compacted while disconnected: lost sectors may miss messages");
    const sectors = [...new Set([...this.#heldWhileIsolated, ...this.#onDisk])];
    this.splitBrain.begin(fence.before, { at, posts: sectors }, fence.inboundIsResent);
    this.splitBrain.queueSectors(this.#heldWhileIsolated);
    this.#fenced.lost(this.#heldWhileIsolated);
    this.#fenced.begin(fence);
    this.#heldWhileIsolated = [];
    this.#continuedElsewhere = [];
  }

  /**
   * Deletes the log if this node has no sectors, unfinished messages or dead letters. Otherwise completes the copy, and
   * resolves with false if that fails.
   */
  async close(hasJoined: boolean): Promise<boolean> {
    const { leases, endpoint } = this.#ports;
    this.#isClosed = true;
    this.#sealedLetters.close();
    // A node that was refused holds no lease, but the sectors of its last run may still be in the log.
    const hasEarlierSectors = !hasJoined && this.#onDisk.length > 0;
    const isOver =
      !hasEarlierSectors &&
      leases.held === 0 &&
      endpoint.gateway.held === 0 &&
      !this.#mayHaveMessages();
    // A failure is harmless: a successor node then takes over the log and finds no open messages.
    if (isOver) await this.#register.leave(this.copy.name).catch(() => {});
    return this.copy.close(isOver);
  }

  /** Whether the journal has open messages, events or dead letters. The gateway's count may miss a sector that has just left. */
  #mayHaveMessages(): boolean {
    try {
      const { messages, letters, hasEvents } = new OrphanedJournal(this.#ports.tail.files);
      return hasEvents || messages.length + letters.length > 0;
    } catch {
      // Keep the copy of a journal that cannot be read.
      return true;
    }
  }
}
