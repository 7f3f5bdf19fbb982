import type { StatusReader } from "../../actors/inspection/status.ts";
import { waitChainOf } from "../../actors/thread/addresses.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Why } from "../../base/api/services/why-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { operationalState } from "../../base/coordination/registry/agent-state.ts";
import { PRESENT, reportedState } from "../../base/coordination/registry/presence.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { impedanceClassName } from "../../base/coordination/topology/impedance-class.ts";
import { kindOf } from "../../base/coordination/topology/topology.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import { stackOfThread } from "../../base/platform/worker-stack.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_THREAD_ID } from "../../mailbox/layout.ts";
import type { AdminActions } from "./admin-actions.ts";

/**
 * Reports what an agent is processing and what is blocking it.
 *
 * It follows a chain of at most 20 waiting agents. The stack of a worker that does not answer is sampled through the
 * inspector, which pauses that thread for some milliseconds. It answers in about two seconds at most, even if the
 * worker hangs. Rejects with UnknownActorError for a non-agent address.
 */
export async function readWhy(
  { plan, view, ports }: ThreadContext,
  status: StatusReader,
  admin: AdminActions,
  address: string,
): Promise<Why> {
  const { topology, registry, placement } = view;
  const index = indexOfAddress(topology, address);
  const kind = index < 0 ? undefined : kindOf(topology, index);
  if (kind !== "agent" && kind !== "spawned")
    throw new UnknownActorError(address, "the address of an agent");
  // One request can also time out because this thread was busy, or because the machine is overloaded.
  const reply = (await admin.requestReport(index, true)) ?? (await admin.requestReport(index));
  const current = status.running(index);
  const thread = placement[index];
  const worker = status.worker(thread);
  const answers = reply !== undefined;
  const threadId = Atomics.load(controlOf(plan.memory.control, thread), CONTROL_THREAD_ID);
  const stack = answers || threadId === 0 ? undefined : await stackOfThread(threadId);
  return {
    address,
    agentClass: impedanceClassName(registry.class[index]),
    ...(registry.isUnclassified[index] === 1 && { isUnclassified: true }),
    state: operationalState(reportedState(registry, index)),
    ...(registry.presence[index] !== PRESENT &&
      registry.lastHeartbeatMs[index] > 0 && {
        lastHeardMs: toDateMs(ports.clock, registry.lastHeartbeatMs[index]),
      }),
    ...status.troubleOf(index),
    worker: status.workerOf(index),
    workerAnswers: answers,
    ...(current !== undefined && {
      current: {
        sinceMs: current.sinceMs,
        suspended: current.suspended,
        ...defined({ message: reply?.message, waitsFor: reply?.waitsFor }),
        waitsOn: waitChainOf(view, index),
      },
    }),
    ...defined({ waitedFor: reply?.waitedFor, unreadableState: reply?.unreadableState }),
    queue: {
      depth: registry.queueDepth[index],
      ...defined({ head: reply?.head, senders: reply?.senders, held: reply?.held }),
    },
    ...(!answers && worker.current !== undefined && { blockedBy: worker.current }),
    ...(stack !== undefined && { stack }),
  };
}
