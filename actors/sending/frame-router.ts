import { PayloadTooLargeError } from "../../base/api/actor/errors.ts";
import { sectorOf } from "../../base/coordination/topology/topology.ts";
import type { WordMemory } from "../../mailbox/copy.ts";
import { copyWords } from "../../mailbox/copy.ts";
import { FRAME_BYTES, FrameFlag, FrameKind, MAX_FRAME_KIND } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { type Header, isMarked, isMessage, writeHeader } from "../../mailbox/header.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import { bytesOfFirstName, type OriginId } from "../../mailbox/origin-id.ts";
import { FULL } from "../../mailbox/ring.ts";
import { bytesOfSends } from "../../mailbox/sent-digests.ts";
import { AuthorizedMessage } from "../../mailbox/values/authorized-message.ts";
import type { Hooks } from "../hooks.ts";
import { GONE, threadOfAsker } from "../thread/answer-route.ts";
import type { ThreadContext } from "../thread/context.ts";
import { takesCalls } from "./call-targets.ts";

/** By kind of frame: what errors and warnings call its value. */
const ROOTS: string[] = new Array(MAX_FRAME_KIND + 1).fill("message");
ROOTS[FrameKind.ANSWER] = "answer";
ROOTS[FrameKind.RESPONSE] = "answer";
ROOTS[FrameKind.CONFLICT] = "conflict";
ROOTS[FrameKind.EVENT] = "event";
ROOTS[FrameKind.DELEGATION] = "delegation";

/** A control request may be this much longer than a message, so that it can carry the largest snapshot, bytes. */
const REQUEST_BYTES = 256;

/** The source of a frame's payload. The default is the codec's scratch buffer. */
export interface FrameBody {
  /** Copies its first `length` bytes to `word`. */
  copyTo(to: WordMemory, word: number, length: number): void;
}

/** Writes frames where they will be read: into this thread's custody, or into the lane to the target's thread. */
export class FrameRouter {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "inbox" | "journal">;

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "inbox" | "journal">) {
    this.#thread = thread;
    this.#hooks = hooks;
  }

  /** Begins a frame: fills in everything but its payload, and gives it the thread's next sequence number. */
  address(
    header: Header,
    kind: number,
    source: number,
    target: number,
    priority: number,
    operation: number,
    deadlineMs: number,
  ): void {
    header.kind = kind;
    header.priority = priority;
    header.target = target;
    header.source = source;
    header.operation = operation;
    header.sequence = ++this.#thread.sequence;
    header.createdMs = this.#thread.nowMs;
    header.deadlineMs = deadlineMs;
    header.hash = 0;
  }

  /**
   * Encodes a message into the codec's scratch buffer and fills in the header; returns the length, bytes. `isOwn`: the
   * message is a runtime record, whose values are never refused.
   */
  encode(header: Header, message: unknown, isDurable = false, isOwn = false): number {
    const { tree, spawnBase } = this.#thread.view.topology;
    header.release = isMessage(header.kind) ? (tree?.members?.stampFor(header.target) ?? 0) : 0;
    header.payload = 0;
    if (message === undefined) {
      header.flags = FrameFlag.NOTHING;
      return 0;
    }
    // A frame for a child or a member needs `release` for its stamp.
    if (typeof message === "number" && header.target < spawnBase && header.release === 0) {
      header.flags = FrameFlag.NUMBER;
      header.release = message;
      return 0;
    }
    const { codec, plan } = this.#thread;
    const { maxPayloadBytes } = plan;
    header.flags = 0;
    const isEnclosed = message instanceof AuthorizedMessage;
    // A repeated turn recognises its durable sends by their bytes, so these must not depend on where the target or the
    // sender runs.
    const isKeyed = isDurable
      ? plan.hasNodes === true
      : !isEnclosed && this.#isOnOtherNode(header.target);
    const root = ROOTS[header.kind];
    if (isKeyed)
      header.payload = isDurable
        ? codec.encodeKeyed(message, root)
        : codec.encodeDescribed(message, root);
    // Also falls back if the message is too long only because of its keys.
    if (!isKeyed || header.payload > maxPayloadBytes)
      header.payload = isOwn ? codec.encodeForwarded(message) : codec.encode(message, root);
    else if (!isEnclosed) header.flags = FrameFlag.KEYED;
    const length = header.payload;
    const limit = maxPayloadBytes + (header.kind === FrameKind.CONTROL ? REQUEST_BYTES : 0);
    if (length > limit) throw new PayloadTooLargeError(length, maxPayloadBytes);
    return length;
  }

  /**
   * Appends the turn's `sent` digests and the origin id to the payload of `length` bytes in the codec's scratch buffer;
   * returns the total length.
   */
  name(header: Header, length: number, name: OriginId, sent: readonly number[] = []): number {
    header.flags |= FrameFlag.NAMED;
    const { codec, plan } = this.#thread;
    const room = plan.maxPayloadBytes - length;
    const whole = sent.length === 0 ? length : codec.append(length, bytesOfSends(sent, room));
    return codec.append(whole, bytesOfFirstName(name));
  }

  /** Whether an agent runs on another node. To this node's threads, such agents are placed on main. */
  #isOnOtherNode(target: number): boolean {
    const { placement, topology } = this.#thread.view;
    return placement[target] === 0 && sectorOf(topology, target) >= 0;
  }

  /** Writes the header and `length` bytes of the body. False when there is no space. */
  place(header: Header, length: number, body: FrameBody = this.#thread.codec): boolean {
    const { view } = this.#thread;
    const { kind, target } = header;
    const thread = kind === FrameKind.ANSWER ? threadOfAsker(view, target) : view.placement[target];
    return thread === GONE || this.placeOn(thread, header, length, body);
  }

  /** Like {@link place}, on this thread, wherever the target is placed. */
  placeOn(thread: number, header: Header, length: number, body: FrameBody): boolean {
    const { view, counters } = this.#thread;
    const { target } = header;
    const flush = isMarked(header) ? this.#hooks.journal?.flush : undefined;
    if (thread === view.thread) {
      const slot = this.#hooks.inbox.allocate(FRAME_BYTES + length, header.priority === 3);
      if (slot === FULL) return false;
      const { words, doubles } = view.custody;
      writeHeader(words, doubles, slot + SLOT_FRAME, FRAME_BYTES + length, header);
      if (length > 0) body.copyTo(view.custody, Frame.data(slot + SLOT_FRAME), length);
      view.custody.describe(slot, header.target, -1, 0);
      counters.counts[Count.SENT]++;
      // A call gets its agent's row, which would mean nothing to the next start.
      if (takesCalls(view.topology, target)) flush?.addSlot(slot);
      else flush?.addIfWaiting(slot);
      this.#hooks.inbox.acceptLocal(slot);
      return true;
    }
    const lane = ((header.priority & 3) === 3 ? view.lanes.urgentTo : view.lanes.bulkTo)[thread];
    if (lane === undefined) return false;
    const word = lane.tryClaim(FRAME_BYTES + length);
    if (word === FULL) {
      lane.ring.wantRoom();
      return false;
    }
    const { words, doubles } = lane.draft;
    writeHeader(words, doubles, word, FRAME_BYTES + length, header);
    if (length > 0) body.copyTo(lane.draft, Frame.data(word), length);
    flush?.addFrame(lane.draft, word);
    if (isMessage(header.kind)) counters.counts[Count.SENT]++;
    this.#thread.dirty = true;
    return true;
  }

  /** Writes the header, and its payload from word `at` of `from`, directly into main's lane; false when there is no space. */
  placeWords(header: Header, from: Int32Array, at: number): boolean {
    const { lanes } = this.#thread.view;
    const lane = lanes.bulkTo[0];
    const word = lane?.tryClaim(FRAME_BYTES + header.payload) ?? FULL;
    if (lane === undefined || word === FULL) {
      lane?.ring.wantRoom();
      return false;
    }
    const { draft } = lane;
    writeHeader(draft.words, draft.doubles, word, FRAME_BYTES + header.payload, header);
    copyWords(from, at, draft.words, Frame.data(word), (header.payload + 3) >> 2);
    this.#thread.dirty = true;
    return true;
  }
}
