import type { Outbox } from "../../actors/sending/outbox.ts";
import { digestOf } from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { MeshError, PayloadTooLargeError } from "../../base/api/actor/errors.ts";
import { coordinatorOf } from "../../base/coordination/topology/topology.ts";
import { FRAME_BYTES, FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { writeHeader } from "../../mailbox/header.ts";
import { Count, SLOT_AUX, SLOT_FRAME, SlotState } from "../../mailbox/layout.ts";
import {
  OPERATION_CLOSE_F64,
  OPERATION_DIGEST,
  OPERATION_FLAGS,
  OPERATION_GATE,
  OPERATION_MAP,
  OPERATION_READY_BY_F64,
  OPERATION_REQUIRES_HIGH,
  OPERATION_REQUIRES_LOW,
  OPERATION_ROOT_F64,
  OPERATION_WEIGHT_F64,
  OperationFlag,
} from "../../mailbox/operation-frame.ts";
import { FULL } from "../../mailbox/ring.ts";
import { operationBytes } from "../sector/sector-operation.ts";
import type { Gather, GatherPlan, SectorShare } from "./gather.ts";
import type { GatherRelay } from "./gather-ports.ts";

/** Delay before retrying frames whose lane was full, ms. */
const RETRY_MS = 1;

/** One sector's part of an operation, waiting to be sent. */
interface SectorFrame {
  readonly gather: Gather;
  readonly share: SectorShare;
}

/** The collaborators of {@link SectorFrames}. */
export interface SectorFramesParts {
  readonly thread: ThreadContext;
  readonly outbox: Outbox;
  readonly relay: () => GatherRelay | undefined;
  readonly isRunning: (gather: Gather) => boolean;
}

/** Writes an operation's frames: its payload once in main's custody, and a frame for each sector that refers to it. */
export class SectorFrames {
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;
  readonly #relay: () => GatherRelay | undefined;
  readonly #isRunning: (gather: Gather) => boolean;
  /** Frames that wait for space in their lanes, oldest first. */
  #waiting: SectorFrame[] = [];
  #retryTimer = 0;

  constructor(parts: SectorFramesParts) {
    this.#thread = parts.thread;
    this.#outbox = parts.outbox;
    this.#relay = parts.relay;
    this.#isRunning = parts.isRunning;
  }

  /** Encodes the payload into main's custody, once for all, with its hash. */
  storePayload(
    { payload, facts }: GatherPlan,
    operation: number,
  ): { slot: number; digest: Int32Array } {
    const { codec, view, plan } = this.#thread;
    const { custody } = view;
    codec.check(payload, "payload");
    const length = codec.encode([payload, facts]);
    if (length > plan.maxPayloadBytes) throw new PayloadTooLargeError(length, plan.maxPayloadBytes);
    const slot = custody.allocate(FRAME_BYTES + length, true);
    if (slot === FULL)
      throw new MeshError("MESH_CUSTODY_FULL", "too many operations hold their payloads at once");
    const digest = digestOf(codec.bytes.subarray(0, length));
    codec.copyTo(custody, Frame.data(slot + SLOT_FRAME), length);
    custody.describe(slot, view.topology.orchestrator, -1, 0);
    custody.words[slot + SLOT_AUX] = 1;
    Frame.setPayload(custody.words, slot + SLOT_FRAME, length);
    // Mix in the operation: a later one may reuse the slot with the same bytes.
    Frame.setHash(custody.words, slot + SLOT_FRAME, digest[0] ^ operation);
    custody.stamp(slot, SlotState.PAYLOAD, 0);
    return { slot, digest };
  }

  /** Sends waiting frames, in order for each lane. A frame whose lane is full keeps waiting until its deadline. */
  #sendWaiting(): void {
    const { view, wheel, nowMs } = this.#thread;
    const full = new Set<number>();
    const kept: SectorFrame[] = [];
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const frame of waiting) {
      const { gather, share } = frame;
      if (!this.#isRunning(gather)) continue;
      // Its agents are TRANSIT, as they would be if the sector did not answer.
      if (gather.plan.deadlineMs <= nowMs) continue;
      const thread = view.placement[coordinatorOf(view.topology, share.sector)];
      if (thread === 0) {
        if (this.#relay()?.send(gather, share) !== true) kept.push(frame);
      } else if (this.#relay()?.admit(gather, share) === false) kept.push(frame);
      else if (full.has(thread) || !this.#write(gather, share, thread)) {
        full.add(thread);
        kept.push(frame);
      }
    }
    this.#waiting = kept;
    if (kept.length === 0 || this.#retryTimer !== 0) return;
    const retry = (): void => {
      this.#retryTimer = 0;
      this.#sendWaiting();
    };
    this.#retryTimer = wheel.schedule(nowMs + RETRY_MS, { onTimer: retry }, 0);
  }

  /** Sends these sectors their parts, after the frames that wait already. */
  send(gather: Gather, shares: readonly SectorShare[]): void {
    for (const share of shares) this.#waiting.push({ gather, share });
    this.#sendWaiting();
    this.#thread.nudge();
  }

  /** False if the lane is full. */
  #write(gather: Gather, share: SectorShare, thread: number): boolean {
    const { view, counters } = this.#thread;
    const { topology, custody } = view;
    const { plan } = gather;
    const isCopied = (plan.flags & OperationFlag.JOURNALED) !== 0 && this.#relay() !== undefined;
    const flags =
      plan.flags |
      (share.carried ? OperationFlag.CARRIED : 0) |
      (share.mayRepeat ? OperationFlag.MAY_REPEAT : 0) |
      (isCopied ? OperationFlag.RELAYED : 0);
    const plain = operationBytes(topology.agentsPerSector);
    const bytes = share.carried ? plain + share.maps.byteLength : plain;
    // A sector must get overdue operations in the order of their T.
    const isUrgent = plan.priority === 3 && (plan.flags & OperationFlag.OVERDUE) === 0;
    const lanes = isUrgent ? view.lanes.urgentTo : view.lanes.bulkTo;
    const lane = lanes[thread];
    const word = lane?.tryClaim(bytes) ?? FULL;
    if (lane === undefined || word === FULL) return false;
    const { words, doubles } = lane.draft;
    writeHeader(words, doubles, word, bytes, {
      kind: FrameKind.OPERATION,
      priority: plan.priority,
      flags:
        FrameFlag.REFERENCE |
        (plan.facts.context === undefined ? 0 : FrameFlag.TRACED) |
        ((flags & OperationFlag.MAY_REPEAT) === 0 ? 0 : FrameFlag.REDELIVERED),
      target: coordinatorOf(topology, share.sector),
      source: topology.orchestrator,
      operation: gather.operation,
      sequence: this.#outbox.nextSequence(),
      createdMs: plan.createdMs,
      deadlineMs: plan.deadlineMs,
      release: plan.arrivalMs,
      payload: gather.payload,
      hash: Frame.hash(custody.words, gather.payload + SLOT_FRAME),
    });
    const at = word >>> 1;
    doubles[at + OPERATION_CLOSE_F64] = plan.closeMs;
    doubles[at + OPERATION_READY_BY_F64] = plan.readyBy;
    doubles[at + OPERATION_WEIGHT_F64] = plan.facts.payloadWeight;
    doubles[at + OPERATION_ROOT_F64] = plan.root ?? gather.operation;
    words[word + OPERATION_FLAGS] = flags;
    words[word + OPERATION_GATE] = gather.gate;
    words[word + OPERATION_REQUIRES_LOW] = plan.requiresLow;
    words[word + OPERATION_REQUIRES_HIGH] = plan.requiresHigh;
    words.set(gather.digest, word + OPERATION_DIGEST);
    words.set(share.map, word + OPERATION_MAP);
    if (share.carried) words.set(share.maps, word + (plain >>> 2));
    share.sent = true;
    counters.counts[Count.SENT]++;
    this.#thread.dirty = true;
    return true;
  }
}
