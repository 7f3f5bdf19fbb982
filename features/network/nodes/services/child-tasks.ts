/** Delegates tasks to the children of other nodes. A child gets tasks only from the queue of its own node. */

import type { DelegateOptions, DelegationResult } from "../../../../base/api/mesh/operation-api.ts";
import { childAddressOn } from "../../../../base/coordination/topology/child-address.ts";
import { DELEGATE_MS } from "../../../../operations/tasks/delegations.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";
import { type RemoteActor, remoteChildAt } from "./remote-children.ts";

/** The time beyond a task's timeout that its node has to answer, ms. */
const GRACE_MS = 1_000;

/** `mesh.delegate` on several nodes. For another node's child, it also rejects with MESH_NODE_SILENT. */
export function distributedDelegate(
  local: Pick<LocalServices, "delegate" | "admin">,
  nodes: NodeClient,
): LocalServices["delegate"] {
  /** By token: the open tasks of other nodes. */
  const aborts = new Map<string, AbortController>();
  let count = 0;
  nodes.handle({
    async "child.delegate"(token, task, options) {
      const abort = new AbortController();
      aborts.set(token, abort);
      try {
        return await local.delegate(task, { ...options, signal: abort.signal });
      } finally {
        aborts.delete(token);
      }
    },
    "child.abort-task": (token) => aborts.get(token)?.abort(),
  });

  async function delegateTo(
    { node, address }: RemoteActor,
    task: unknown,
    { signal, ...options }: DelegateOptions,
  ): Promise<DelegationResult> {
    signal?.throwIfAborted();
    const token = `${nodes.joined.key} ${++count}`;
    const waitMs = (options.timeoutMs ?? DELEGATE_MS) + GRACE_MS;
    const asked = nodes.ask(
      node,
      "child.delegate",
      [token, task, { ...options, to: address }],
      waitMs,
    );
    const { promise: aborted, reject } = Promise.withResolvers<never>();
    const abort = (): void => {
      reject(signal?.reason);
      // If this does not arrive, the task ends at its timeout.
      nodes.ask(node, "child.abort-task", [token]).catch(() => {});
    };
    // A derived signal, so that many tasks can share one without a max-listeners warning.
    const own = signal && AbortSignal.any([signal]);
    own?.addEventListener("abort", abort, { once: true });
    try {
      return seenFromHere(node, await Promise.race([asked, aborted]));
    } finally {
      own?.removeEventListener("abort", abort);
    }
  }

  return <Value>(task: unknown, options: DelegateOptions = {}) => {
    const child = remoteChildAt(nodes, local.admin.topology, options.to);
    if (child === undefined) return local.delegate<Value>(task, options);
    return delegateTo(child, task, options) as Promise<DelegationResult<Value>>;
  };
}

function seenFromHere(node: string, result: DelegationResult): DelegationResult {
  const { agent, tried, refusals } = result;
  const named = (address: string): string => childAddressOn(node, address);
  return {
    ...result,
    agent: named(agent),
    tried: tried.map(named),
    ...(refusals && { refusals: refusals.map((each) => ({ ...each, agent: named(each.agent) })) }),
  };
}
