import { askKeyOf } from "../../../../actors/messaging/aborts.ts";
import type { ThreadView } from "../../../../actors/thread/memory.ts";
import { kindOf } from "../../../../base/coordination/topology/topology.ts";
import type { Custody } from "../../../../mailbox/custody.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../../mailbox/layout.ts";
import { firstNameAt } from "../../../../mailbox/origin-id.ts";
import type { DurableName } from "./inbound-durable.ts";

/** A message for a remote agent. It stays in main's custody until that node reports it finished. */
export interface Held {
  id: number;
  slot: number;
  sector: number;
  /** The destination node, if known. */
  node: string | undefined;
  /** The node in whose send queue the message waits. It may be queued twice if its sector moved away and back. */
  unsentTo: string | undefined;
  /** The registry row whose queue depth includes this message ({@link RemoteRows.rowOf}), while `counted` is true. */
  row: number;
  counted: boolean;
  /** The message does not count toward the limit of all held messages: see `HeldMessages.exemptRows`. */
  isExempt: boolean;
  /** The origin and sequence number that identify a durable message in every journal; null for other messages. */
  name: DurableName | null;
  /** The message is durable and was delivered to its agent here, so another node may have released its own copy. */
  isTaken: boolean;
  /** The message may not be sent until the journal has been replicated: see {@link AwaitingJournal}. */
  isUnwritten: boolean;
  /**
   * The message is a call of a named agent, or a task for a service, that `node` may have run. Sending it again could
   * run it twice.
   */
  isSentCall: boolean;
  /** How often such a call has been sent again because a node that had it was lost. */
  repeats: number;
  /** The tier that `node` knows for that call: see `remote-tiers.ts`. */
  sentTier: number;
  /** `node` has returned the message undelivered, and the message waits to be sent again. */
  isReturned: boolean;
}

/** Whether a frame of this type is a tell that no journal has, so that it ends with the last node that holds it. */
export function isTransientTell(type: number): boolean {
  return frameKind(type) === FrameKind.TELL && (frameFlags(type) & FrameFlag.DURABLE) === 0;
}

/** An entry to fill in. */
export function nothingHeld(): Held {
  return {
    id: 0,
    slot: 0,
    sector: 0,
    node: undefined,
    unsentTo: undefined,
    row: 0,
    counted: false,
    isExempt: false,
    name: null,
    isTaken: false,
    isUnwritten: false,
    isSentCall: false,
    repeats: 0,
    sentTier: 0,
    isReturned: false,
  };
}

/** Whether the message in `slot` is a call of a named agent whose caller awaits the result. */
export function isAwaitedCall({ custody, topology }: ThreadView, slot: number): boolean {
  const at = slot + SLOT_FRAME;
  return (
    Frame.kind(custody.words, at) === FrameKind.ASK &&
    kindOf(topology, Frame.target(custody.words, at)) === "coordinator"
  );
}

/** The key by which an abort names the call in `slot`. */
export function callKeyOf(custody: Custody, slot: number): string {
  const [, sequence, createdMs] = firstNameAt(custody, slot + SLOT_FRAME);
  return askKeyOf(custody.sourceOf(slot), sequence, createdMs);
}

/** Whether the message is a tell or an ask that this node sends again if it gets no report. */
export function isResent(view: ThreadView, { slot, isSentCall }: Held): boolean {
  const kind = view.custody.kindOf(slot);
  const isMessage = kind === FrameKind.TELL || kind === FrameKind.ASK;
  return isMessage && !isSentCall && !isAwaitedCall(view, slot);
}
