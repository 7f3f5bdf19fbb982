import type { Hooks, JournalHooks } from "../../../../actors/hooks.ts";
import { FrameRouter } from "../../../../actors/sending/frame-router.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { CutMessage } from "../../../../base/api/mesh/cut.ts";
import { sectorOf } from "../../../../base/coordination/topology/topology.ts";
import { embargoUntil, NO_EMBARGO } from "../../../../mailbox/embargo.ts";
import { FrameFlag, FrameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { emptyHeader, type Header } from "../../../../mailbox/header.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import type { OriginId } from "../../../../mailbox/origin-id.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { broughtSendsAt, MAX_SENDS } from "../../../../mailbox/sent-digests.ts";
import { AcceptedMessages } from "../../../../storage/journal/accepted-messages.ts";
import { FINISHED_KEPT, type MessageNames } from "../../../../storage/journal/finished-messages.ts";
import { NameMap } from "../../../../storage/journal/name-map.ts";
import type { UnfinishedMessage } from "../../../../storage/journal/orphaned-journal.ts";
import type { MessageBlock } from "../transport/message-block.ts";
import type { LaneQueue } from "./lane-queue.ts";
import type { WaitingMessage } from "./send-order.ts";

/** How long an embargoed message is remembered, ms. That is far longer than any embargo. */
const EMBARGOED_MS = 60_000;

export type DurableName = readonly [origin: number, sequence: number];

/**
 * The durable messages that a sector had on its previous node. The `finished` ones are reflected in its agents' states.
 * The `open` ones have not been handled yet.
 */
export interface DurablePast {
  readonly finished: MessageNames;
  /** Unhandled messages. After a handover only those of interrupted turns: the previous node sends the others itself. */
  readonly open: readonly UnfinishedMessage[];
  /** The previous node's clock minus ours, ms. */
  readonly offsetMs: number;
}

/** The history of a sector without durable messages. */
export const NO_PAST: DurablePast = { finished: [], open: [], offsetMs: 0 };

/**
 * Accepts durable messages from other nodes, including those left by a lost node. A message's "name" is the pair of
 * origin and sequence number that identifies it in every journal. The message becomes this node's responsibility once
 * it is in the local journal.
 *
 * After a node is lost there may be several copies of a message. Except for those that a successor node has taken over,
 * all go to the sector's host, which deduplicates by name and keeps the first.
 */
export class InboundDurable {
  /** `#accepted` has the messages delivered to local sectors; `#migrated` those that they finished on another node. */
  readonly #accepted = new AcceptedMessages();
  readonly #migrated = new AcceptedMessages(FINISHED_KEPT);
  /** Messages that this node had open when it was declared dead or went down. A successor node finishes them. */
  #leftToSuccessor = new NameMap<true>();
  /** Embargoed messages of which one copy may wait for its T on main, while another reaches a local sector. */
  readonly #embargoedOnMain = new NameMap<true>();
  readonly #superseded: (name: DurableName) => void;
  readonly #thread: ThreadContext;
  readonly #journal: JournalHooks;
  readonly #lanes: LaneQueue;
  readonly #frames: FrameRouter;
  readonly #header: Header = emptyHeader();

  /**
   * `superseded` is called when a message is accepted for a local agent, so that main drops any copy of the same
   * message that it still holds for another node.
   */
  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "inbox" | "journal">,
    journal: JournalHooks,
    lanes: LaneQueue,
    superseded: (name: DurableName) => void,
  ) {
    this.#superseded = superseded;
    this.#thread = thread;
    this.#journal = journal;
    this.#lanes = lanes;
    this.#frames = new FrameRouter(thread, hooks);
  }

  /** Whether the journal has failed, so that no durable message can be accepted. */
  get isFailing(): boolean {
    return this.#journal.fault !== undefined;
  }

  /**
   * Marks `messages` as belonging to a successor node. They were open in this node's journal when it was declared dead
   * or went down. This node must not send them, because so much time may have passed that no node could deduplicate
   * them. Any that come back from the successor are treated as new.
   */
  disown(messages: readonly UnfinishedMessage[]): void {
    this.#leftToSuccessor = new NameMap();
    for (const { origin, sequence, heldMs } of messages) {
      const name = [origin as number, sequence] as const;
      this.#leftToSuccessor.set(...name, true);
      if (heldMs !== undefined && !this.isKnown(name)) this.#noteEmbargoed(name);
    }
  }

  #noteEmbargoed(name: DurableName): void {
    const { wheel, nowMs } = this.#thread;
    this.#embargoedOnMain.set(...name, true);
    wheel.schedule(nowMs + EMBARGOED_MS, { onTimer: () => this.#embargoedOnMain.take(...name) }, 0);
  }

  /** Marks more messages as belonging to a successor node, even those already delivered to a local agent. */
  discard(messages: readonly CutMessage[]): void {
    for (const { origin, sequence } of messages) {
      this.#leftToSuccessor.set(origin as number, sequence, true);
      this.#accepted.delete(origin as number, sequence);
    }
  }

  /** Whether a successor node owns this message. */
  isDisowned(name: DurableName): boolean {
    return this.#leftToSuccessor.get(...name) === true;
  }

  /** Whether the message's local sector already has it or has finished it. */
  isKnown(name: DurableName): boolean {
    return this.#accepted.has(...name) || this.#migrated.has(...name);
  }

  /** Records that the message is on its way to this agent's thread. */
  markDispatched([origin, sequence]: DurableName, agent: number): void {
    this.#accepted.add(origin, sequence, sectorOf(this.#thread.view.topology, agent));
  }

  /**
   * Forgets a message whose agent has moved to another node, so that the message counts as new if both come back.
   * Returns true if main had delivered the message to the agent.
   */
  left(name: DurableName): boolean {
    return this.#embargoedOnMain.take(...name) !== true && this.#accepted.delete(...name);
  }

  /** Forgets which messages a sector has accepted or finished on this node, so that none counts as a duplicate. */
  forget(sector: number): void {
    this.#accepted.forget(sector);
    this.#migrated.forget(sector);
  }

  /** Sets the finished messages of a sector that is about to start here. Resolves when that is in the journal. */
  async learn(sector: number, finished: MessageNames): Promise<void> {
    const journal = this.#journal;
    const agent = sector * this.#thread.view.topology.agentsPerSector;
    this.forget(sector);
    for (let at = 0; at < finished.length; at += 2)
      this.#migrated.add(finished[at], finished[at + 1], sector);
    const unwritten = [...finished];
    // If the journal has failed, do not wait: the sector starts anyway.
    this.#lanes.place(() => journal.voided(agent) || this.isFailing);
    this.#lanes.place(() => {
      journal.recordFinishedElsewhere(agent, unwritten);
      return unwritten.length === 0 || this.isFailing;
    });
    await this.written();
  }

  /** Accepts the message in the frame at `word`. Calls `then` when its sender may release it. */
  take(block: MessageBlock, word: number, offsetMs: number, then: () => void): void {
    const name = durableNameAt(block, word) as DurableName;
    const sent = broughtSendsAt(block, word);
    this.#place(name, Frame.target(block.words, word), sent, then, (header) => {
      const body = block.bodyAt(word);
      this.#thread.codec.adopt(body, body.length);
      block.describe(word, offsetMs, header);
      header.flags |= FrameFlag.PROVISIONAL;
      return body.length;
    });
  }

  /**
   * Journals a durable message that is in main's custody and came from the cut that all nodes started from. This node
   * is then responsible for the message. Returns false while the journal is full.
   */
  promise(slot: number): boolean {
    const journal = this.#journal;
    const { custody } = this.#thread.view;
    const at = slot + SLOT_FRAME;
    const name = durableNameAt(custody, at);
    if (name === null || !Frame.has(custody.words, at, FrameFlag.SHARED)) return true;
    const sent = broughtSendsAt(custody, at);
    const lengths = [Frame.length(custody.words, at), ...sent.map(() => 0)];
    // If the journal has failed, do not wait: the sector starts anyway.
    if (!journal.hasRoomFor(lengths)) return this.isFailing;
    Frame.clearFlags(custody.words, at, FrameFlag.SHARED);
    journal.acceptAt(custody, at);
    for (const [place, digest] of sent.entries()) journal.sent(name, place, digest);
    return true;
  }

  /** Resolves when all accepted and adopted messages are on disk, or with false if the journal has failed. */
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
      this.#thread.nudge();
    });
  }

  /** Like {@link written}, but also waits for the dead letters for which the journal had no room yet. */
  lettersWritten(): Promise<boolean> {
    this.#lanes.place(() => this.#journal.hasRoomForDead(0) || this.isFailing);
    return this.written();
  }

  /** An open message of a lost node, which is adopted when it is delivered. */
  waitingOf(message: UnfinishedMessage, offsetMs: number): WaitingMessage {
    return {
      createdMs: message.createdMs - offsetMs,
      target: message.target,
      isDurable: true,
      originId: () => originIdOf(message),
      deliver: () => this.adopt(message, offsetMs),
    };
  }

  /** Takes over an open message of a lost node, whose clock was `offsetMs` ahead. */
  adopt(message: UnfinishedMessage, offsetMs: number): void {
    const { target, sender, priority, createdMs, leftMs, value, origin, sequence } = message;
    const name = originIdOf(message);
    const sent = message.sent.slice(0, MAX_SENDS);
    this.#place([origin as number, sequence], target, sent, undefined, (header) => {
      const length = this.#frames.encode(header, value);
      const deadlineMs = leftMs === Number.POSITIVE_INFINITY ? 0 : leftMs - offsetMs;
      const times = { createdMs: createdMs - offsetMs, deadlineMs };
      Object.assign(header, { target, source: sender, priority, ...times });
      const heldMs = (message.heldMs ?? Number.NEGATIVE_INFINITY) - offsetMs;
      if (heldMs > this.#thread.nowMs) {
        header.flags |= FrameFlag.EMBARGOED;
        header.hash = embargoUntil(heldMs);
      }
      return this.#frames.name(header, length, name, sent);
    });
  }

  /**
   * Journals a durable message and passes it to its agent's thread, unless it is a duplicate. `sent` holds the digests
   * of the messages that its turn already sent on the previous node. `prepare` fills the header and the codec's scratch
   * buffer, and returns the encoded length. `then` is called once the message is on disk.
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
      const isHere = this.#thread.view.placement[target] !== 0;
      this.#leftToSuccessor.take(origin, sequence);
      if (!isHere || !this.isKnown(name)) {
        const header = this.#header;
        const length = prepare(header);
        header.kind = FrameKind.TELL;
        header.flags |= FrameFlag.DURABLE;
        header.operation = origin;
        header.sequence = sequence;
        const isEmbargoed = (header.flags & FrameFlag.EMBARGOED) !== 0;
        if (!isEmbargoed) header.hash = NO_EMBARGO;
        // The journal also needs room for one entry per earlier send, each no larger than an empty message.
        if (sent.length > 0 && !journal.hasRoomFor([length, ...sent.map(() => 0)])) return false;
        if (!journal.accept(header, this.#thread.codec, length)) return false;
        if (!this.#frames.place(header, length)) {
          journal.unaccept();
          return false;
        }
        for (const [place, digest] of sent.entries()) journal.sent(name, place, digest);
        if (isHere) {
          this.markDispatched(name, target);
          this.#superseded(name);
        }
        if (isEmbargoed) this.#noteEmbargoed(name);
      }
      // Wait for the disk even for a duplicate, because the first copy may not be written yet.
      if (then !== undefined) journal.onDisk(then);
      return true;
    });
  }
}

function originIdOf({ firstName, sender, sequence, createdMs }: CutMessage): OriginId {
  return firstName ?? [sender, sequence, createdMs];
}

/** The name that identifies the message at `word` in every journal; null if it is not durable. */
export function durableNameAt({ words, doubles }: FrameMemory, word: number): DurableName | null {
  if (!Frame.has(words, word, FrameFlag.DURABLE)) return null;
  return [Frame.operation(doubles, word), Frame.sequence(doubles, word)];
}
