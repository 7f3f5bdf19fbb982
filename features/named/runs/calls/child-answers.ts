/** The child's side of `child-protocol.ts`: the answers to a parent's request about a child that is not running now. */
import type { Activation } from "../../activation.ts";
import { storedResultOf } from "../../idempotency/keyed-calls.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import { type ChildRequest, type ChildStatus, childOriginOf, NO_CHILD } from "../child-protocol.ts";
import { isEffect, isOfRun, type RunCall, type RunRecord } from "../stored/records.ts";
import { RunRows } from "../stored/run-rows.ts";

/**
 * Whether a cancel request must first start an attempt of the child run, so that the child can compensate for its
 * steps.
 */
export function needsAttempt({ cancels }: ChildRequest, child: RunRecord | undefined): boolean {
  if (!cancels || child === undefined || !isOfRun(child)) return false;
  return child.status === "open" || !child.isCancelled;
}

/** The status that a parent is given for a child run that is open. */
export function statusOfOpen({ wakeMs }: Pick<RunRecord, "wakeMs">): ChildStatus {
  if (wakeMs === undefined) return { child: "running", isStored: true };
  return { child: "waiting", isStored: true, untilMs: wakeMs };
}

/**
 * The stored error of a failed child. It is marked `isChildError`, so that the parent does not retry it as a temporary
 * runtime error.
 */
export function storedErrorOf(call: RunCall | undefined): object | undefined {
  return call?.errorReply && { ...call.errorReply, isChildError: true };
}

/**
 * The reply to a request about a child that has ended or never began, and whose call is not in the mailbox. Rejects
 * with MESH_STORE.
 */
export async function endedChildReply(
  parts: Pick<WorkerParts, "thread" | "codec" | "store">,
  activation: Activation,
  request: ChildRequest,
): Promise<unknown> {
  const { cancels, action, key } = request;
  const record = activation.runs?.byOrigin.get(childOriginOf(request));
  if (record === undefined) {
    const stored = await storedResultOf(parts, activation, action, key);
    const isResult = stored !== undefined && !(cancels && stored.wasCancelled);
    return isResult ? { result: stored.result } : NO_CHILD;
  }
  const rows = new RunRows(parts, { activation });
  if (cancels && record.status === "ordinary") {
    const { entries } = await rows.load(record);
    return entries.some(({ type }) => isEffect(type))
      ? { ...NO_CHILD, hasEffects: true }
      : NO_CHILD;
  }
  if (cancels && record.isCancelled) return NO_CHILD;
  const call = await rows.callOf(record);
  if (record.status === "finished") return { result: call?.result };
  return storedErrorOf(call) ?? NO_CHILD;
}
