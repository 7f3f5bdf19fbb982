import type { MeshTasks } from "../../../actors/operations/tasks/mesh-tasks.ts";
import type { ReassignResult, Tasks } from "../../../api/mesh/task-api.ts";
import type { NodeGateway } from "../gateway/node-gateway.ts";
import type { NodeClient } from "./node-client.ts";

/** Default timeout of reassigned tasks, and the extra time allowed for a node to reply, ms. */
const TASK_MS = 60_000;
const GRACE_MS = 5_000;

type Options = Parameters<Tasks["reassign"]>[1];

/** The delegated tasks of all nodes. Each node gossips and reassigns the tasks that it delegated. */
export class DistributedTasks implements Tasks {
  readonly #local: MeshTasks;
  readonly #nodes: NodeClient;
  readonly #gateway: NodeGateway;

  constructor(local: MeshTasks, nodes: NodeClient, gateway: NodeGateway) {
    this.#local = local;
    this.#nodes = nodes;
    this.#gateway = gateway;
    nodes.handle({
      "tasks.withdraw": (caller, agent, ids) =>
        local.withdraw(agent, gateway.asksOf(nodes.member?.others.get(caller) ?? "", ids)),
      "tasks.reassign": (agents, options) => local.reassign(agents, options),
    });
  }

  /** See `Peers.withdrawTasks`. */
  withdrawRemote(agent: string, asks: readonly number[]): Promise<boolean> | undefined {
    const host = this.#nodes.remoteHostOf(agent);
    if (host === undefined) return undefined;
    const ids = this.#gateway.idsOf(asks);
    return this.#nodes
      .ask(host, "tasks.withdraw", [this.#nodes.name, agent, ids])
      .catch(() => false);
  }

  readonly forecast: Tasks["forecast"] = (select) => this.#local.forecast(select);
  readonly list: Tasks["list"] = () => this.#local.list();
  readonly misassigned: Tasks["misassigned"] = () => this.#local.misassigned();

  async reassign(agents: readonly string[], options: Options = {}): Promise<ReassignResult> {
    const waitMs = (options.timeoutMs ?? TASK_MS) + GRACE_MS;
    const all = await this.#nodes.askAll("tasks.reassign", [agents, options], waitMs);
    return {
      tasks: all.flatMap(({ value }) => value.tasks),
      released: [...new Set(all.flatMap(({ value }) => value.released))],
    };
  }
}
