// Which devices `all`, a sector, a cluster and a task without `to` select, and how results report the others.
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { FakeDevice } from "../support/fake-device.ts";
import { agentModule, createMesh } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const FIXED = {
  agent: agentModule("agreeing"),
  topology: { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2, classes: { CLASS_A_EDGE: 1 } },
};
const PATIENT = { timeoutMs: 30_000 };

/** A mesh with three lamps, of which only the first can `dim`. */
async function start(options, lamp = {}) {
  const logFile = join(temporaryDirectory(), "log");
  const mesh = await createMesh({
    remoteKinds: { lamp },
    maxActive: 64,
    workers: 1,
    logFile,
    ...options,
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const lamps = await Promise.all(
    ["a", "b", "c"].map((key) =>
      new FakeDevice(key, { capabilities: key === "a" ? ["dim"] : [] }).connect(mesh),
    ),
  );
  const acted = () => lamps.reduce((sum, { acted }) => sum + acted.length, 0);
  const warnings = () => mesh.logs().filter(({ message }) => message.includes("left out"));
  return { mesh, acted, warnings };
}

function cascade(mesh, options = {}) {
  return mesh.cascade(
    { payload: "go", at: "in 1s" },
    { strategy: "parallel", windowMs: 20_000, ...options },
  );
}

test.each([
  ["devices alone", {}, {}, 3, 3],
  ["both, and all: true", FIXED, { all: true }, 7, 3],
  ["both, and all: false", FIXED, { all: false }, 4, 0],
])("a mesh of %s", async (_, options, lamp, selected, devices) => {
  const { mesh, acted, warnings } = await start(options, lamp);
  const result = await cascade(mesh);
  expect([result.selected, result.ready, acted()]).toEqual([selected, selected, devices]);
  expect(mesh.select("all")).toHaveLength(selected);
  expect(result.leftOut).toBeUndefined();
  expect(warnings()).toEqual([]);
});

test("devices that have acted count, although their worker was busy until the window's end", async () => {
  const topology = { ...FIXED.topology, agentsPerCluster: 100 };
  const busy = { agent: agentModule("long-acting"), topology };
  const { mesh, acted } = await start(busy, { all: true });
  const result = await mesh.cascade({ payload: "go", at: "in 3s" }, { windowMs: 400 });
  const lamps = [...result.outcomes()].filter(({ name }) => name?.startsWith("lamp:"));
  expect(result.transit).toBeGreaterThan(0);
  expect([acted(), ...lamps.map(({ state }) => state)]).toEqual([3, 1, 1, 1]);
});

test("sectors and clusters select the devices in them", async () => {
  const { mesh } = await start(FIXED, { all: true });
  const rows = mesh.agents();
  for (const place of new Set(rows.flatMap(({ sectorId, clusterId }) => [sectorId, clusterId]))) {
    const within = rows.filter(
      ({ sectorId, clusterId }) => place === sectorId || place === clusterId,
    );
    expect((await mesh.broadcast("hello", { select: place, ...PATIENT })).ready).toBe(
      within.length,
    );
  }
});

test("a kind that says nothing is left out next to fixed agents, which each result says and the log says once", async () => {
  const { mesh, acted, warnings } = await start(FIXED);
  const results = [
    await cascade(mesh),
    await cascade(mesh, { select: "all", strategy: "priority-first" }),
    await mesh.scatterGather({ payload: "go", at: "now" }, PATIENT),
    await mesh.broadcast("hello", PATIENT),
    await mesh.ask({ sample: 10 }, "hello", PATIENT),
    await mesh.delegate("work", PATIENT),
  ];
  expect(results.map(({ leftOut }) => leftOut)).toEqual(Array(6).fill({ lamp: 3 }));
  expect([results[0].selected, acted()]).toEqual([4, 0]);
  expect(warnings().map(({ message }) => message)).toEqual([
    expect.stringContaining("remoteKinds.lamp.all"),
  ]);
  for (const select of ["lamp:*", "dim", "sector-1/cluster-1"])
    expect((await mesh.broadcast("hello", { select, ...PATIENT })).leftOut).toBeUndefined();
});

test.each([{}, { all: false }])(
  "with %o, a task that no fixed agent can do goes to a device that can",
  async (lamp) => {
    const { mesh } = await start(FIXED, lamp);
    const result = await mesh.delegate("work", { requiresCapabilities: ["dim"], ...PATIENT });
    expect(result).toMatchObject({ agent: "lamp:a", answer: { state: 1 } });
    expect(result.leftOut).toBeUndefined();
  },
);

test("a task without `to` goes to a device in a mesh without fixed agents", async () => {
  const { mesh } = await start({});
  expect((await mesh.delegate("work", PATIENT)).agent).toMatch(/^lamp:/);
});

test("priority-first runs devices with their kind's class, and names it when they miss", async () => {
  const { mesh } = await start(FIXED, { all: true, impedanceClass: "CLASS_D_GPU" });
  const receive = () => Promise.reject(new Error("out of memory"));
  await new FakeDevice("broken", { receive }).connect(mesh);
  const { phases, quorum } = await cascade(mesh, { strategy: "priority-first" });
  expect(phases.map((phase) => [phase.class, phase.result.selected])).toEqual([
    ["CLASS_D_GPU", 4],
    ["CLASS_A_EDGE", 4],
  ]);
  expect(quorum.reason).toMatch(/^CLASS_D_GPU/);
});

test("services stay out of all, and refuse the option", async () => {
  const http = { members: { auth: "http://127.0.0.1:1" } };
  const { mesh } = await start({ remoteKinds: { lamp: {}, service: { http } } });
  expect((await mesh.broadcast("hello", PATIENT)).selected).toBe(3);
  await expect(createMesh({ remoteKinds: { service: { http, all: true } } })).rejects.toThrow(
    "remoteKinds.service.all",
  );
  await expect(createMesh({ remoteKinds: { lamp: { all: "yes" } } })).rejects.toThrow(
    "true or false",
  );
});

test("a task for a kind whose devices were denied its capability names the kind, and the option", async () => {
  const remoteKinds = { lamp: {}, dimmer: { capabilities: ["dim"] } };
  const { mesh } = await start({ remoteKinds });
  await expect(
    mesh.delegate("go", { to: "lamp:*", requiresCapabilities: ["dim"] }),
  ).rejects.toThrow(/^no active agent of lamp:\* can "dim": .* list it in `capabilities`/);
});

test("a quorum of the selected agents that needs skipped people advises no retry", async () => {
  const { mesh } = await start({
    agent: { CLASS_F_HUMAN: { human: {} }, default: FIXED.agent },
    topology: { ...FIXED.topology, classes: { CLASS_A_EDGE: 3, CLASS_F_HUMAN: 1 } },
  });
  const { quorum, skipped } = await cascade(mesh, { quorumOf: "selected" });
  expect(skipped).toBe(1);
  expect(quorum.recommendation).toMatch(/^the quorum needs people/);
});
