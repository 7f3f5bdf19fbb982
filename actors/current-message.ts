import { FRAME_SEQUENCE_F64 } from "../mailbox/frame.ts";
import { controlOf } from "../mailbox/lanes.ts";
import { CONTROL_CURRENT, CONTROL_CURRENT_SLOT, SLOT_FRAME } from "../mailbox/layout.ts";
import type { Dispatcher } from "../runtime/dispatch/dispatcher.ts";

/** Whether an agent on any thread is handling the message `sequence` now. Reads shared memory only. */
export function isAtMessage({ view, plan }: Dispatcher, agent: number, sequence: number): boolean {
  const { registry, placement } = view;
  if (registry.currentSinceMs[agent] > 0)
    return registry.currentMessage[agent] === sequence % 2 ** 32;
  const thread = placement[agent];
  const control = controlOf(plan.memory.control, thread);
  if (Atomics.load(control, CONTROL_CURRENT) !== agent + 1) return false;
  const frame = control[CONTROL_CURRENT_SLOT] + SLOT_FRAME;
  const custody = new Float64Array(plan.memory.custody[thread]);
  return custody[(frame >>> 1) + FRAME_SEQUENCE_F64] === sequence;
}
