import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_CURRENT, CONTROL_CURRENT_SLOT, SLOT_FRAME } from "../../mailbox/layout.ts";
import type { ThreadContext } from "../thread/context.ts";
import { extendedDeadline } from "../thread/debugger-pauses.ts";
import type { ThreadView } from "../thread/memory.ts";

/** Whether an agent on any thread is handling the message `sequence` now. Reads shared memory only. */
export function isAtMessage(
  { view, plan }: ThreadContext,
  agent: number,
  sequence: number,
): boolean {
  const { registry, placement } = view;
  if (registry.currentSinceMs[agent] > 0)
    return registry.currentMessage[agent] === sequence % 2 ** 32;
  const thread = placement[agent];
  const control = controlOf(plan.memory.control, thread);
  if (Atomics.load(control, CONTROL_CURRENT) !== agent + 1) return false;
  const frame = control[CONTROL_CURRENT_SLOT] + SLOT_FRAME;
  const custody = new Float64Array(plan.memory.custody[thread]);
  return Frame.sequence(custody, frame) === sequence;
}

/**
 * The deadline of the message in `slot`, ms of the mesh clock; Infinity when it has none. A debugger's pause extends
 * it, except for an operation, which is due at one moment everywhere.
 */
export function deadlineOf({ custody, threadDoubles }: ThreadView, slot: number): number {
  const { words, doubles } = custody;
  const at = slot + SLOT_FRAME;
  const deadlineMs = Frame.deadlineMs(doubles, at) || Number.POSITIVE_INFINITY;
  if (Frame.kind(words, at) === FrameKind.OPERATION) return deadlineMs;
  return extendedDeadline(threadDoubles[0], Frame.createdMs(doubles, at), deadlineMs);
}
