import {
  FRAME_BYTES,
  FRAME_LENGTH,
  FRAME_OPERATION_F64,
  FRAME_PAYLOAD,
  FRAME_TARGET,
  FRAME_TYPE,
  FrameFlag,
  framePriority,
} from "../../mailbox/frame.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import { bytesOfFirstName, firstNameAt } from "../../mailbox/origin-id.ts";
import { type FrameMemory, FULL } from "../../mailbox/ring.ts";
import { bytesOfSends } from "../../mailbox/sent-digests.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";

/**
 * Main's route to agents on other nodes. To this node's threads they are placed on main, which hands their messages to
 * the gateway. Messages from other nodes enter here too, as if main had sent them.
 */
export interface Gateway {
  readonly departures: DepartureQueue;
  /** Takes charge of a message in main's custody; false when its target is no agent, lead or coordinator. */
  take(slot: number): boolean;
  /** Handles an ANSWER frame; false if it is for main itself. */
  answered(ring: FrameMemory, word: number): boolean;
  /** A message that came from another node with this receipt is finished. */
  finished(receipt: number): void;
}

/** Outbound messages that do not fit in main's custody yet, and those behind them; one queue per urgency. */
export interface DepartureQueue {
  /** Whether messages are waiting, which later ones must not overtake. */
  holdsBack(urgent: boolean): boolean;
  /** Copies the message at `word`, and offers it to `take` until that accepts it. False if the queue is full. */
  keep(
    memory: FrameMemory,
    word: number,
    urgent: boolean,
    take: (frame: FrameMemory) => boolean,
  ): boolean;
}

/** The gateway's receipts and asks are numbered from here, so that they never collide with a thread's ask ids. */
export const GATEWAY_IDS: number = 2 ** 52;

/** Flags, shifted to their position in a frame's type word. */
const RECEIPT = FrameFlag.RECEIPT << 16;
const TRACED = FrameFlag.TRACED << 16;
const NAMED = FrameFlag.NAMED << 16;

/**
 * Acknowledges a finished message to main, if it has a receipt. This happens in the cycle that finishes the message, so
 * the two commit together.
 */
export function acknowledge({ view, gateway, receipts }: Dispatcher, slot: number): void {
  const { words, doubles } = view.custody;
  const at = slot + SLOT_FRAME;
  if ((words[at + FRAME_TYPE] & RECEIPT) === 0) return;
  const receipt = doubles[(at >>> 1) + FRAME_OPERATION_F64];
  if (gateway !== undefined) gateway.finished(receipt);
  else receipts.add(receipt);
}

/**
 * Forwards a message in custody to the thread that now hosts its target, and releases it here. False if the lane is
 * full.
 */
export function sendOn(dispatcher: Dispatcher, slot: number): boolean {
  const { view, outbox, ledger } = dispatcher;
  const { words, bytes } = view.custody;
  const at = slot + SLOT_FRAME;
  const type = words[at + FRAME_TYPE];
  const thread = view.placement[words[at + FRAME_TARGET]];
  const lane = (framePriority(type) === 3 ? view.lanes.urgentTo : view.lanes.bulkTo)[thread];
  const trail = trailOf(dispatcher, slot);
  const own =
    trail === undefined ? words[at + FRAME_LENGTH] : FRAME_BYTES + words[at + FRAME_PAYLOAD];
  const length = own + (trail?.length ?? 0);
  const word = lane?.tryClaim(length) ?? FULL;
  if (lane === undefined || word === FULL) return false;
  const { draft } = lane;
  draft.bytes.set(bytes.subarray(at * 4, at * 4 + own), word * 4);
  if (trail !== undefined) {
    draft.bytes.set(trail, word * 4 + own);
    draft.words[word + FRAME_LENGTH] = length;
    draft.words[word + FRAME_TYPE] = (type & ~TRACED) | NAMED;
  }
  outbox.dirty = true;
  ledger.counts[Count.SENT]++;
  ledger.counts[Count.HANDLED]++;
  // The next holder acknowledges the message and finishes it in the journal.
  words[at + FRAME_TYPE] = type & ~((FrameFlag.RECEIPT | FrameFlag.DURABLE) << 16);
  dispatcher.finish(slot, true);
  return true;
}

/** The trailer for a message whose turn was open here and had made durable sends: their digests and the origin id. */
function trailOf({ view, sends, plan }: Dispatcher, slot: number): Uint8Array | undefined {
  const sent = sends.notedOf(slot);
  if (sent.length === 0) return undefined;
  const { custody } = view;
  const room = plan.maxPayloadBytes - custody.words[slot + SLOT_FRAME + FRAME_PAYLOAD];
  const name = firstNameAt(custody, slot + SLOT_FRAME);
  return Buffer.concat([bytesOfSends(sent, room), bytesOfFirstName(name)]);
}
