import { HEADER_VERB } from "../../actors/thread/names.ts";
import type { Cut, CutDeadLetter, CutMessage } from "../../base/api/mesh/cut.ts";
import { agentOf, type Call, isCall } from "../../base/api/named/call.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { createTopology, isNamedRow } from "../../base/coordination/topology/topology.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";

/** A call that a stopped mesh would deliver, or list as a dead letter, at its next start. */
export interface StoredCall {
  readonly message: CutMessage | CutDeadLetter;
  /** Its agent, header and action, without its arguments, which for a whole backlog may not fit into memory. */
  readonly call: Call;
}

/** The calls in a cut, by the name of their agent. */
export function storedCalls(cut: Cut): Map<string, StoredCall[]> {
  const topology = createTopology(cut.topology);
  const codec = PayloadCodec.ofShapes(cut.shapes);
  const calls = new Map<string, StoredCall[]>();
  for (const message of [...cut.messages, ...(cut.deadLetters ?? [])]) {
    const { target, payload } = message;
    const isForFixedAgent = target < topology.agents && !isNamedRow(topology, target);
    if (isForFixedAgent || payload === undefined || !("bytes" in payload)) continue;
    const { bytes } = payload;
    // It may be a dead letter because it cannot be decoded, and then it has no agent.
    const call = attempt(() => codec.decodeBytes(bytes));
    if (!isCall(call)) continue;
    const head = call.slice(0, call[1] === HEADER_VERB ? 4 : 2) as unknown as Call;
    getOrCreate(calls, agentOf(call), () => []).push({ message, call: head });
  }
  return calls;
}
