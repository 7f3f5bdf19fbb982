// NATS agents that are separate devices, each with its own link, clock and presence.
import { connect, type Msg } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect } from "vitest";
import type { NatsAgentOptions } from "../../index.ts";
import { createMesh, pause, until } from "../support/mesh.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const HOUR_MS = 3_600_000;
const at = (agent: number): string => `sector-1/cluster-1/agent-${agent}`;

let server: NatsServer;
let line: Awaited<ReturnType<typeof connect>>;

beforeAll(async () => {
  server = await NatsServer.start();
  line = await connect({ servers: server.url });
});

afterAll(async () => {
  await line.close();
  await server.stop();
});

function start(agents: number, nats: Omit<NatsAgentOptions, "url">) {
  return createMesh({
    agent: { nats: { url: server.url, ...nats } },
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: agents },
    heartbeatMs: 1000,
    log: "silent",
  });
}

/** Answers on `subjects` over a link of `wayMs`, by a clock that is `aheadMs` ahead. */
async function device(subjects: string[], { wayMs = 0, aheadMs = 0, answer = (_) => ({}) }) {
  const handle = async (request: Msg): Promise<void> => {
    await pause(wayMs);
    const receivedMs = Date.now() + aheadMs;
    const said = request.data.length === 0 ? {} : await answer(request.json());
    const answeredMs = Date.now() + aheadMs;
    await pause(wayMs);
    if (said !== undefined && !line.isClosed())
      request.respond(JSON.stringify({ state: 1, receivedMs, answeredMs, ...said }));
  };
  const subscriptions = subjects.map((subject) =>
    line.subscribe(subject, { callback: (_, request) => void handle(request) }),
  );
  await line.flush();
  return { stop: () => subscriptions.map((each) => each.unsubscribe()) };
}

test("devices that all answer the common probe keep their own latency, queue and clock", async () => {
  const devices = [
    { wayMs: 2, aheadMs: HOUR_MS },
    { wayMs: 150, aheadMs: -HOUR_MS },
  ];
  const told: number[] = [];
  for (const [index, each] of devices.entries()) {
    const answer = ({ operation }) => {
      told[index] = operation?.arrivalMs - each.aheadMs;
      return { queueDepth: index };
    };
    await device([`own.ask.1.1.${index + 1}`, "own.probe"], { ...each, answer });
  }
  await using mesh = await start(2, { prefix: "own", probe: true });
  for (let round = 0; round < 5; round++) await mesh.broadcast("hello");
  const [near, far] = mesh.agents();
  expect(near.currentLatencyMs).toBeLessThan(far.currentLatencyMs);
  expect(far.currentLatencyMs).toBeGreaterThan(100);
  expect([near.currentQueueDepth, far.currentQueueDepth]).toEqual([0, 1]);
  const result = await mesh.cascade({ payload: "go", at: "in 3s" });
  for (const [index, { aheadMs }] of devices.entries()) {
    // Probes keep changing the estimate, so T shows only whose clock was used. No round trip is longer than the test.
    expect(Math.abs(told[index] - (result.arrivalMs as number))).toBeLessThan(HOUR_MS / 10);
    const { clock } = await mesh.inspect(at(index + 1));
    expect(Math.abs(clock.offsetMs - aheadMs)).toBeLessThanOrEqual(clock.boundMs + 2);
  }
  expect([result.ready, result.acting.count]).toEqual([2, 0]);
});

test("a device's own probe gives its clock before any message, and its presence", async () => {
  const subjects = ["probed.ask.1.1.2", "probed.probe.1.1.2"];
  const first = await device(subjects, { aheadMs: 60_000 });
  await using mesh = await start(2, { prefix: "probed", probe: true });
  const clock = await until("its clock", async () => (await mesh.inspect(at(2))).clock);
  expect(Math.abs(clock.offsetMs - 60_000)).toBeLessThanOrEqual(clock.boundMs + 2);
  const skips = async () => (await mesh.forecast({ payload: "go", at: "in 5s" })).skippedBy;
  await until("the other is skipped", async () => (await skips()).offline === 1);
  expect((await mesh.delegate("work")).agent).toBe(at(2));
  first.stop();
  await until("it is skipped too", async () => (await skips()).offline === 2);
  await device(subjects, {});
  await until("it is back", () => mesh.status().agents.active === 1);
});

test("announcements decide which devices are active", async () => {
  await device(["here.ask.>"], {});
  await using mesh = await start(3, { prefix: "here", presenceMs: 1500 });
  expect(mesh.status().agents).toMatchObject({ active: 0, offline: 3 });
  const beat = setInterval(() => line.publish("here.here.1.1.3", '{"queueDepth":2}'), 50);
  try {
    await until("the others are skipped", async () => {
      const { skippedBy } = await mesh.forecast({ payload: "go", at: "in 5s" });
      return skippedBy.offline === 2;
    });
    expect(mesh.agents().filter((row) => row.operationalState !== "offline")).toMatchObject([
      { agentId: at(3), currentQueueDepth: 2 },
    ]);
    // Longer than the mode takes to react.
    await pause(6500);
    expect(mesh.status().mode).toBe("FULL");
    expect((await mesh.delegate("work")).agent).toBe(at(3));
  } finally {
    clearInterval(beat);
  }
  await until("it has lapsed", () => mesh.status().agents.active === 0);
  await expect(mesh.delegate("work")).rejects.toThrow("3 down");
});

test("a device counts as having acted when it reports that, at the time it reports", async () => {
  const aheadMs = 60_000;
  const asked: string[][] = [[], [], []];
  for (const index of [0, 1, 2]) {
    let arrivalMs = 0;
    const answer = ({ operation, actOf }) => {
      asked[index].push(actOf === undefined ? "message" : "report");
      if (actOf !== undefined) return index === 0 ? { actedMs: arrivalMs + 700 } : undefined;
      arrivalMs = operation?.arrivalMs;
      return { reportsAct: index < 2 };
    };
    await device([`acts.ask.1.1.${index + 1}`], { aheadMs, answer });
  }
  await using mesh = await start(3, { prefix: "acts" });
  for (let round = 0; round < 3; round++) await mesh.broadcast("hello");
  const { clock } = await mesh.inspect(at(1));
  const result = await mesh.cascade({ payload: "go", at: "in 3s" }, { windowMs: 5000 });
  const [late, silent, older] = result.outcomes();
  // T was converted to the device's clock and the report back from it, each within the estimate's error.
  expect(Math.abs((late.actErrorMs as number) - 700)).toBeLessThanOrEqual(2 * (clock.boundMs + 2));
  expect([late.state, silent.state, older.state, result.acting.count]).toEqual([1, 0, 1, 1]);
  expect(asked.map((all) => all.at(-1))).toEqual(["report", "report", "message"]);
});
