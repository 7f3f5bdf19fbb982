// A node and one of another protocol, in virtual time. The other node is only its records.
import { expect, test } from "vitest";
import { defineAgent } from "../../base/api/actor/behavior.ts";
import { ready } from "../../base/api/actor/result.ts";
import { NODE_PROTOCOL } from "../../features/network/nodes/leases/lease-records.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { NodeServer } from "../support/node-network.ts";
import { meshWorld, passUntil } from "../support/simulated-mesh.ts";
import { SimulatedNode } from "../support/simulated-node.ts";

const SEED = Number(process.env.SEED ?? 1);
const LEASE_MS = 400;
const topology = { sectors: 4, clustersPerSector: 1, agentsPerCluster: 2 };
const behavior = defineAgent({ init: () => ({}), receive: () => ready() });

function meshWith(protocol) {
  const world = meshWorld(SEED, 8);
  const server = new NodeServer(world.time, new SeededRandom(SEED, "network"));
  const nodes = [];
  let beat = 0;
  const put = (key, value) =>
    server.write({ key, value, revision: server.records.get(key)?.revision ?? 0 });
  const other = {
    isRunning: false,
    renew: () =>
      put("node.other", {
        incarnation: "o1",
        beat: ++beat,
        state: "alive",
        leaseMs: 5 * LEASE_MS,
        protocol,
      }),
    claim: () => put("sector.1", { node: "other", incarnation: "o1", epoch: 1 }),
  };
  async function pass(ms) {
    for (let passedMs = 0; passedMs < ms; passedMs += LEASE_MS) {
      if (other.isRunning) other.renew();
      const meshes = () => nodes.map(({ mesh }) => mesh);
      await passUntil(world, meshes, world.time.currentMs + LEASE_MS, () => false);
    }
  }
  async function join(name = "own") {
    const options = { topology, behavior, workers: 1, leaseMs: LEASE_MS, expected: 1 };
    const node = new SimulatedNode(world, server, { ...options, name, number: nodes.length + 1 });
    nodes.push(node);
    let error: unknown;
    node.join().catch((thrown) => {
      error = thrown;
    });
    await pass(8_000);
    return { node, error };
  }
  return { server, other, pass, join };
}

test.each([
  [NODE_PROTOCOL - 1, "own"],
  [NODE_PROTOCOL + 1, "own"],
  [undefined, "other"],
])(
  "a running node of protocol %s refuses the start of %s, which writes nothing",
  async (protocol, name) => {
    const { server, other, join } = meshWith(protocol);
    other.isRunning = true;
    const { error } = await join(name);
    expect(error).toMatchObject({
      code: "MESH_NODE_PROTOCOL",
      message: expect.stringMatching(/node other .* stop all nodes, then start the new release/),
    });
    expect([...server.records.keys()]).toEqual(["node.other"]);
  },
);

test.each(["own", "other"])("the records of a crashed node do not block %s", async (name) => {
  const { other, join } = meshWith(NODE_PROTOCOL - 1);
  other.renew();
  other.claim();
  const { node, error } = await join(name);
  expect([error, node.isReady]).toEqual([undefined, true]);
  const { nodes, incompatible, lost } = node.member.status();
  expect([nodes, incompatible, lost]).toMatchObject([[{ name, sectors: 4 }], undefined, []]);
});

test("a node of another protocol that starts later is reported, and gets no link or sector", async () => {
  const { other, pass, join } = meshWith(NODE_PROTOCOL - 1);
  const { node } = await join();
  other.isRunning = true;
  await pass(4_000);
  expect(node.member.status()).toMatchObject({ incompatible: ["other"], nodes: [{ sectors: 4 }] });
  expect(node.member.others.size).toBe(0);
  other.isRunning = false;
  await pass(4_000);
  expect(node.member.status().incompatible).toBeUndefined();
});
