// Three simulated nodes, for tests of what happens to messages when a sector moves.
import { expect } from "vitest";
import { defineAgent } from "../../index.ts";
import { localServices } from "../../runtime/main/local-services.ts";
import { JournalDisk } from "../../testing/simulator/journal-disk.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { NodeServer } from "./node-network.ts";
import { meshWorld, passUntil } from "./simulated-mesh.ts";
import { SimulatedNode } from "./simulated-node.ts";

const TOPOLOGY = { sectors: 3, clustersPerSector: 1, agentsPerCluster: 1 };

/**
 * Three nodes with one stored agent each. `steps` has what an agent does for a message; any other message is noted in `heard`.
 * `hooks` replace those of the agents, and `options` those of the nodes.
 */
export async function threeNodes(steps = {}, { hooks = {}, options = {} } = {}) {
  const world = meshWorld(1, 0);
  const chance = new SeededRandom(1, "disks");
  const server = new NodeServer(world.time, new SeededRandom(1, "network"));
  server.sharedStore = "postgres";
  const heard = [];
  let isFirstBlock = true;
  const behavior = defineAgent({
    init: () => ({}),
    snapshot: (state) => state,
    restore: (state) => state,
    async receive(state, message, ctx) {
      if (message in steps) await steps[message](ctx, state);
      else if (message !== "block") heard.push(message);
      // What follows this message waits in the mailbox until the agent has moved.
      else if (isFirstBlock) {
        isFirstBlock = false;
        await ctx.timers.sleep(60_000);
      }
    },
    signal: (_, { type }) => void heard.push(type),
    ...hooks,
  });
  const all = [];
  function join(name: string): SimulatedNode {
    const node = new SimulatedNode(world, server, {
      ...{ name, number: all.length + 1, leaseMs: 800, expected: 3, workers: 1, behavior },
      ...{ topology: TOPOLOGY, checkpointMs: 100, disk: new JournalDisk(() => chance.next()) },
      ...options,
    });
    all.push(node);
    void node.join();
    return node;
  }
  async function pass(ms: number): Promise<void> {
    const meshes = () => all.filter((node) => node.isAlive).map(({ mesh }) => mesh);
    await passUntil(world, meshes, world.time.currentMs + ms, () => false);
    expect(world.oracle.violation).toBeUndefined();
  }
  for (const name of ["a", "b", "c"]) join(name);
  await pass(4000);
  /** By agent. */
  const hosts = [0, 1, 2].map((sector) => all.find((node) => node.runs(sector)));
  return { hosts, heard, pass, join, time: world.time };
}

/** The services of this node alone. */
export const servicesOf = (node) => localServices(node.mesh.mainServices);

/** Sends a tell as the node's app. */
export const tell = (node, ...args) => void servicesOf(node).actors.tell(...args);

/** Begins a graceful stop. */
export const stop = (node) => void node.stop().then(() => node.mesh.threads.halt());

/** Ends the node's process. */
export function kill(node): void {
  node.die();
  node.mesh.threads.halt();
}
