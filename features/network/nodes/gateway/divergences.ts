import { isDeepStrictEqual } from "node:util";
import { type ControlSender, REQUEST_MS } from "../../../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import type { SavedState } from "../../../../actors/thread/control-requests.ts";
import { clusterOf, isNamedRow, leadOf } from "../../../../base/coordination/topology/topology.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import type { ConflictReporter } from "../../../../supervisors/conflicts/conflict-reporter.ts";
import { readHead } from "../../../named/state/record.ts";

/** Compares an agent's state on this node with the encoded state from another node; see {@link divergences}. */
export type CompareDiverged = (agent: number, state: Uint8Array) => Promise<void>;

/**
 * Compares the states of agents that ran on two nodes during a split brain. The node that lost the sector sends its
 * encoded state here, and a difference is recorded as a conflict. Neither state is overwritten.
 */
export function divergences(
  thread: ThreadContext,
  conflictReporter: ConflictReporter,
  requests: ControlSender,
): CompareDiverged {
  const codec = PayloadCodec.forwarding();
  return async function compare(agent, state) {
    const received = codec.decodeBytes(state);
    const { view, ports } = thread;
    if (isNamedRow(view.topology, agent)) {
      // On this node, the same row may belong to a different named agent, so there is nothing to compare with.
      const { name, revision } = readHead(received as Uint8Array);
      const text =
        "a node changed this agent after another node had taken over its sector; that change is discarded";
      ports.log.warn({ actor: name, revision }, text);
      return;
    }
    const lead = leadOf(view.topology, clusterOf(view.topology, agent));
    const request = { verb: "states", from: agent, to: agent + 1, isLast: false } as const;
    const answer = await requests.ask(lead, request, REQUEST_MS).catch(() => undefined);
    const states = (answer as { states?: readonly SavedState[] } | undefined)?.states;
    if (states === undefined) {
      ports.log.warn({ agent }, "could not compare this agent's state with another node's");
      return;
    }
    const expected = states[0]?.[1];
    if (isDeepStrictEqual(expected, received)) return;
    conflictReporter.found(agent, { type: "CONTEXT_DIVERGENCE", expected, received });
  };
}
