import { isDeepStrictEqual } from "node:util";
import type { SavedState } from "../../../../actors/thread/control-requests.ts";
import { evictOldest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { sectorOf } from "../../../../base/coordination/topology/topology.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { JournalFolder } from "../../../../storage/journal/journal-files.ts";
import type { JournalPlace } from "../../../../storage/journal/journal-writer.ts";
import { OrphanedJournal } from "../../../../storage/journal/orphaned-journal.ts";
import type { StateChunk } from "../gateway/sector-migration.ts";
import type { NodeParts } from "../node-parts.ts";
import { isSentAgain, lostAgents } from "./fenced-turns.ts";
import { statesOf } from "./sector-return.ts";

/**
 * File in the journal directory that marks a pending repair. It is written when this node finds that its journal's copy
 * on the server was ended, and deleted when the repair is complete.
 */
const NAME = "apart";
/** Sectors lost within this time are repaired together, with one read of the journal, ms. */
const TOGETHER_MS = 50;
/** Polling interval and timeout for finding a sector's holder, ms. */
const AGAIN_MS = 250;
const TIMEOUT_MS = 10_000;
/** Retry delay after a failed journal read or write, ms. */
const RETRY_MS = 2_000;
/** Maximum rolled-back messages that are remembered. */
const MAX_VOIDED = 100_000;

/** The journal position from which other nodes may have continued, and the sectors that this node had then. */
interface SplitPoint {
  readonly at: JournalPlace;
  /** The sectors that this node had. The field keeps its name because it is stored on disk. */
  readonly posts: readonly number[];
}

/** The last local states of a sector that another node had already taken. */
type LostSector = readonly [sector: number, chunks: readonly StateChunk[], lostMs: number];

export interface SplitBrainRepairPorts
  extends NodeParts<"endpoint" | "tail" | "clock" | "later" | "log"> {
  /** Called after each repair attempt for a sector, which may now be complete. */
  readonly onRepaired: (sector: number) => void;
}

/**
 * Repairs a split brain, in which this node kept running sectors that another node had already taken. The durable
 * messages that this node handled there are redelivered to the current holder, which is also told which agents changed.
 * Messages that a repeated turn or another node sends again are left out.
 */
export class SplitBrainRepair {
  readonly #ports: SplitBrainRepairPorts;
  /** The journal at the point from which others may have continued; undefined if there is nothing to repair. */
  #before: OrphanedJournal | undefined;
  readonly #lost: LostSector[] = [];
  /** Every sector lost since the split point, including those already repaired. */
  readonly #everLost = new Set<number>();
  /**
   * Whether other nodes resend the messages that they sent here after the split point. Assumed false after a restart.
   */
  #inboundIsResent = false;
  #retryAtMs = 0;
  /**
   * Ids of the messages that earlier repairs rolled back. They must not be redelivered if the server loses data and a
   * later repair starts from an earlier point.
   */
  readonly #voided = new Set<string>();
  /** The sectors under repair. */
  #underRepair: readonly LostSector[] | undefined;

  /** Resumes a repair that was unfinished when the node stopped. */
  constructor(ports: SplitBrainRepairPorts) {
    this.#ports = ports;
    const { tail } = ports;
    if (!tail.files.list().includes(NAME)) return;
    const { at, posts: sectors }: SplitPoint = JSON.parse(
      new TextDecoder().decode(tail.files.read(NAME)),
    );
    this.#before = new OrphanedJournal(tail.filesUpTo(at));
    this.queueSectors(sectors);
  }

  /** Whether this node's disk may hold work that no other node knows about. */
  get isOpen(): boolean {
    return this.#before !== undefined;
  }

  /** Lost sectors that are not repaired yet. */
  get sectors(): number[] {
    return [...this.#lost, ...(this.#underRepair ?? [])].map(([sector]) => sector);
  }

  /** Whether a sector was lost and is not repaired yet. */
  needsRepair(sector: number): boolean {
    return this.sectors.includes(sector);
  }

  /**
   * Begins a repair. `before` is the journal up to where its copy on the server ended. If a repair is already open, its
   * earlier split point stays, because no node continued from the later one.
   */
  begin(before: OrphanedJournal, splitPoint: SplitPoint, inboundIsResent: boolean): void {
    this.#inboundIsResent = inboundIsResent && (this.#inboundIsResent || !this.isOpen);
    if (this.isOpen) return;
    this.#before = before;
    this.#note((files) =>
      files.replace(NAME, new TextEncoder().encode(JSON.stringify(splitPoint))),
    );
  }

  /**
   * Writes or deletes the marker file. A failure is only logged: such a disk also rejects journal writes, so nothing is
   * acknowledged.
   */
  #note(change: (files: JournalFolder) => void): void {
    const { tail, log } = this.#ports;
    try {
      change(tail.files);
    } catch (error) {
      log.warn({ error: String(error) }, "could not record the pending split-brain repair on disk");
    }
  }

  /** Queues for repair the sectors that the node held when it stopped. */
  queueSectors(sectors: readonly number[]): void {
    const { endpoint, tail } = this.#ports;
    if (sectors.length === 0) return;
    const orphan = new OrphanedJournal(tail.files);
    for (const sector of sectors)
      this.onSectorLost(sector, statesOf(orphan, endpoint.topology, sector));
  }

  /** A sector has stopped here after another node took it. `chunks` holds its agents' last states. */
  onSectorLost(sector: number, chunks: readonly StateChunk[]): void {
    this.#everLost.add(sector);
    if (!this.#lost.some(([other]) => other === sector))
      this.#lost.push([sector, chunks, this.#ports.clock.nowMs()]);
  }

  /** Call once the node knows which sectors it holds, and the lost ones have stopped. */
  poll(): void {
    const { clock, later, log, onRepaired } = this.#ports;
    if (this.#underRepair !== undefined || clock.nowMs() < this.#retryAtMs) return;
    if (this.#lost.length === 0) {
      if (this.isOpen) this.#note((files) => files.remove(NAME));
      this.#before = undefined;
      this.#everLost.clear();
      return;
    }
    this.#underRepair = [];
    later(TOGETHER_MS, async () => {
      const lostSectors = this.#lost.splice(0);
      this.#underRepair = lostSectors;
      try {
        await this.#repair(lostSectors);
      } catch (error) {
        log.error({ error: String(error) }, "split-brain repair failed and will be retried");
        this.#retryAtMs = clock.nowMs() + RETRY_MS;
        this.#lost.push(...lostSectors);
      }
      this.#underRepair = undefined;
      for (const [sector] of lostSectors) onRepaired(sector);
    });
  }

  async #repair(lostSectors: readonly LostSector[]): Promise<void> {
    const { endpoint, tail, log } = this.#ports;
    const orphan = this.#before;
    if (orphan === undefined) return;
    await endpoint.flushed();
    const isLost = lostAgents(endpoint, this.#everLost);
    const lastLostMs = Math.max(...lostSectors.map(([, , lostMs]) => lostMs));
    const handled = orphan.handledSince(tail.files, (message) => {
      const name = `${message.origin} ${message.sequence}`;
      if (!isSentAgain(message, isLost, this.#inboundIsResent)) return !this.#voided.has(name);
      if (message.provisional === "turn" && message.createdMs < lastLostMs)
        evictOldest(this.#voided.add(name), MAX_VOIDED);
      return false;
    });
    const { agentsPerSector } = endpoint.topology;
    const repairs = lostSectors.map(async ([sector, chunks, lostMs]) => {
      const from = sector * agentsPerSector;
      const to = from + agentsPerSector;
      const before = new Map(orphan.statesOf(from, to));
      const changed = chunks
        .flatMap(({ states }) => states)
        .filter(([agent, state]) => !isDeepStrictEqual(before.get(agent), state));
      // Later messages were handled legitimately, after the sector came back.
      const repeated = handled.filter(
        ({ target, createdMs }) =>
          sectorOf(endpoint.topology, target) === sector && createdMs < lostMs,
      );
      // Report the states first. After the messages are redelivered, every state would differ.
      const isReported = changed.length === 0 || (await this.#sendStates(sector, changed));
      if (!(await endpoint.inherit(repeated, 0))) throw new Error("the journal cannot be written");
      if (!isReported)
        log.error(
          { sector: sector + 1 },
          "no node runs this sector: its split-brain state changes were not reported",
        );
    });
    // Wait for all sectors, even if one fails.
    await Promise.allSettled(repairs);
    await Promise.all(repairs);
  }

  /** Sends the changed states once the sector's holder is known. Resolves with false on timeout. */
  async #sendStates(sector: number, changed: readonly SavedState[]): Promise<boolean> {
    const { endpoint, clock, later } = this.#ports;
    const endMs = clock.nowMs() + TIMEOUT_MS;
    while (!endpoint.reconcile(sector, changed)) {
      if (clock.nowMs() > endMs) return false;
      await pauseOn(later, AGAIN_MS);
    }
    return true;
  }
}
