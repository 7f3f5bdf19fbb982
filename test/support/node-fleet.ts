import type { Behavior } from "../../base/api/actor/behavior.ts";
import { DEFAULT_LEASE_MS } from "../../base/api/mesh/node-api.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import type { Shape } from "../../testing/simulator/shape.ts";
import { addTraffic, NO_TRAFFIC, type Traffic } from "./line-traffic.ts";
import { NodeServer } from "./node-network.ts";
import { signedLines } from "./signed-lines.ts";
import { type MeshWorld, meshWorld, passUntil } from "./simulated-mesh.ts";
import { SimulatedNode } from "./simulated-node.ts";

const JOIN_MS = 60_000;

/** The options of a fleet. */
export interface FleetOptions {
  readonly seed: number;
  readonly nodes: number;
  /** The shape of the whole mesh; `workers` is per node. */
  readonly shape: Shape;
  readonly behavior: Behavior;
}

/** Several nodes that run one mesh in virtual time without faults, for measuring their traffic. */
export class NodeFleet {
  readonly nodes: readonly SimulatedNode[];
  readonly #world: MeshWorld;

  constructor({ seed, nodes, shape, behavior }: FleetOptions) {
    const { agents } = createTopology(shape.topology);
    this.#world = meshWorld(seed, agents);
    const server = new NodeServer(this.#world.time, new SeededRandom(seed, "network"));
    const guard = signedLines(this.#world.time);
    this.nodes = Array.from({ length: nodes }, (_, at) => {
      const [name, number] = [`n${at}`, at + 1];
      const own = { name, number, leaseMs: DEFAULT_LEASE_MS, expected: nodes, guard };
      return new SimulatedNode(this.#world, server, { ...shape, ...own, behavior });
    });
  }

  /** Resolves when each node has its share of the sectors. */
  async join(): Promise<void> {
    const joining = Promise.all(this.nodes.map((node) => node.join()));
    await this.pass(JOIN_MS, () => this.nodes.every(({ isReady }) => isReady));
    await joining;
  }

  /** Advances virtual time by `ms`, or until `isDone`. */
  async pass(ms: number, isDone = (): boolean => false): Promise<void> {
    const meshes = this.nodes.map(({ mesh }) => mesh);
    const { time, oracle } = this.#world;
    await passUntil(this.#world, () => meshes, time.currentMs + ms, isDone);
    if (oracle.violation !== undefined) throw new Error(oracle.violation.detail);
  }

  /** The traffic of all nodes to and from the server since the last call. */
  traffic(): { readonly said: Traffic; readonly heard: Traffic } {
    const lines = this.nodes.map(({ line }) => line);
    return {
      said: lines.map(({ said }) => said.read()).reduce(addTraffic, NO_TRAFFIC),
      heard: lines.map(({ heard }) => heard.read()).reduce(addTraffic, NO_TRAFFIC),
    };
  }
}
