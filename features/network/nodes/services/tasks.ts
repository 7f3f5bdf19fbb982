import type { ReassignResult, Tasks } from "../../../../base/api/mesh/task-api.ts";
import { childAddressOn } from "../../../../base/coordination/topology/child-address.ts";
import type { MeshTasks } from "../../../../operations/tasks/mesh-tasks.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { NodeClient } from "./node-client.ts";
import { childAt, type RemoteActor } from "./remote-children.ts";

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
  { gateway, topology }: Pick<NodeEndpoint, "gateway" | "topology">,
): DistributedTasks {
  nodes.handle({
    "tasks.withdraw": (caller, agent, ids) =>
      local.withdraw(agent, gateway.asksOf(nodes.member?.others.get(caller) ?? "", ids)),
    "tasks.reassign": (agents, options) => local.reassign(agents, options),
  });

  /** Only its own node delegates to a child, and on any other the same address is another child. */
  async function reassignOfChild(
    { node, address }: RemoteActor,
    options: Options,
    waitMs: number,
  ): Promise<ReassignResult> {
    const result = await nodes.askOwner(node, "tasks.reassign", [[address], options], waitMs);
    if (node === nodes.name) return result;
    return {
      tasks: result.tasks.map((task) => ({ ...task, from: childAddressOn(node, task.from) })),
      released: result.released.map((agent) => childAddressOn(node, agent)),
    };
  }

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
      const children = [...new Set(agents)].flatMap((each) => childAt(nodes, topology, each) ?? []);
      const others = agents.filter((each) => childAt(nodes, topology, each) === undefined);
      const [answers, ...ofChildren] = await Promise.all([
        others.length > 0 ? nodes.askAll("tasks.reassign", [others, options], waitMs) : [],
        ...children.map((child) => reassignOfChild(child, options, waitMs)),
      ]);
      const all = [...answers.map(({ value }) => value), ...ofChildren];
      return {
        tasks: all.flatMap(({ tasks }) => tasks),
        released: [...new Set(all.flatMap(({ released }) => released))],
      };
    },
  };
}
