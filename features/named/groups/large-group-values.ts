/** Arguments and results of `all` and `delegate` that do not fit a message. */

import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import { agentOf, type Call, type LargeReply, resultOf } from "../../../base/api/named/call.ts";
import type { ArgumentSender } from "../arguments/argument-sender.ts";
import { encodeArguments, fitsInto } from "../arguments/argument-size.ts";
import { largeReplyOf } from "../calls/large-results.ts";
import { outlineIn } from "../calls/stubs.ts";
import type { MainParts } from "../main.ts";
import { type GroupCall, groupHeader, type TaskCall } from "./group-calls.ts";

/**
 * Bytes that an operation's payload needs besides the call: `SECTOR_BYTES` for each sector, and `PAYLOAD_BYTES` once.
 */
const SECTOR_BYTES = 9;
const PAYLOAD_BYTES = 64;

type RunGroup = (call: GroupCall | TaskCall) => Promise<unknown>;

/**
 * Wraps `run` so that it accepts arguments too large for a message. One copy of them is kept in the store during the
 * call, and all agents read that copy.
 */
export function withLargeArguments(
  { main: { thread }, kinds }: MainParts,
  sender: ArgumentSender,
  run: RunGroup,
): RunGroup {
  const sectorBytes = thread.view.topology.sectors * SECTOR_BYTES;
  const roomBytes = thread.plan.maxPayloadBytes - sectorBytes - PAYLOAD_BYTES;
  return async (call) => {
    if (call.verb === "task" || call.args.length === 0 || outlineIn(kinds(), call.kind).remote)
      return run(call);
    const { kind, action, args, origin } = call;
    if (fitsInto(thread, [kind, groupHeader(call), action, ...args], roomBytes)) return run(call);
    return sender.whileStored(encodeArguments(thread, args), (storedArguments) =>
      run({ ...call, args: [], origin: { ...origin, storedArguments } }),
    );
  };
}

/** Fetches a result that was too large for `agent` to send in its reply. Rejects with MESH_CALL_UNCERTAIN. */
export async function fetchValue(
  { main, codec, fetchResult }: MainParts,
  agent: string,
  reply: LargeReply,
): Promise<unknown> {
  const target = coordinatorOfName(main.thread.view.topology, agent);
  return codec.decode(await fetchResult(target, reply));
}

/** The result in an agent's answer, even if it is large. Rejects with the action's error, or as {@link fetchValue} does. */
export async function wholeResultOf(
  parts: MainParts,
  answer: Answer,
  call: Call,
): Promise<unknown> {
  const large = largeReplyOf(answer);
  if (large === undefined) return resultOf(answer, call);
  return resultOf({ state: 1, value: await fetchValue(parts, agentOf(call), large) }, call);
}
