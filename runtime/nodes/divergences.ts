import { isDeepStrictEqual } from "node:util";
import { clusterOf, leadOf } from "../../coordination/topology.ts";
import { PayloadCodec } from "../../mailbox/payload.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import type { SavedState } from "../dispatch/requests.ts";
import { REQUEST_MS, type ShardRequests } from "../dispatch/shard-requests.ts";
import { NodeKind, type NodeMessage } from "./node-message.ts";

/**
 * Agents that two nodes had at one time, each believing to be the only one: what the other one made of theirs comes
 * here when it has learned better, and is a conflict where this node made something else of them. Neither is
 * overwritten.
 */
export class Divergences {
  readonly #dispatcher: Dispatcher;
  readonly #requests: ShardRequests;
  readonly #codec = PayloadCodec.forwarding();

  constructor(dispatcher: Dispatcher, requests: ShardRequests) {
    this.#dispatcher = dispatcher;
    this.#requests = requests;
  }

  /** What is to be said of an agent to the node that has it. */
  word(agent: number, state: unknown): NodeMessage {
    const length = this.#codec.encode(state);
    return [NodeKind.DIVERGED, agent, this.#codec.bytes.slice(0, length)];
  }

  /** Another node's state of an agent of this one, as it was said. */
  async compare(agent: number, state: Uint8Array): Promise<void> {
    const received = this.#codec.decodeBytes(state);
    const { view, conflicts, ports } = this.#dispatcher;
    const lead = leadOf(view.topology, clusterOf(view.topology, agent));
    const request = { verb: "states", from: agent, to: agent + 1, isLast: false } as const;
    const answer = await this.#requests.ask(lead, request, REQUEST_MS).catch(() => undefined);
    const states = (answer as { states?: readonly SavedState[] } | undefined)?.states;
    if (states === undefined) {
      ports.log.warn({ agent }, "what another node made of this agent could not be compared");
      return;
    }
    const expected = states[0]?.[1];
    if (isDeepStrictEqual(expected, received)) return;
    conflicts.found(agent, { type: "CONTEXT_DIVERGENCE", expected, received });
  }
}
