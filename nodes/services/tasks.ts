import type { ReassignResult, Tasks } from "../../api/mesh/task-api.ts";
import type { MeshTasks } from "../../operations/tasks/mesh-tasks.ts";
import type { Gossip } from "../gateway/gossip.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import { type OtherNodes, otherHostOf, type RpcHandlers } from "../transport/node-rpc.ts";

/** Default timeout of reassigned tasks, and the extra time allowed for a node to reply, ms. */
const TASK_MS = 60_000;
const MORE_MS = 5_000;

type Options = Parameters<Tasks["reassign"]>[1];

/** The delegated tasks of all nodes. Each node gossips and reassigns the tasks that it delegated. */
export class DistributedTasks implements Tasks {
  readonly #own: MeshTasks;
  readonly #nodes: OtherNodes;
  readonly #side: NodeEndpoint;
  readonly #keyOf: (name: string) => string | undefined;

  /** `keyOf` maps a node's name to its link key. */
  constructor(
    own: MeshTasks,
    news: Gossip,
    nodes: OtherNodes,
    side: NodeEndpoint,
    keyOf: (name: string) => string | undefined,
  ) {
    this.#own = own;
    this.#nodes = nodes;
    this.#side = side;
    this.#keyOf = keyOf;
    own.elsewhere = () => news.tasks();
    own.withdrawElsewhere = (agent, asks) => {
      const host = otherHostOf(nodes, agent);
      if (host === undefined) return undefined;
      const words = [nodes.name, agent, side.gateway.idsOf(asks)];
      return nodes.ask(host, "tasks.withdraw", words).then(
        (released) => released === true,
        () => false,
      );
    };
  }

  /** Handlers for requests from other nodes. */
  get answers(): RpcHandlers {
    return {
      "tasks.withdraw": (name: string, agent: string, ids: readonly number[]) =>
        this.#own.withdraw(agent, this.#side.gateway.asksOf(this.#keyOf(name) ?? "", ids)),
      "tasks.reassign": (agents: readonly string[], options: Options) =>
        this.#own.reassign(agents, options),
    };
  }

  forecast(select?: string): ReturnType<Tasks["forecast"]> {
    return this.#own.forecast(select);
  }

  list(): ReturnType<Tasks["list"]> {
    return this.#own.list();
  }

  misassigned(): ReturnType<Tasks["misassigned"]> {
    return this.#own.misassigned();
  }

  async reassign(agents: readonly string[], options: Options = {}): Promise<ReassignResult> {
    const patienceMs = (options.timeoutMs ?? TASK_MS) + MORE_MS;
    const own = this.#own.reassign(agents, options);
    const others = this.#nodes.others.map((node) =>
      this.#nodes.ask(node, "tasks.reassign", [agents, options], patienceMs),
    );
    const told = await Promise.allSettled(others);
    const all = [
      await own,
      ...told.flatMap((one) => (one.status === "fulfilled" ? [one.value as ReassignResult] : [])),
    ];
    return {
      tasks: all.flatMap(({ tasks }) => tasks),
      released: [...new Set(all.flatMap(({ released }) => released))],
    };
  }
}
