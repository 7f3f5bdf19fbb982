// A mesh keeps its states after all its nodes were down, whatever its server lost meanwhile.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Kvm } from "@nats-io/kv";
import { connect } from "@nats-io/transport-node";
import { afterEach, assert, beforeEach, describe } from "vitest";
import type { GrowResult, MeshStatus, ShrinkResult } from "../../index.ts";
import { until } from "../support/mesh.ts";
import { count, NodeProcess, sectorsOf } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

const SECTORS = [1, 2, 3, 4].map((sector) => `sector-${sector}/cluster-1/agent-1`);

let server: NatsServer;
let folder: string;
let all: Set<NodeProcess>;

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), "mesh-nodes-down-"));
  all = new Set();
  server = await NatsServer.start();
});
afterEach(async () => {
  await Promise.all([...all].map((node) => node.kill()));
  await server.stop();
  rmSync(folder, { recursive: true, force: true });
});

async function start(names: string, more: object = {}): Promise<NodeProcess[]> {
  const nodes = [...names].map((name) => {
    const own = { dataDir: join(folder, name), ...more };
    return new NodeProcess(name, server.url, own);
  });
  for (const node of nodes) all.add(node);
  await Promise.all(nodes.map(({ ready }) => ready));
  return nodes;
}

async function stop(nodes: readonly NodeProcess[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.do("stop")));
  await Promise.all(nodes.map(({ exited }) => exited));
}

/** Adds `add` to the counter of one agent in each sector, and returns their counts. */
async function countAll(node: NodeProcess, add = 0): Promise<number[]> {
  const counted = await Promise.all(SECTORS.map((address) => count(node, address, add)));
  return counted.map(({ total }) => total);
}

describe("states are restored", () => {
  test("after a crash of the only node and a server that has lost its data", async () => {
    const alone = { nodes: { join: server.url, name: "a", leaseMs: 1_200 } };
    const [a] = await start("a", alone);
    await countAll(a, 3);
    await a.do("flushed");
    await new Promise((resolve) => setTimeout(resolve, 1_500));
    await a.kill();
    await server.kill(true);
    await server.start();
    const [again] = await start("a", alone);
    assert.deepEqual(await countAll(again), [3, 3, 3, 3]);
  }, 60_000);

  test("after all nodes were stopped at once and the server has lost its data", async () => {
    const nodes = await start("ab");
    await countAll(nodes[0], 5);
    await stop(nodes);
    await server.kill(true);
    await server.start();
    const [a] = await start("ab");
    assert.deepEqual(await countAll(a), [5, 5, 5, 5]);
  }, 60_000);

  test("after all nodes were stopped at once and the server has expired their records", async () => {
    const nodes = await start("ab");
    await countAll(nodes[0], 7);
    await stop(nodes);
    const connection = await connect({ servers: server.url });
    const { streams } = await new Kvm(connection).js.jetstreamManager();
    assert.isAbove((await streams.purge("KV_mesh-states")).purged, 0);
    await connection.close();
    const [a] = await start("ab");
    assert.deepEqual(await countAll(a), [7, 7, 7, 7]);
  }, 60_000);
});

test("messages that a node accepted without the server are applied, although others resumed before it returned", async () => {
  const [a, b] = await start("ab");
  const hosts = await Promise.all(SECTORS.map((address) => a.do("hostOf", address)));
  const agent = SECTORS[hosts.indexOf("b")];
  await server.kill();
  await until("b is alone", async () => !(await b.do<MeshStatus>("status")).nodes?.connected);
  assert.equal(await b.do("tell", agent, { add: 3 }, { durable: true }), "accepted");
  assert.equal((await count(b, agent)).total, 3);
  await b.kill();
  await server.start();
  await until("a has all", async () => (await sectorsOf(a)).a === 4);
  assert.equal((await count(a, agent, 10)).total, 10);
  await start("b");
  await until("both count", async () => (await count(a, agent)).total === 13);
}, 60_000);

describe("added agents still exist, and removed agents do not", () => {
  const here = { expected: 1, leaseMs: 1_200 };

  async function agentsOf(node: NodeProcess): Promise<number> {
    return (await node.do<MeshStatus>("status")).agents.total;
  }

  test.each([
    ["when a node begins alone that was down meanwhile", "b"],
    ["when a node begins alone that was never there", "c"],
  ])(
    "%s",
    async (_, next) => {
      const [a, b] = await start("ab");
      await stop([b]);
      assert.strictEqual((await a.do<ShrinkResult>("shrink", 12, {})).removed, 12);
      const { examples } = await a.do<GrowResult>("grow", 2, {
        stableBeats: 1,
        within: "sector-4",
      });
      await count(a, examples[1], 6);
      await stop([a]);
      const [other] = await start(next, { nodes: { ...here, join: server.url, name: next } });
      assert.strictEqual(await agentsOf(other), 30);
      assert.strictEqual((await count(other, examples[1])).total, 6);
    },
    60_000,
  );
});

describe("on another mesh's server", () => {
  const wider = { topology: { sectors: 4, clustersPerSector: 2, agentsPerCluster: 6 } };

  test("a node of a different size is rejected while that mesh runs or has states, unless it starts fresh", async () => {
    const alone = { nodes: { join: server.url, name: "a", leaseMs: 1_200 } };
    const [a] = await start("a", alone);
    await countAll(a, 2);
    const refused = await start("b", wider).catch(String);
    assert.match(
      String(refused),
      /MESH_OTHER_SIZE.*4 × 2 × 5 agents.* on a, got 4 × 2 × 6 agents/s,
    );
    assert.deepEqual(await countAll(a), [2, 2, 2, 2]);
    const topology = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5, growth: 20 };
    const classes = { CLASS_D_GPU: 1 };
    const others = { topology: { ...topology, spawnCapacity: 64, classes } };
    assert.match(String(await start("b", others).catch(String)), /got other classes of agents/);
    await stop([a]);
    const other = { ...wider, dataDir: join(folder, "other") };
    assert.match(
      String(await start("a", { ...alone, ...other }).catch(String)),
      /whose states or messages are in the shared store/,
    );
    const [next] = await start("a", { ...alone, ...other, fresh: true });
    assert.deepEqual(await countAll(next), [0, 0, 0, 0]);
  }, 60_000);

  test("a node with a different child capacity can join", async () => {
    const [a] = await start("a", { nodes: { join: server.url, name: "a", leaseMs: 1_200 } });
    await countAll(a, 2);
    const size = { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5, growth: 20 };
    const [b] = await start("b", { topology: { ...size, classes: { CLASS_A_EDGE: 1 } } });
    assert.deepEqual(await countAll(b), [2, 2, 2, 2]);
  }, 60_000);

  test("a fresh start is empty, unless other nodes are running", async () => {
    const nodes = await start("ab");
    await countAll(nodes[0], 4);
    await stop([nodes[1]]);
    const [b] = await start("b", { fresh: true });
    assert.deepEqual(await countAll(b), [4, 4, 4, 4]);
    const incidents = await b.do<{ error: string }[]>("incidents");
    assert.isTrue(incidents.some(({ error }) => /fresh start was ignored .* on a/.test(error)));
    await stop([nodes[0], b]);
    const [again] = await start("ab", { fresh: true });
    assert.deepEqual(await countAll(again), [0, 0, 0, 0]);
  }, 60_000);
});
