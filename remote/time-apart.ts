import { isDeepStrictEqual } from "node:util";
import type { Clock, Log } from "../actors/ports.ts";
import type { SavedState } from "../runtime/dispatch/requests.ts";
import { JournalEstate } from "../runtime/journal/journal-estate.ts";
import type { JournalFolder } from "../runtime/journal/journal-files.ts";
import type { JournalTail } from "../runtime/journal/journal-tail.ts";
import type { JournalPlace } from "../runtime/journal/journal-writer.ts";
import type { Later } from "../runtime/machine/later.ts";
import type { NodeSide } from "../runtime/nodes/node-side.ts";
import type { StateChunk } from "../runtime/nodes/sector-moves.ts";
import { isSentAgain, lostAgents } from "./fenced-turns.ts";
import { statesOf } from "./sector-return.ts";

/** In the journal's folder, from when a log of it is found to have ended until all that came after is made good. */
const NAME = "apart";
/** Sectors that are lost within this time are dealt with together, and the journal is read once, ms. */
const TOGETHER_MS = 50;
/** Between two looks for who has a sector, and for all of them, ms. */
const AGAIN_MS = 250;
const PATIENCE_MS = 10_000;
/** After the journal could not be read or written, ms. */
const RETRY_MS = 2_000;

/** Up to where others may have gone on from the journal, and the sectors that it had then. */
interface Parting {
  readonly at: JournalPlace;
  readonly posts: readonly number[];
}

/** What the agents of a sector were that another node had by then. */
type LostSector = readonly [post: number, chunks: readonly StateChunk[], lostMs: number];

export interface TimeApartPorts {
  readonly side: NodeSide;
  readonly tail: JournalTail;
  readonly clock: Clock;
  readonly later: Later;
  readonly log: Log;
  /** Nothing may be owed for a sector any more. */
  readonly madeGood: (post: number) => void;
}

/**
 * What a node has done with sectors that were another's by then is neither believed nor thrown away: the durable
 * messages that it has handled are handled once more where the sector is now, and whoever has that is told of the
 * agents that it has changed. Messages that a repeated turn or another node sends again are left out.
 */
export class TimeApart {
  readonly #ports: TimeApartPorts;
  /** The journal as others may have gone on from it; undefined while there is nothing to make good. */
  #before: JournalEstate | undefined;
  readonly #lost: LostSector[] = [];
  /** Every sector that was lost since then, including those that are made good. */
  readonly #everLost = new Set<number>();
  /** See `Fence.arrivalsAreResent`; not known after a restart. */
  #arrivalsAreResent = false;
  #againMs = 0;
  /** Those that are being made good. */
  #atWork: readonly LostSector[] | undefined;

  /** Goes on with what the node had not made good when it ended. */
  constructor(ports: TimeApartPorts) {
    this.#ports = ports;
    const { tail } = ports;
    if (!tail.files.list().includes(NAME)) return;
    const { at, posts }: Parting = JSON.parse(new TextDecoder().decode(tail.files.read(NAME)));
    this.#before = new JournalEstate(tail.filesUpTo(at));
    this.had(posts);
  }

  /** Whether this node's disk may have what nobody else knows of. */
  get isOpen(): boolean {
    return this.#before !== undefined;
  }

  /** Sectors that were lost, and are not made good yet. */
  get posts(): number[] {
    return [...this.#lost, ...(this.#atWork ?? [])].map(([post]) => post);
  }

  /** Whether a sector was lost, and that is not made good yet. */
  owes(post: number): boolean {
    return this.posts.includes(post);
  }

  /** A log has ended where `before` does. Of several in a row the first counts: nobody has gone on from the next. */
  begin(before: JournalEstate, parting: Parting, arrivalsAreResent: boolean): void {
    this.#arrivalsAreResent = arrivalsAreResent && (this.#arrivalsAreResent || !this.isOpen);
    if (this.isOpen) return;
    this.#before = before;
    this.#note((files) => files.replace(NAME, new TextEncoder().encode(JSON.stringify(parting))));
  }

  /** A disk that does not take it takes no promises either, and its journal says so. */
  #note(change: (files: JournalFolder) => void): void {
    const { tail, log } = this.#ports;
    try {
      change(tail.files);
    } catch (error) {
      log.warn({ error: String(error) }, "it is not on disk what this node has to make good");
    }
  }

  /** The node had these sectors when it ended. */
  had(posts: readonly number[]): void {
    const { side, tail } = this.#ports;
    if (posts.length === 0) return;
    const estate = new JournalEstate(tail.files);
    for (const post of posts) this.lost(post, statesOf(estate, side.topology, post));
  }

  /** A sector has ended here, which was another's; `chunks` is what its agents had become. */
  lost(post: number, chunks: readonly StateChunk[]): void {
    this.#everLost.add(post);
    if (!this.#lost.some(([other]) => other === post))
      this.#lost.push([post, chunks, this.#ports.clock.nowMs()]);
  }

  /** When the node knows which sectors it has, and those that it has lost have ended. */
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
      // What is younger was handled by right: the sector has come back meanwhile.
      const repeated = handled.filter(
        ({ target, createdMs }) => target >= from && target < to && createdMs < lostMs,
      );
      // The states first: held against what the messages make of the agents, all would differ.
      const isTold = changed.length === 0 || (await this.#tell(post, changed));
      if (!(await side.inherit(repeated, 0))) throw new Error("the journal cannot be written");
      if (!isTold)
        log.error({ sector: post + 1 }, "nobody has it: what was done meanwhile is not told");
    });
    // All have ended when this has, whatever becomes of one.
    await Promise.allSettled(told);
    await Promise.all(told);
  }

  /** As soon as it is known who has the sector; false when that takes too long. */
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
