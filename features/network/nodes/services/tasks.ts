import type { ReassignResult, Tasks } from "../../../../base/api/mesh/task-api.ts";
import type { MeshTasks } from "../../../../operations/tasks/mesh-tasks.ts";
import type { NodeGateway } from "../gateway/node-gateway.ts";
import type { NodeClient } from "./node-client.ts";

/** Default timeout of reassigned tasks, and the extra time allowed for a node to reply, ms. */
const TASK_MS = 60_000;
const GRACE_MS = 5_000;

type Options = Parameters<Tasks["reassign"]>[1];

/** Tasks that can also be withdrawn from the agents of other nodes. */
export interface DistributedTasks extends Tasks {
  /**
   * Withdraws tasks from an agent on another node, and resolves with whether that worked. Undefined for a local agent.
   */
  withdrawRemote(agent: string, asks: readonly number[]): Promise<boolean> | undefined;
}

/** The delegated tasks of all nodes. Each node gossips and reassigns the tasks that it delegated. */
export function distributedTasks(
  local: MeshTasks,
  nodes: NodeClient,
  gateway: NodeGateway,
): DistributedTasks {
  nodes.handle({
    "tasks.withdraw": (caller, agent, ids) =>
      local.withdraw(agent, gateway.asksOf(nodes.member?.others.get(caller) ?? "", ids)),
    "tasks.reassign": (agents, options) => local.reassign(agents, options),
  });

  return {
    withdrawRemote(agent: string, asks: readonly number[]): Promise<boolean> | undefined {
      const host = nodes.remoteHostOf(agent);
      if (host === undefined) return undefined;
      const ids = gateway.idsOf(asks);
      return nodes.ask(host, "tasks.withdraw", [nodes.name, agent, ids]).catch(() => false);
    },

    forecast: (select) => local.forecast(select),
    list: () => local.list(),
    paused: () => local.paused(),
    misassigned: () => local.misassigned(),

    async reassign(agents: readonly string[], options: Options = {}): Promise<ReassignResult> {
      const waitMs = (options.timeoutMs ?? TASK_MS) + GRACE_MS;
      const all = await nodes.askAll("tasks.reassign", [agents, options], waitMs);
      return {
        tasks: all.flatMap(({ value }) => value.tasks),
        released: [...new Set(all.flatMap(({ value }) => value.released))],
      };
    },
  };
}
