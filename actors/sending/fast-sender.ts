import { QUARANTINED, STOPPED } from "../../coordination/registry/agent-state.ts";
import type { Registry } from "../../coordination/registry/registry.ts";
import type { RouteMarks } from "../../coordination/routing/routes.ts";
import { copyWords } from "../../mailbox/copy.ts";
import type { Custody } from "../../mailbox/custody.ts";
import {
  FRAME_BYTES,
  FRAME_CREATED_F64,
  FRAME_DATA,
  FRAME_DEADLINE_F64,
  FRAME_HASH,
  FRAME_LENGTH,
  FRAME_OPERATION_F64,
  FRAME_PAYLOAD,
  FRAME_RELEASE_F64,
  FRAME_SEQUENCE_F64,
  FRAME_SOURCE,
  FRAME_TARGET,
  FRAME_TYPE,
  FrameFlag,
  frameType,
} from "../../mailbox/frame.ts";
import { addFlags } from "../../mailbox/frame-fields.ts";
import type { OutLane } from "../../mailbox/lanes.ts";
import { Count, SLOT_FRAME, SlotState } from "../../mailbox/layout.ts";
import { FULL } from "../../mailbox/ring.ts";
import { WorkClass } from "../../mailbox/run-queue.ts";
import type { PayloadCodec } from "../../mailbox/values/payload.ts";
import type { CellTable } from "../cell-table.ts";
import type { Hooks, JournalHooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import { takesCalls } from "./call-targets.ts";
import type { CapacityCache } from "./capacity-cache.ts";
import type { LoadShedder } from "./load-shedder.ts";
import { traceSend } from "./send-trace.ts";
import { isTraced, type Spans } from "./spans.ts";

/** The priority of a message that is sent without one. */
export const DEFAULT_PRIORITY = 1;

/** The collaborators of {@link FastSender}. */
export interface FastSenderParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "inbox">;
  readonly cells: CellTable;
  readonly spans: Spans;
  readonly shedder: LoadShedder;
  readonly room: CapacityCache;
}

/**
 * The fast path of a send: a tell or ask of default priority that is not traced, for a mailbox on this
 * node that has capacity. It writes the same frame as the general path in `outbox.ts`. For any other message, and for
 * one that does not fit, it changes nothing and returns false, so every refusal and every wait is decided there.
 */
export class FastSender {
  /** False while earlier sends wait, which a new one must not overtake. The outbox sets it. */
  isOpen = true;
  /** False while a named agent may be behind, which only the general path finds out. The outbox sets it. */
  takesCalls = true;
  /** Sends since the outbox last told the flood gate of them. */
  sent = 0;
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "inbox">;
  readonly #cells: CellTable;
  readonly #spans: Spans;
  readonly #shedder: LoadShedder;
  readonly #capacityCache: CapacityCache;
  // Copies of fields of the thread, which V8 would otherwise look up again after every call.
  readonly #spawnBase: number;
  readonly #maxPayloadBytes: number;
  readonly #placement: Uint8Array;
  readonly #registry: Registry;
  readonly #routes: RouteMarks;
  readonly #custody: Custody;
  readonly #lanes: readonly (OutLane | undefined)[];
  readonly #codec: PayloadCodec;
  readonly #counts: Float64Array;

  constructor({ thread, hooks, cells, spans, shedder, room }: FastSenderParts) {
    const { view } = thread;
    this.#thread = thread;
    this.#hooks = hooks;
    this.#cells = cells;
    this.#spans = spans;
    this.#shedder = shedder;
    this.#capacityCache = room;
    this.#spawnBase = view.topology.spawnBase;
    this.#maxPayloadBytes = thread.plan.maxPayloadBytes;
    this.#placement = view.placement;
    this.#registry = view.registry;
    this.#routes = view.routes;
    this.#custody = view.custody;
    this.#lanes = view.lanes.bulkTo;
    this.#codec = thread.codec;
    this.#counts = thread.counters.counts;
  }

  /**
   * Sends a message and returns true, or leaves it to the general path. `cause` is the slot of the sender's current
   * message, or 0. `operation`, `deadlineMs` and `edge` are fields of the frame header, 0 for a plain tell. With a
   * `journal` the message is durable. Throws what encoding the message throws.
   */
  send(
    kind: number,
    source: number,
    target: number,
    message: unknown,
    cause: number,
    tag: number | undefined,
    operation: number,
    deadlineMs: number,
    edge: number,
    journal?: JournalHooks,
  ): boolean {
    const host = this.#placement[target];
    // Agents of other nodes are placed on main.
    if (!this.isOpen || host === 0 || this.#isSpecial(source, target, cause)) return false;

    // A frame for a spawned child has the child's tag where others have a number.
    const isChild = target >= this.#spawnBase;
    const isNumber = typeof message === "number" && !isChild;
    const flags = isNumber ? FrameFlag.NUMBER : message === undefined ? FrameFlag.NOTHING : 0;
    const length = flags === 0 ? this.#codec.encode(message, "message") : 0;
    const bytes = FRAME_BYTES + length;
    if (
      length > this.#maxPayloadBytes ||
      !this.#capacityCache.has(target, bytes, this.#thread.nowMs | 0) ||
      journal?.hasRoomFor([length]) === false
    )
      return false;

    const lane = this.#lanes[host];
    const place = lane === undefined ? this.#custody.allocate(bytes, false) : lane.tryClaim(bytes);
    if (place === FULL) return false;
    const memory = lane === undefined ? this.#custody : lane.draft;
    const { words, doubles } = memory;
    const word = lane === undefined ? place + SLOT_FRAME : place;
    const double = word >> 1;
    const release = isChild ? 1 + (tag ?? this.#registry.childTag[target]) : 0;
    words[word + FRAME_LENGTH] = bytes;
    words[word + FRAME_TYPE] = frameType(kind, DEFAULT_PRIORITY, flags);
    words[word + FRAME_TARGET] = target;
    words[word + FRAME_SOURCE] = source;
    doubles[double + FRAME_OPERATION_F64] = operation;
    doubles[double + FRAME_SEQUENCE_F64] = ++this.#thread.sequence;
    doubles[double + FRAME_CREATED_F64] = this.#thread.nowMs;
    doubles[double + FRAME_DEADLINE_F64] = deadlineMs;
    doubles[double + FRAME_RELEASE_F64] = isNumber ? message : release;
    words[word + FRAME_PAYLOAD] = length;
    words[word + FRAME_HASH] = edge;
    copyWords(this.#codec.words, 0, words, word + FRAME_DATA, (length + 3) >> 2);
    if (journal !== undefined) {
      addFlags(words, word, FrameFlag.DURABLE);
      journal.acceptAt(memory, word);
      journal.expectSent();
    }

    traceSend(this.#thread, source, target, cause);
    this.sent++;
    this.#counts[Count.SENT]++;
    if (lane === undefined) this.#deliver(place, target, bytes);
    else this.#thread.dirty = true;
    return true;
  }

  /** Whether the message needs a trace context or its agent's row, or a breaker or a revocation blocks it. */
  #isSpecial(source: number, target: number, cause: number): boolean {
    return (
      this.#spans.telemetry !== undefined ||
      (!this.takesCalls && takesCalls(this.#thread.view.topology, target)) ||
      (cause !== 0 && isTraced(this.#custody.words[cause + SLOT_FRAME + FRAME_TYPE])) ||
      (!this.#routes.isClear && this.#shedder.isBarred(source, target, DEFAULT_PRIORITY))
    );
  }

  /** Accepts a frame in this thread's custody. For a running topology agent, the inbox would have nothing to decide. */
  #deliver(slot: number, agent: number, bytes: number): void {
    const custody = this.#custody;
    custody.describe(slot, agent, -1, 0);
    const cell = this.#cells.cellOf(agent);
    const state = this.#registry.state[agent];
    if (
      cell === undefined ||
      agent >= this.#spawnBase ||
      state === QUARANTINED ||
      state === STOPPED
    ) {
      this.#hooks.inbox.acceptLocal(slot);
      return;
    }
    const thread = this.#thread;
    const counts = this.#counts;
    custody.stamp(slot, SlotState.QUEUED, thread.counters.cycle);
    counts[Count.ACCEPTED]++;
    counts[Count.IN_FLIGHT]++;
    thread.touch();
    thread.mailboxes.push(agent, DEFAULT_PRIORITY, slot, bytes);
    thread.runQueue.noteMessage(agent, WorkClass.BACKGROUND);
    if (!cell.busy && cell.alive) thread.runQueue.push(agent);
  }
}
