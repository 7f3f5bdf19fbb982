import { DEFAULT_ASK_MS } from "../../actors/messaging/ask-sender.ts";
import { takesCalls } from "../../actors/sending/call-targets.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import { isRefusal } from "../../base/api/actor/refusal.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import type { NodeEndpoint } from "../../features/network/nodes/node-layer.ts";
import { DELEGATE_MS } from "../../operations/tasks/delegations.ts";
import type { Ingress } from "./ingress.ts";

/**
 * Withholds the answers of fixed agents to asks, tasks and pipelines until another node could recover what they show, as
 * those of named agents are. The calls reject with MESH_CALL_UNCERTAIN if this node loses a sector meanwhile, or at their timeout.
 */
export function confirmedIngress(
  ingress: Ingress,
  nodes: Pick<NodeEndpoint, "confirm" | "confirmsFixedAgents" | "topology">,
  clock: Clock,
): Ingress {
  const { topology } = nodes;

  async function confirmed<T>(result: Promise<T>, timeoutMs: number): Promise<T> {
    const sentMs = clock.nowMs();
    // A refusal can show the state as an answer does. A timeout shows nothing.
    const isShown = await result.then((value) => Object(value).state !== 0, isRefusal);
    if (!isShown || !nodes.confirmsFixedAgents) return result;
    await nodes.confirm(Promise.resolve(), sentMs + timeoutMs - clock.nowMs(), sentMs);
    return result;
  }

  return {
    ...ingress,

    ask(target, message, options) {
      const answer = ingress.ask(target, message, options);
      // The callers of named agents confirm those answers themselves, in order with the agents' events.
      const isCall =
        typeof target === "number" &&
        (takesCalls(topology, target) || isNamedRow(topology, target));
      return isCall ? answer : confirmed(answer, options?.timeoutMs ?? DEFAULT_ASK_MS);
    },

    delegate: (task, options) =>
      confirmed(ingress.delegate(task, options), options?.timeoutMs ?? DELEGATE_MS),

    pipeline: (message, stages, options) =>
      confirmed(ingress.pipeline(message, stages, options), options?.timeoutMs ?? DEFAULT_ASK_MS),
  };
}
