/** Turns the message of a turn into what its device is sent. */
import { createHash } from "node:crypto";
import type { AgentCell } from "../../actors/cell.ts";
import type { Delivery } from "../../api/named/devices.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { SectorOperation } from "../../operations/sector/sector-operation.ts";
import { addressIn } from "../../thread/addresses.ts";
import type { Activation } from "../activation.ts";
import { type Call, isCall } from "../calls.ts";
import { Verb } from "../protocol.ts";

/** Characters of an id (132 bits). */
const ID_LENGTH = 22;
/** A device may begin to act until this long after T, however short the window is, ms. */
const LEEWAY_MS = 100;

/** Whether a message names the agent or its kind. Its caller then expects the reply of a call. */
export function isCallOf(message: unknown, { name, kind }: Activation): message is Call {
  if (!isCall(message) || (message[0] !== name && message[0] !== kind?.name)) return false;
  const [, verb] = message;
  return typeof verb === "string" || verb === Verb.MESSAGE || verb === Verb.LISTED;
}

/** The id by which a device knows a message: the same on every worker and node, and for every attempt. */
export function deliveryIdOf(originId: string): string {
  return createHash("sha256").update(originId).digest("base64url").slice(0, ID_LENGTH);
}

/** The delivery for the open turn of `cell`. `part` is its operation, if it is one. */
export function deliveryOf(
  message: unknown,
  isCalled: boolean,
  cell: AgentCell,
  part: SectorOperation | undefined,
): Delivery {
  const { envelope, deadlineMs } = cell;
  const { sender } = envelope;
  const call = message as Call;
  const isAction = isCalled && call[1] !== Verb.MESSAGE;
  const actionAt = isAction && call[1] === Verb.LISTED ? 3 : 1;
  const holds = part?.holds === true;
  const atMs = holds && part.arrivalMs > 0 ? part.arrivalMs : undefined;
  const payload = isCalled ? call[2] : message;
  return {
    id: deliveryIdOf(envelope.originId),
    action: isAction ? String(call[actionAt]) : undefined,
    args: isAction ? call.slice(actionAt + 1) : undefined,
    payload: isAction ? undefined : payload,
    from: sender === undefined ? undefined : addressIn(cell.host.thread.view, sender),
    // Like an action with `prepare` and `act`, a call runs both.
    act: holds || (isAction && part?.has(OperationFlag.LOOKS) !== true),
    atMs,
    untilMs: Number.isFinite(deadlineMs)
      ? Math.max(deadlineMs, (atMs ?? 0) + LEEWAY_MS)
      : undefined,
  };
}
