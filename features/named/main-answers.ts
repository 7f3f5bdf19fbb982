import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import { agentOf, type Call, type EventPlace } from "../../base/api/named/call.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { fieldsOf, headerOf } from "./calls/call-header.ts";
import { type FetchResult, largeReplyOf } from "./calls/large-results.ts";
import type { AnswerOrder } from "./events/answer-order.ts";
import type { StateCodec } from "./state/state-codec.ts";
import type { WatchHub } from "./watches/watch-hub.ts";

/** The dependencies of {@link completeAnswer}. */
export interface AnswerParts {
  readonly topology: Topology;
  readonly codec: StateCodec;
  readonly fetchResult: FetchResult;
  readonly order: AnswerOrder;
  readonly watches: WatchHub;
}

/**
 * Holds back an answer that has reached main until all of these are true:
 * - a large result has been fetched, and `confirmed` has resolved;
 * - the caller's watches show the call's changes;
 * - the agent's earlier answers and events have been delivered.
 *
 * Returns undefined if there is nothing to wait for.
 */
export function completeAnswer(
  parts: AnswerParts,
  answer: Answer,
  call: Call,
  confirmed?: Promise<Answer>,
): Promise<Answer> | undefined {
  if (answer.state !== 1) return confirmed;
  const { order, watches } = parts;
  const agent = agentOf(call);
  const reply = answer.value as EventPlace | null;
  const place = typeof reply === "object" && reply?.position ? reply : undefined;
  const shown = watches.isActive
    ? watches.current(agent, fieldsOf(headerOf(call)).ticket?.session ?? "")
    : undefined;
  const isReady = (shown ?? confirmed ?? largeReplyOf(answer)) === undefined;
  if (isReady && order.mayPass(agent, place)) return undefined;
  return order.hold(agent, place, wholeAnswer(parts, agent, answer, [shown, confirmed]));
}

async function wholeAnswer(
  { topology, codec, fetchResult }: AnswerParts,
  agent: string,
  answer: Answer,
  waits: readonly unknown[],
): Promise<Answer> {
  const large = largeReplyOf(answer);
  const fetched = large && fetchResult(coordinatorOfName(topology, agent), large);
  const [bytes] = await Promise.all([fetched, ...waits]);
  return bytes === undefined ? answer : { state: 1, value: codec.decode(bytes) };
}
