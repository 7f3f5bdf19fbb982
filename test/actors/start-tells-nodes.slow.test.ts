// A start hook's loop of tells to itself runs once, however its sector comes to another node.
import { expect, test } from "vitest";
import { defineAgent } from "../../index.ts";
import { localServices } from "../../runtime/main/local-services.ts";
import { JournalDisk } from "../../testing/simulator/journal-disk.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { NodeServer } from "../support/node-network.ts";
import { meshWorld, passUntil } from "../support/simulated-mesh.ts";
import { SimulatedNode } from "../support/simulated-node.ts";

const NAMES = ["a", "b", "c"];
const TOPOLOGY = { sectors: 3, clustersPerSector: 1, agentsPerCluster: 2 };
const AGENTS = 6;
const POLL_MS = 50;

/** Three nodes whose agents poll. `begins` says what begins a loop: either start hook, or a message. */
function pollers(isStored: boolean, begins: "hooks" | "async hooks" | "message") {
  const world = meshWorld(1, 0);
  const chance = new SeededRandom(1, "disks");
  const server = new NodeServer(world.time, new SeededRandom(1, "network"));
  server.sharedStore = "postgres";
  const disks = new Map(NAMES.map((name) => [name, new JournalDisk(() => chance.next())]));
  const nodes = new Map<string, SimulatedNode>();
  const loops: number[] = [];
  let starts = 0;

  function startNow(polls, ctx) {
    if (begins !== "message") ctx.tell(ctx.self, "poll");
    return { polls, counted: 0 };
  }
  const start =
    begins === "async hooks"
      ? (polls, ctx) => Promise.resolve().then(() => startNow(polls, ctx))
      : startNow;
  const behavior = defineAgent({
    init: (ctx) => start(0, ctx),
    ...(isStored && { snapshot: ({ polls }) => polls, restore: start }),
    async receive(state, message, ctx) {
      if (message === "poll") {
        await ctx.timers.sleep(POLL_MS);
        state.polls++;
        state.counted++;
        ctx.tell(ctx.self, "poll");
      } else if (message === "count") {
        // Each loop has one message in the mailbox now, ahead of this one.
        state.counted = 0;
        ctx.tell(ctx.self, "counted");
      } else loops.push(state.counted);
    },
  });

  function begin(name: string): void {
    const node = new SimulatedNode(world, server, {
      ...{ name, number: ++starts, leaseMs: 800, expected: NAMES.length, workers: 1 },
      ...{ topology: TOPOLOGY, checkpointMs: 100, disk: disks.get(name), behavior },
    });
    nodes.set(name, node);
    node.join().catch((error) => node.isAlive && world.oracle.accuse("sound", error.stack));
  }

  async function pass(ms: number): Promise<void> {
    const meshes = () => [...nodes.values()].filter((node) => node.isAlive).map(({ mesh }) => mesh);
    await passUntil(world, meshes, world.time.currentMs + ms, () => false);
    expect(world.oracle.violation).toBeFalsy();
  }

  async function tellAll(message: string): Promise<void> {
    const { actors } = localServices(nodes.get("c").mesh.mainServices);
    for (let agent = 0; agent < AGENTS; agent++) void actors.tell(agent, message);
    await pass(1000);
  }

  const stop = (node) => void node.stop().then(() => node.mesh.threads.halt());
  function kill(node): void {
    disks.get(node.name).crash();
    node.die();
    node.mesh.threads.halt();
  }
  async function restart(names: string[], end: (node: SimulatedNode) => void): Promise<void> {
    for (const name of names) end(nodes.get(name));
    await pass(8000);
    for (const name of names) begin(name);
  }
  const faults = {
    "a node's stop": () => restart(["a"], stop),
    "a node's crash": () => restart(["a"], kill),
    "a stop of all nodes": () => restart(NAMES, stop),
    "a crash of all nodes": () => restart(NAMES, kill),
    async "a partition"() {
      nodes.get("a").line.cut();
      await pass(3000);
      nodes.get("a").line.reconnect();
    },
  };

  /** The number of each agent's loops after the fault. */
  return async (fault: string): Promise<number[]> => {
    for (const name of NAMES) begin(name);
    await pass(4000);
    if (begins === "message") await tellAll("poll");
    await faults[fault]();
    await pass(8000);
    await tellAll("count");
    return loops;
  };
}

const ONE_EACH = Array(AGENTS).fill(1);

for (const [kind, isStored] of [
  ["stored", true],
  ["plain", false],
] as const) {
  test.each([
    "a node's stop",
    "a node's crash",
    "a partition",
    "a stop of all nodes",
    "a crash of all nodes",
  ])(`a ${kind} agent has one loop after %s`, async (fault) => {
    expect(await pollers(isStored, "hooks")(fault)).toEqual(ONE_EACH);
  });

  test(`a ${kind} agent whose hooks are async has one loop after a handover`, async () => {
    expect(await pollers(isStored, "async hooks")("a node's stop")).toEqual(ONE_EACH);
  });

  test(`a loop that a message has begun in a ${kind} agent outlasts a partition`, async () => {
    expect(await pollers(isStored, "message")("a partition")).toEqual(ONE_EACH);
  });
}
