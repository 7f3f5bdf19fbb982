import type { Receipt } from "../../base/api/actor/receipt.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { endOfEmbargo, NO_EMBARGO } from "../../mailbox/embargo.ts";
import { FRAME_BYTES, FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import { copyHeader, emptyHeader, type Header, isMessage, urgency } from "../../mailbox/header.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { ThreadContext } from "../thread/context.ts";
import { mailboxRowOf, NO_NAME, queueRowOf } from "./call-targets.ts";
import type { CapacityCache } from "./capacity-cache.ts";
import { type DeliveryMode, isDurable } from "./delivery-mode.ts";
import type { FrameRouter } from "./frame-router.ts";
import type { OutgoingQueues } from "./outgoing-queues.ts";
import type { PacedReceipts } from "./paced-receipts.ts";
import type { SendBacklog, WaitingSend } from "./send-backlog.ts";
import type { StagedLoad } from "./staged-effects.ts";

/** The outcome of one attempt to send. */
type Sent = "sent" | "full" | "no-room" | "dropped" | "rejected";

/** The collaborators of {@link PreparedMessage}. */
export interface PreparedMessageParts {
  readonly thread: ThreadContext;
  readonly frames: FrameRouter;
  readonly deliveryMode: DeliveryMode;
  readonly capacityCache: CapacityCache;
  readonly outgoing: OutgoingQueues;
  readonly backlog: SendBacklog;
  readonly receipts: PacedReceipts;
  /** Called when a message waits for its lane. */
  readonly onQueued: () => void;
}

/** The one message that a thread is sending or retrying, whose payload is in the codec's scratch buffer. */
export class PreparedMessage {
  readonly header: Header = emptyHeader();
  /** For an ask: its edge in the wait graph. */
  askEdge = -1;
  /** Its flags, besides those of its payload. */
  flags = 0;
  /** See `call-targets.ts`. */
  nameHash: number = NO_NAME;
  /** It has found its target without capacity: see {@link CapacityCache}. */
  isTargetFull = false;
  readonly #thread: ThreadContext;
  readonly #frames: FrameRouter;
  readonly #deliveryMode: DeliveryMode;
  readonly #capacityCache: CapacityCache;
  readonly #outgoing: OutgoingQueues;
  readonly #backlog: SendBacklog;
  readonly #receipts: PacedReceipts;
  readonly #onQueued: () => void;
  readonly #isMain: boolean;

  constructor(parts: PreparedMessageParts) {
    this.#thread = parts.thread;
    this.#frames = parts.frames;
    this.#deliveryMode = parts.deliveryMode;
    this.#capacityCache = parts.capacityCache;
    this.#outgoing = parts.outgoing;
    this.#backlog = parts.backlog;
    this.#receipts = parts.receipts;
    this.#onQueued = parts.onQueued;
    this.#isMain = parts.thread.view.thread === 0;
  }

  /** The backlog's queue for the prepared message. */
  get queue(): number {
    return queueOf(this.header.target, this.header.priority, this.nameHash);
  }

  /** Fills the header and the codec's scratch buffer; returns the payload's length. */
  prepare(
    kind: number,
    source: number,
    target: number,
    message: unknown,
    priority: number,
    operation: number,
    deadlineMs: number,
  ): number {
    const header = this.header;
    this.#frames.address(header, kind, source, target, priority, operation, deadlineMs);
    if (kind === FrameKind.ASK) header.hash = this.askEdge + 1;
    const mark = this.#deliveryMode.take();
    const length = this.#frames.encode(header, message, mark === FrameFlag.DURABLE);
    header.flags |= this.flags;
    if (mark !== 0) this.#deliveryMode.stamp(header, mark);
    return length;
  }

  /** Gives the prepared message a payload that is encoded already. */
  adopt(payload: Uint8Array): void {
    this.#thread.codec.adopt(payload, payload.length);
    this.header.flags &= ~FrameFlag.NOTHING;
    this.header.payload = payload.length;
  }

  /** Makes the prepared tell wait at its receiver, unless `embargo` is NO_EMBARGO. Its time to live then counts from T. */
  setEmbargo(embargo: number): void {
    if (embargo === NO_EMBARGO) return;
    const { header } = this;
    header.flags |= FrameFlag.EMBARGOED;
    header.hash = embargo;
    const waitMs = endOfEmbargo(embargo, header.createdMs) - header.createdMs;
    if (header.deadlineMs !== 0 && waitMs > 0) header.deadlineMs += waitMs;
  }

  /** Makes a waiting send the prepared one again. */
  restore(entry: WaitingSend): void {
    this.address(entry);
    this.#thread.codec.adopt(entry.bytes, entry.length);
  }

  /** Like {@link restore}, without the payload. */
  address({ header, nameHash }: WaitingSend): void {
    copyHeader(header, this.header);
    this.nameHash = nameHash;
  }

  /** Whether a message belongs to an action that has committed. Its limits were checked before, and it must not be lost. */
  isOfAction(kind: number, source: number): boolean {
    return (
      kind === FrameKind.TELL && !this.#isMain && isNamedRow(this.#thread.view.topology, source)
    );
  }

  /** Applies the overflow policy if the prepared message's mailbox is full; undefined if it may be sent. */
  applyPolicy(length: number, ahead?: Readonly<StagedLoad>): Sent | undefined {
    const { kind, priority, source, target } = this.header;
    if (kind === FrameKind.SIGNAL || priority >= 3) return undefined;
    const { plan, nowMs } = this.#thread;
    const row = mailboxRowOf(this.#thread, target, this.nameHash);
    const bytes = FRAME_BYTES + length;
    if (this.#capacityCache.hasBehind(row, bytes, nowMs | 0, ahead)) return undefined;
    if (!this.#capacityCache.isFull(row, bytes, ahead)) {
      // A one-way call of a named agent always awaits its receipt, and must not wait for that agent's turns.
      this.isTargetFull = this.nameHash === NO_NAME;
      return undefined;
    }
    // The calls that wait for a row in a sector are in no agent's mailbox, so no policy drops them.
    const policy =
      this.nameHash !== NO_NAME && row === target ? "block" : plan.bounds.overflow[priority];
    if (policy === "reject") return this.isOfAction(kind, source) ? "dropped" : "rejected";
    if (policy === "drop-newest") return "dropped";
    this.isTargetFull = policy === "block";
    if (!this.isTargetFull || !this.#isMain) return undefined;
    const { handled, queueDepth } = this.#thread.view.registry;
    const { sequence } = this.header;
    return this.#backlog.isOverdue(this.queue, sequence, handled[row], queueDepth[row])
      ? undefined
      : "no-room";
  }

  /** Journals the prepared frame unless it `isJournaled`, and places it; false if there is no space. */
  place(length: number, isJournaled = false): boolean {
    if (isJournaled || !isDurable(this.header)) return this.#write(length);
    return this.#deliveryMode.place(this.header, length, () => this.#write(length));
  }

  #write(length: number): boolean {
    const header = this.header;
    if (this.#isMain || !isMessage(header.kind)) return this.#frames.place(header, length);
    const row = queueRowOf(this.#thread.view.topology, header.target, this.nameHash);
    const isSent = this.#outgoing.send(header, length, row);
    if (this.#outgoing.length > 0) this.#onQueued();
    return isSent;
  }

  /** Makes the receipt of the prepared message wait while its target or its lane is behind. */
  paced(receipt: Receipt, cell: AgentCell | undefined): Receipt {
    if (!this.isTargetFull && this.#outgoing.length === 0) return receipt;
    const { kind, target, priority, payload } = this.header;
    if ((cell === undefined && !this.#isMain) || kind !== FrameKind.TELL) return receipt;
    return this.pace(receipt, cell, target, priority, payload, this.nameHash, this.isTargetFull);
  }

  /** Like {@link paced}, for any tell with `payload` bytes. `isTargetFull`: it has found its target's mailbox full. */
  pace(
    receipt: Receipt,
    cell: AgentCell | undefined,
    target: number,
    priority: number,
    payload: number,
    nameHash: number,
    isTargetFull: boolean,
  ): Receipt {
    // An agent's own mailbox can drain only once its turn ends.
    if (target === cell?.self) return receipt;
    const thread = this.#thread;
    const queueRow = queueRowOf(thread.view.topology, target, nameHash);
    if (!isTargetFull && !this.#outgoing.has(queueRow, priority)) return receipt;
    const rowIfBehind = (): number => {
      const row = mailboxRowOf(thread, target, nameHash);
      const isFull =
        isTargetFull && !this.#capacityCache.has(row, FRAME_BYTES + payload, thread.nowMs | 0);
      return isFull || this.#outgoing.has(queueRow, priority) ? row : -1;
    };
    return this.#receipts.pace(receipt, cell, {
      key: queueOf(target, priority, nameHash),
      rowIfBehind,
    });
  }
}

/** The backlog's queue for a message: one for each target, or name of an agent, and urgency. */
export function queueOf(target: number, priority: number, nameHash: number): number {
  const name = nameHash === NO_NAME ? 0 : (nameHash & 0xffffff) * 2 ** 28;
  return name + target * 2 + urgency(priority);
}
