import { isDeepStrictEqual } from "node:util";
import type { Clock, Log } from "../../api/actor/ports.ts";
import type { JournalFolder } from "../../persistence/journal/journal-files.ts";
import type { JournalTail } from "../../persistence/journal/journal-tail.ts";
import type { JournalPlace } from "../../persistence/journal/journal-writer.ts";
import { OrphanedJournal } from "../../persistence/journal/orphaned-journal.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
import type { SavedState } from "../../thread/control-requests.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { StateChunk } from "../gateway/sector-migration.ts";
import { isSentAgain, lostAgents } from "./fenced-turns.ts";
import { statesOf } from "./sector-return.ts";

/** File in the journal directory. Exists from when a log is found to have ended until the repair is complete. */
const NAME = "apart";
/** Sectors lost within this time are repaired together, with one read of the journal, ms. */
const TOGETHER_MS = 50;
/** Polling interval and timeout for finding a sector's holder, ms. */
const AGAIN_MS = 250;
const PATIENCE_MS = 10_000;
/** Retry delay after a failed journal read or write, ms. */
const RETRY_MS = 2_000;

/** The journal position from which other nodes may have continued, and the sectors that this node had then. */
interface Parting {
  readonly at: JournalPlace;
  readonly posts: readonly number[];
}

/** The last local states of a sector that another node had already taken. */
type LostSector = readonly [post: number, chunks: readonly StateChunk[], lostMs: number];

export interface TimeApartPorts {
  readonly side: NodeEndpoint;
  readonly tail: JournalTail;
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly log: Log;
  /** Called after each repair attempt for a sector, which may now be complete. */
  readonly madeGood: (post: number) => void;
}

/**
 * Split-brain repair. Work that a node did in sectors it had already lost is neither trusted nor discarded. The durable
 * messages that it handled are redelivered to the current holder, which is also told which agents changed. Messages
 * that a repeated turn or another node sends again are left out.
 */
export class SplitBrainRepair {
  readonly #ports: TimeApartPorts;
  /** The journal at the point from which others may have continued; undefined if there is nothing to repair. */
  #before: OrphanedJournal | undefined;
  readonly #lost: LostSector[] = [];
  /** Every sector lost since then, including those already repaired. */
  readonly #everLost = new Set<number>();
  /** See `Fence.arrivalsAreResent`; not known after a restart. */
  #arrivalsAreResent = false;
  #againMs = 0;
  /** The sectors under repair. */
  #atWork: readonly LostSector[] | undefined;

  /** Resumes a repair that was unfinished when the node stopped. */
  constructor(ports: TimeApartPorts) {
    this.#ports = ports;
    const { tail } = ports;
    if (!tail.files.list().includes(NAME)) return;
    const { at, posts }: Parting = JSON.parse(new TextDecoder().decode(tail.files.read(NAME)));
    this.#before = new OrphanedJournal(tail.filesUpTo(at));
    this.had(posts);
  }

  /** Whether this node's disk may hold work that no other node knows about. */
  get isOpen(): boolean {
    return this.#before !== undefined;
  }

  /** Lost sectors that are not repaired yet. */
  get posts(): number[] {
    return [...this.#lost, ...(this.#atWork ?? [])].map(([post]) => post);
  }

  /** Whether a sector was lost and is not repaired yet. */
  owes(post: number): boolean {
    return this.posts.includes(post);
  }

  /**
   * A log has ended at the end of `before`. Of several in a row the first counts, as no node continued from the rest.
   */
  begin(before: OrphanedJournal, parting: Parting, arrivalsAreResent: boolean): void {
    this.#arrivalsAreResent = arrivalsAreResent && (this.#arrivalsAreResent || !this.isOpen);
    if (this.isOpen) return;
    this.#before = before;
    this.#note((files) => files.replace(NAME, new TextEncoder().encode(JSON.stringify(parting))));
  }

  /** Failure is only logged: a disk that rejects this also rejects journal writes, so nothing is acknowledged. */
  #note(change: (files: JournalFolder) => void): void {
    const { tail, log } = this.#ports;
    try {
      change(tail.files);
    } catch (error) {
      log.warn({ error: String(error) }, "it is not on disk what this node has to make good");
    }
  }

  /** Queues for repair the sectors that the node held when it stopped. */
  had(posts: readonly number[]): void {
    const { side, tail } = this.#ports;
    if (posts.length === 0) return;
    const estate = new OrphanedJournal(tail.files);
    for (const post of posts) this.lost(post, statesOf(estate, side.topology, post));
  }

  /** A sector has stopped here after another node took it. `chunks` holds its agents' last states. */
  lost(post: number, chunks: readonly StateChunk[]): void {
    this.#everLost.add(post);
    if (!this.#lost.some(([other]) => other === post))
      this.#lost.push([post, chunks, this.#ports.clock.nowMs()]);
  }

  /** Call once the node knows which sectors it holds, and the lost ones have stopped. */
  look(): void {
    const { clock, later, log, madeGood } = this.#ports;
    if (this.#atWork !== undefined || clock.nowMs() < this.#againMs) return;
    if (this.#lost.length === 0) {
      if (this.isOpen) this.#note((files) => files.remove(NAME));
      this.#before = undefined;
      this.#everLost.clear();
      return;
    }
    this.#atWork = [];
    later(TOGETHER_MS, async () => {
      const lost = this.#lost.splice(0);
      this.#atWork = lost;
      try {
        await this.#makeGood(lost);
      } catch (error) {
        log.error({ error: String(error) }, "what was done meanwhile is not made good yet");
        this.#againMs = clock.nowMs() + RETRY_MS;
        this.#lost.push(...lost);
      }
      this.#atWork = undefined;
      for (const [post] of lost) madeGood(post);
    });
  }

  async #makeGood(lost: readonly LostSector[]): Promise<void> {
    const { side, tail, log } = this.#ports;
    const estate = this.#before;
    if (estate === undefined) return;
    await side.flushed();
    const isLost = lostAgents(side, this.#everLost);
    const handled = estate.handledSince(
      tail.files,
      (message) => !isSentAgain(message, isLost, this.#arrivalsAreResent),
    );
    const { agentsPerSector } = side.topology;
    const told = lost.map(async ([post, chunks, lostMs]) => {
      const from = post * agentsPerSector;
      const to = from + agentsPerSector;
      const before = new Map(estate.statesOf(from, to));
      const changed = chunks
        .flatMap(({ states }) => states)
        .filter(([agent, state]) => !isDeepStrictEqual(before.get(agent), state));
      // Later messages were handled legitimately, after the sector came back.
      const repeated = handled.filter(
        ({ target, createdMs }) => target >= from && target < to && createdMs < lostMs,
      );
      // Report the states first. After the messages are redelivered, every state would differ.
      const isTold = changed.length === 0 || (await this.#tell(post, changed));
      if (!(await side.inherit(repeated, 0))) throw new Error("the journal cannot be written");
      if (!isTold)
        log.error({ sector: post + 1 }, "nobody has it: what was done meanwhile is not told");
    });
    // Wait for all sectors, even if one fails.
    await Promise.allSettled(told);
    await Promise.all(told);
  }

  /** Sends the changed states once the sector's holder is known. Resolves with false on timeout. */
  async #tell(post: number, changed: readonly SavedState[]): Promise<boolean> {
    const { side, clock, later } = this.#ports;
    const endMs = clock.nowMs() + PATIENCE_MS;
    while (!side.reconcile(post, changed)) {
      if (clock.nowMs() > endMs) return false;
      await new Promise<void>((resolve) => later(AGAIN_MS, resolve));
    }
    return true;
  }
}
