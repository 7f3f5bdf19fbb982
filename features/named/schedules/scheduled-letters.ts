import { DeadLetterCode } from "../../../actors/sending/dead-letter-code.ts";
import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import { agentOf, type Call } from "../../../base/api/named/call.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { FrameFlag, FrameKind } from "../../../mailbox/frame.ts";
import type { NamedThread } from "../thread.ts";

/**
 * Whether a call is small enough for a dead letter. A scheduled call may have larger arguments than fit into a message.
 */
export function fitsDeadLetter({ codec, plan }: NamedThread, call: Call): boolean {
  return attempt(() => codec.encodeKeyed(call, "arguments") <= plan.maxPayloadBytes, false);
}

/** Lists a scheduled call or a run of the agent in `row` as a dead letter, as if it had been a one-way call that failed. */
export function deadLetterCall(thread: NamedThread, row: number, call: Call): void {
  const { codec, context, journal, view, deadLetterRouter } = thread;
  const length = codec.encodeKeyed(call, "arguments");
  const header = {
    kind: FrameKind.TELL,
    priority: 1,
    flags: journal === undefined ? 0 : FrameFlag.DURABLE,
    target: coordinatorOfName(view.topology, agentOf(call)),
    source: row,
    operation: journal?.origin ?? 0,
    sequence: ++context.sequence,
    createdMs: context.nowMs,
    deadlineMs: 0,
    release: 0,
    payload: length,
    hash: 0,
  };
  deadLetterRouter.deadLetterUnsent(header, length, DeadLetterCode.REFUSED);
}
