import { sectorOf } from "../../coordination/topology.ts";
import { broughtSendsAt, MOST_SENDS } from "../../mailbox/brought-sends.ts";
import {
  FRAME_LENGTH,
  FRAME_OPERATION_F64,
  FRAME_SEQUENCE_F64,
  FRAME_TARGET,
  FRAME_TYPE,
  FrameFlag,
  FrameKind,
  frameFlags,
} from "../../mailbox/frame.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import type { CutMessage } from "../api/cut.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import { FramePlacer } from "../dispatch/frame-placer.ts";
import { emptyHeader, type Header } from "../dispatch/header.ts";
import type { ThreadJournal } from "../dispatch/thread-journal.ts";
import { AcceptedMessages } from "../journal/accepted-messages.ts";
import { FINISHED_KEPT, type MessageNames } from "../journal/finished-messages.ts";
import type { LeftMessage } from "../journal/journal-estate.ts";
import { NameMap } from "../journal/name-map.ts";
import type { LaneQueue } from "./lane-queue.ts";
import type { MessageBlock } from "./message-block.ts";

export type DurableName = readonly [origin: number, sequence: number];

/** The durable messages of a sector where it ran last. They belong to its states: each is in them, or open. */
export interface DurablePast {
  readonly finished: MessageNames;
  /** Of a node that is lost; whoever gives a sector up sends them itself. */
  readonly open: readonly LeftMessage[];
  /** The clock of that node less ours, ms. */
  readonly offsetMs: number;
}

/** Of a sector that has had none. */
export const NO_PAST: DurablePast = { finished: [], open: [], offsetMs: 0 };

/**
 * Durable messages that come from other nodes, and those that a lost one has left: they keep the name that they have in
 * the journal of their sender, and become this node's to finish when its own journal has them.
 *
 * After a loss there may be several copies of one. But for those that an heir has taken over, all go to the
 * node that has the sector, which knows them by their names, and takes the first.
 */
export class DurableArrivals {
  /** Those that the sectors here were given, and those that they had finished before they came. */
  readonly #accepted = new AcceptedMessages();
  readonly #brought = new AcceptedMessages(FINISHED_KEPT);
  /** Messages of before that an heir finishes. */
  #disowned = new NameMap<true>();
  readonly #superseded: (name: DurableName) => void;
  readonly #dispatcher: Dispatcher;
  readonly #journal: ThreadJournal;
  readonly #lanes: LaneQueue;
  readonly #frames: FramePlacer;
  readonly #header: Header = emptyHeader();

  /** `superseded`: a copy has come, which counts in the place of any that main holds for another node. */
  constructor(
    dispatcher: Dispatcher,
    journal: ThreadJournal,
    lanes: LaneQueue,
    superseded: (name: DurableName) => void,
  ) {
    this.#superseded = superseded;
    this.#dispatcher = dispatcher;
    this.#journal = journal;
    this.#lanes = lanes;
    this.#frames = new FramePlacer(dispatcher);
  }

  /** Nothing durable can be taken now. */
  get isFailing(): boolean {
    return this.#journal.fault !== undefined;
  }

  /**
   * This node was given up, or had been away: what its journal had open by then an heir finishes, maybe so long ago
   * that nobody knows the names any more. Should any of it come back from there, it is new.
   */
  disown(messages: readonly LeftMessage[]): void {
    this.#disowned = new NameMap();
    for (const { origin, sequence } of messages)
      this.#disowned.set(origin as number, sequence, true);
  }

  /** Adds to the disowned messages, including those that an agent here was given. */
  discard(messages: readonly CutMessage[]): void {
    for (const { origin, sequence } of messages) {
      this.#disowned.set(origin as number, sequence, true);
      this.#accepted.delete(origin as number, sequence);
    }
  }

  /** Whether an heir has the message of this name. */
  isDisowned(name: DurableName): boolean {
    return this.#disowned.get(...name) === true;
  }

  /** Whether its sector, which is here, has the message of this name, or has finished it. */
  isKnown(name: DurableName): boolean {
    return this.#accepted.has(...name) || this.#brought.has(...name);
  }

  /** It is on its way to the thread of this agent. */
  given([origin, sequence]: DurableName, agent: number): void {
    this.#accepted.add(origin, sequence, sectorOf(this.#dispatcher.view.topology, agent));
  }

  /** Its agent is not here: should both come, it is new. True when main had given it to that. */
  left(name: DurableName): boolean {
    return this.#accepted.delete(...name);
  }

  /** What a sector has been given here does not count: it had been another node's by then. */
  forget(sector: number): void {
    this.#accepted.forget(sector);
    this.#brought.forget(sector);
  }

  /** A sector is about to begin here, which has finished these and no others; resolves when the journal says so. */
  async learn(sector: number, finished: MessageNames): Promise<void> {
    const journal = this.#journal;
    const agent = sector * this.#dispatcher.view.topology.agentsPerSector;
    this.forget(sector);
    for (let at = 0; at < finished.length; at += 2)
      this.#brought.add(finished[at], finished[at + 1], sector);
    const unwritten = [...finished];
    // Who cannot write waits for nothing: it begins all the same.
    this.#lanes.place(() => journal.voided(agent) || this.isFailing);
    this.#lanes.place(() => {
      journal.brought(agent, unwritten);
      return unwritten.length === 0 || this.isFailing;
    });
    await this.written();
  }

  /** Takes the message in the frame at `word` over; calls `then` when its sender can let go of it. */
  take(block: MessageBlock, word: number, offsetMs: number, then: () => void): void {
    const name = durableNameAt(block, word) as DurableName;
    const sent = broughtSendsAt(block, word);
    this.#place(name, block.words[word + FRAME_TARGET], sent, then, (header) => {
      const body = block.bodyAt(word);
      this.#dispatcher.codec.adopt(body, body.length);
      block.describe(word, offsetMs, header);
      header.flags |= FrameFlag.PROVISIONAL;
      return body.length;
    });
  }

  /**
   * A message in main's custody that stands in the file that all nodes begin from is this node's to finish from now on.
   * False while its journal has no room for it.
   */
  promise(slot: number): boolean {
    const journal = this.#journal;
    const { custody } = this.#dispatcher.view;
    const at = slot + SLOT_FRAME;
    const name = durableNameAt(custody, at);
    const shared = FrameFlag.SHARED << 16;
    if (name === null || (custody.words[at + FRAME_TYPE] & shared) === 0) return true;
    const sent = broughtSendsAt(custody, at);
    const lengths = [custody.words[at + FRAME_LENGTH], ...sent.map(() => 0)];
    // Who cannot write waits for nothing: it begins all the same.
    if (!journal.hasRoomFor(lengths)) return this.isFailing;
    custody.words[at + FRAME_TYPE] &= ~shared;
    journal.acceptAt(slot);
    for (const [place, digest] of sent.entries()) journal.sent(name, place, digest);
    return true;
  }

  /** Resolves when all that was promised and adopted is on disk; with false when it cannot be. */
  written(): Promise<boolean> {
    if (this.isFailing) return Promise.resolve(false);
    return new Promise((resolve) => {
      this.#lanes.place(() => {
        this.#journal.onDisk(
          () => resolve(true),
          () => resolve(false),
        );
        return true;
      });
      this.#dispatcher.nudge();
    });
  }

  /** Finishes what a lost node had promised, whose clock was `offsetMs` ahead. */
  adopt(message: LeftMessage, offsetMs: number): void {
    const { target, sender, priority, createdMs, leftMs, value, origin, sequence } = message;
    const name = message.firstName ?? [sender, sequence, createdMs];
    const sent = message.sent.slice(0, MOST_SENDS);
    this.#place([origin as number, sequence], target, sent, undefined, (header) => {
      const length = this.#frames.encode(header, value);
      const deadlineMs = leftMs === Number.POSITIVE_INFINITY ? 0 : leftMs - offsetMs;
      const times = { createdMs: createdMs - offsetMs, deadlineMs };
      Object.assign(header, { target, source: sender, priority, ...times });
      return this.#frames.name(header, length, name, sent);
    });
  }

  /**
   * `sent` is what the message's turn had sent where it was open. `prepare` fills the header and the codec's scratch,
   * and returns the length of what stands there.
   */
  #place(
    name: DurableName,
    target: number,
    sent: readonly number[],
    then: (() => void) | undefined,
    prepare: (header: Header) => number,
  ): void {
    const journal = this.#journal;
    const [origin, sequence] = name;
    this.#lanes.place(() => {
      const isHere = this.#dispatcher.view.placement[target] !== 0;
      this.#disowned.take(origin, sequence);
      if (!isHere || !this.isKnown(name)) {
        const header = this.#header;
        const length = prepare(header);
        header.kind = FrameKind.TELL;
        header.flags |= FrameFlag.DURABLE;
        header.operation = origin;
        header.sequence = sequence;
        header.hash = 0;
        // Room for a note of each, which are no longer than an empty message.
        if (sent.length > 0 && !journal.hasRoomFor([length, ...sent.map(() => 0)])) return false;
        if (!journal.accept(header, this.#dispatcher.codec, length)) return false;
        if (!this.#frames.place(header, length)) {
          journal.unaccept();
          return false;
        }
        for (const [place, digest] of sent.entries()) journal.sent(name, place, digest);
        if (isHere) {
          this.given(name, target);
          this.#superseded(name);
        }
      }
      // Also of one that was known: it may have come again before it was on disk.
      if (then !== undefined) journal.onDisk(then);
      return true;
    });
  }
}

/** By which all journals know the message in the frame at `word`; null for one that is not durable. */
export function durableNameAt({ words, doubles }: FrameMemory, word: number): DurableName | null {
  if ((frameFlags(words[word + FRAME_TYPE]) & FrameFlag.DURABLE) === 0) return null;
  const at = word >>> 1;
  return [doubles[at + FRAME_OPERATION_F64], doubles[at + FRAME_SEQUENCE_F64]];
}
