/** Converts the message of a turn into a delivery, which is what the agent's device receives. */

import { createHash } from "node:crypto";
import { deadlineOf } from "../../../actors/cell/current-message.ts";
import { originIdAt } from "../../../actors/messaging/envelope.ts";
import { addressIn } from "../../../actors/thread/addresses.ts";
import type { ThreadView } from "../../../actors/thread/memory.ts";
import { isOutside } from "../../../actors/thread/message-id.ts";
import { actionOf, agentOf, argumentsOf, type Call, isCall } from "../../../base/api/named/call.ts";
import type { Delivery, RequestKey } from "../../../base/api/named/devices.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../../mailbox/layout.ts";
import { OperationFlag } from "../../../mailbox/operation-frame.ts";
import type { SectorOperation } from "../../../operations/sector/sector-operation.ts";
import type { Activation } from "../activation.ts";
import { fieldsOf } from "../calls/call-header.ts";
import { Verb } from "../calls/protocol.ts";

/** Characters of an id (132 bits). */
const ID_LENGTH = 22;
/** A device may always begin to act until this long after T, even if the operation's deadline is earlier, ms. */
const LEEWAY_MS = 100;

/**
 * Whether a message is a call addressed to this agent or its kind, rather than a raw message. The sender then expects a
 * call's reply.
 */
export function isCallOf(message: unknown, { name, kind }: Activation): message is Call {
  if (!isCall(message) || ![kind?.name, name].includes(agentOf(message))) return false;
  const verb = actionOf(message);
  return typeof verb === "string" || verb === Verb.MESSAGE || verb === Verb.LISTED;
}

/** The id by which a device knows a message: the same on every worker and node, and for every attempt. */
export function deliveryIdOf(originId: string): string {
  return createHash("sha256").update(originId).digest("base64url").slice(0, ID_LENGTH);
}

/** The delivery of the tell or ask in `slot`. */
export function slotDelivery(
  view: ThreadView,
  slot: number,
  message: unknown,
  isCalled: boolean,
): Delivery {
  const { custody, topology } = view;
  const at = slot + SLOT_FRAME;
  const sender = Frame.source(custody.words, at);
  const deadlineMs = deadlineOf(view, slot);
  const content = contentOf(message, isCalled);
  return {
    id: deliveryIdOf(originIdAt(view, slot)),
    ...content,
    from: isOutside(topology, sender) ? undefined : addressIn(view, sender),
    isOneWay: Frame.kind(custody.words, at) === FrameKind.TELL || undefined,
    urgent: Frame.priority(custody.words, at) === 3 || undefined,
    // A call makes the device both prepare and act, like a direct call of a `{ prepare, act }` action.
    act: content.action !== undefined,
    untilMs: Number.isFinite(deadlineMs) ? deadlineMs : undefined,
  };
}

/** The delivery of an operation, whose devices know it by `id`. */
export function operationDelivery(
  message: unknown,
  isCalled: boolean,
  id: string,
  part: SectorOperation,
): Delivery {
  const content = contentOf(message, isCalled);
  const act = part.holds || (content.action !== undefined && !part.has(OperationFlag.LOOKS));
  const urgent = part.priority === 3 || undefined;
  const requestKey = isCalled ? requestKeyOf(message as Call) : undefined;
  return { id, ...content, act, urgent, isShared: true, requestKey, ...timesOf(part) };
}

/** The key in the header of an operation's call, which follows the last sector's time. */
function requestKeyOf([, verb, listed]: Call): RequestKey | undefined {
  if (verb !== Verb.LISTED || !Array.isArray(listed)) return undefined;
  return fieldsOf(listed.at(-1)).requestKey;
}

/** When a device should act on an operation (`atMs`), and the latest time at which it may (`untilMs`). */
export function timesOf(part: SectorOperation): Pick<Delivery, "atMs" | "untilMs"> {
  const { holds, arrivalMs, deadlineMs } = part;
  const atMs = holds && arrivalMs > 0 ? arrivalMs : undefined;
  return { atMs, untilMs: Math.max(deadlineMs, (atMs ?? 0) + LEEWAY_MS) };
}

function contentOf(
  message: unknown,
  isCalled: boolean,
): Pick<Delivery, "action" | "args" | "payload"> {
  const call = message as Call;
  if (!isCalled) return { payload: message };
  if (actionOf(call) === Verb.MESSAGE) return { payload: argumentsOf(call)[0] };
  const actionAt = actionOf(call) === Verb.LISTED ? 3 : 1;
  return { action: String(call[actionAt]), args: call.slice(actionAt + 1) };
}

/**
 * Whether an operation was meant for an earlier agent in this row, because the current one got the row after the
 * operation listed its agents. After a crash, its devices are found by name instead.
 */
export function isForEarlierAgent(
  { boundMs }: Activation,
  call: Call,
  part: SectorOperation,
): boolean {
  const [, verb, listedMs] = call;
  if (part.has(OperationFlag.RECOVERED)) return false;
  return verb === Verb.LISTED && Array.isArray(listedMs) && boundMs > listedMs[part.sector];
}
