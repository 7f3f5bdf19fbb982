// Two nodes with high latency between them, and with clocks that differ by minutes.
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect } from "vitest";
import type { Forecast, MeshStatus, NodeStatus } from "../../index.ts";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { count, NodeProcess, sectorsOf } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

/** How far the clock of `far` lags. By the clock of `near`, all its deadlines and leases expired long ago. */
const APART_MS = -300_000;
/** Latency from `far` to the server, ms. */
const WAY_MS = 40;

const folder = mkdtempSync(join(tmpdir(), "mesh-nodes-apart-"));
let server: NatsServer;
let cable: Cable;
let near: NodeProcess;
let far: NodeProcess;
/** One agent on each node. */
const agents: Record<string, string> = {};

beforeAll(async () => {
  server = await NatsServer.start();
  cable = await Cable.to(server.port, WAY_MS);
  const start = (name: string, url: string, apartMs = 0): NodeProcess => {
    const nodes = { join: url, name, expected: 2, leaseMs: 3_000 };
    return new NodeProcess(name, url, { nodes, workers: 1, dataDir: join(folder, name) }, apartMs);
  };
  near = start("near", server.url);
  far = start("far", `nats://127.0.0.1:${cable.port}`, APART_MS);
  await Promise.all([near.ready, far.ready]);
  await until("both have sectors", async () => (await sectorsOf(near)).far === 2);
  for (let sector = 1; sector <= 4; sector++) {
    const address = `sector-${sector}/cluster-1/agent-1`;
    agents[await near.do<string>("hostOf", address)] = address;
  }
});

afterAll(async () => {
  await Promise.all([near?.kill(), far?.kill()]);
  await cable?.close();
  await server?.stop();
  rmSync(folder, { recursive: true, force: true });
});

test("the other node's latency and clock offset are measured", async () => {
  const { latencyMs, clockOffsetMs, clockBoundMs } = (await until("they are", async () => {
    const { nodes } = await near.do<MeshStatus>("status");
    return nodes?.nodes.find((node) => node.latencyMs !== undefined);
  })) as Required<NodeStatus>;
  expect(latencyMs).toBeGreaterThan(WAY_MS * 0.9);
  expect(Math.abs(clockOffsetMs - APART_MS)).toBeLessThanOrEqual(clockBoundMs + 1);
});

test("a remote agent's predicted time includes the network latency", async () => {
  const select = agents.far.replace(/\/agent-1$/, "");
  await until("it is", async () => {
    const { availableMs } = await near.do<Forecast>("forecast", { payload: {} }, { select });
    return availableMs >= WAY_MS * 0.9;
  });
});

test("a forecast includes the agents of both nodes", async () => {
  const forecast = await near.do<Forecast>("forecast", { payload: {}, at: "in 5s" });
  expect(forecast.expectedInWindow).toBeGreaterThan(38);
  expect(forecast.quorumProbability).toBeGreaterThan(0.9);
});

test("deadlines and T are correct despite the clock offset, whichever node asks", async () => {
  expect((await count(far, agents.near, 1)).total).toBe(1);
  expect((await count(near, agents.far, 1)).total).toBe(1);
  for (const node of [near, far]) {
    const operation = { payload: { add: 0 }, at: "in 2s" };
    const { addressed, ready } = await node.do<Record<string, number>>("scatter", operation);
    expect([addressed, ready]).toEqual([40, 40]);
  }
});

test("messages that the lagging node accepted have not expired on its successor", async () => {
  const slow = { add: 10, onceIn: join(folder, "begun"), lateMs: 60_000 };
  const options = { durable: true, ttlMs: 60_000 };
  expect(await far.do("tell", agents.far, slow, options)).toBe("accepted");
  await until("its turn has begun", () => existsSync(slow.onceIn));
  await far.kill();
  await until("it has its effect", async () => {
    const counted = await count(near, agents.far).catch(() => undefined);
    return (counted?.total ?? 0) >= 10;
  });
});
