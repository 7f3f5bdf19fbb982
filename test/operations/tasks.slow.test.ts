// Delegated tasks in flight: what is inferred from them, and reassigning them.
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Mesh } from "../../index.ts";
import { agentModule, createMesh, settled, until } from "../support/mesh.ts";

// The first cluster of each sector has GPUs, and the second has Pis. All declare the inference capability.
const GPUS = ["sector-1/cluster-1", "sector-2/cluster-1"];
const PIS = "CLASS_E_LOCAL";
const PI = "sector-1/cluster-2/agent-1";
const NEEDS = { requiresCapabilities: ["llm_inference"], timeoutMs: 60_000 };

let mesh: Mesh;
beforeAll(async () => {
  mesh = await createMesh({
    topology: {
      sectors: 2,
      clustersPerSector: 2,
      agentsPerCluster: 2,
      spawnCapacity: 0,
      classes: { CLASS_D_GPU: 1, CLASS_E_LOCAL: 1 },
    },
    agent: agentModule("inference"),
    workers: 2,
    heartbeatMs: 50,
    log: "silent",
  });
});
afterAll(() => mesh.stop({ deadlineMs: 0 }));

const tasksOf = (agent: string) => mesh.tasks.list().filter((task) => task.agent === agent);

test("a task that no other agent may take stays, and no cause is inferred without another agent to compare", async () => {
  const call = new AbortController();
  const given = mesh.delegate("x", { ...NEEDS, to: PI, signal: call.signal });
  expect(tasksOf(PI)).toMatchObject([{ agentClass: PIS, requires: ["llm_inference"] }]);
  expect(await mesh.tasks.reassign([PI])).toEqual({
    tasks: [{ from: PI, elapsedMs: 0 }],
    released: [],
  });
  expect(tasksOf(PI)).toHaveLength(1);
  for (const cluster of GPUS) mesh.route.avoid(cluster);
  await until("it is overdue", () => tasksOf(PI)[0]?.overdue);
  expect(mesh.tasks.misassigned()).toEqual([]);
  for (const cluster of GPUS) mesh.route.allow(cluster);
  expect(mesh.tasks.misassigned()).toMatchObject([
    { capability: "llm_inference", agentClass: PIS, agents: [PI], suited: "CLASS_D_GPU" },
  ]);
  call.abort(new Error("never mind"));
  await expect(given).rejects.toThrow("never mind");
  expect(mesh.tasks.list()).toEqual([]);
  await mesh.restart(PI);
});

test("an agent's task is reassigned, the waiting ones go to others, and other messages stay", async () => {
  for (const cluster of GPUS) mesh.route.avoid(cluster);
  mesh.route.avoid("sector-1/cluster-2/agent-2");
  mesh.route.avoid("sector-2/cluster-2");
  const given = [1, 2, 3].map((task) => mesh.delegate(task, NEEDS));
  for (const report of [1, 2]) mesh.tell(PI, { report });
  await until("all are there", async () => {
    const { current, queue } = await mesh.why(PI);
    return current !== undefined && queue.depth === 2;
  });
  expect(tasksOf(PI)).toHaveLength(1);
  expect(mesh.status().tasks).toMatchObject({ waiting: 2, running: 1 });
  for (const { target } of mesh.route.list()) mesh.route.allow(target);
  mesh.route.avoid(PIS, { capability: "llm_inference" });

  const { tasks, released } = await mesh.tasks.reassign([PI]);
  expect(released).toEqual([PI]);
  const to = expect.stringMatching(/^sector-\d\/cluster-1\//);
  expect(tasks).toMatchObject([{ from: PI, to, state: 1 }]);
  const results = await Promise.all(given);
  for (const { answer } of results) expect(answer).toEqual({ state: 1, value: "a sonnet" });
  expect(results.map(({ tried }) => tried)).toEqual([[PI, to], [to], [to]]);
  await settled(mesh);
  expect(await mesh.ask(PI, { report: 3 })).toEqual({
    state: 1,
    value: { reports: 3, inferences: 0 },
  });
  expect(mesh.status().lost).toBe(0);
});

test("a task that is reassigned while still in flight does not block its first agent", async () => {
  mesh.route.allow(PIS, { capability: "llm_inference" });
  for (const cluster of GPUS) mesh.route.avoid(cluster);
  const given = mesh.delegate("x", NEEDS);
  const [{ agent }] = mesh.tasks.list();
  for (const cluster of GPUS) mesh.route.allow(cluster);
  mesh.route.avoid(PIS, { capability: "llm_inference" });
  const { tasks } = await mesh.tasks.reassign([agent]);
  expect(tasks).toMatchObject([{ from: agent, state: 1 }]);
  expect((await given).agent).toBe(tasks[0].to);
  // It would be stuck permanently.
  expect(await mesh.ask(agent, { report: 0 }, { timeoutMs: 20_000 })).toMatchObject({ state: 1 });
  await settled(mesh);
  expect(mesh.status().lost).toBe(0);
});

test("a forecast names the first choice, its backlog, and the agents that get no tasks", async () => {
  await settled(mesh);
  const before = mesh.tasks.forecast();
  expect(Object.keys(before.byCapability)).toEqual(["llm_inference"]);
  expect(before.all).toMatchObject({ agents: 8, queued: 0, queuedMs: 0 });
  const { first } = mesh.tasks.forecast(PI).all;
  expect(first?.agent).toBe(PI);
  expect(first?.p95Ms).toBeGreaterThan(first?.p50Ms ?? Infinity);

  const call = new AbortController();
  const given = [1, 2].map((task) => mesh.delegate(task, { to: PI, signal: call.signal }));
  const busy = mesh.tasks.forecast(PI).all;
  expect(busy.queued).toBe(2);
  expect(busy.first?.p50Ms).toBeGreaterThan(first?.p50Ms ?? Infinity);
  expect(mesh.tasks.forecast().all.queued).toBe(2);

  mesh.route.avoid(PI);
  const other = mesh.tasks.forecast().all.first?.agent;
  expect(other).toMatch(/^sector-/);
  expect(other).not.toBe(PI);
  expect(mesh.tasks.forecast(PI).all).toMatchObject({ agents: 1, available: 0 });
  expect(mesh.tasks.forecast(PI).all.first).toBeUndefined();
  mesh.route.allow(PI);
  mesh.route.avoid(PIS, { capability: "llm_inference" });
  const { all, byCapability } = mesh.tasks.forecast();
  expect(all.available).toBe(8);
  expect(byCapability.llm_inference).toMatchObject({ agents: 8, available: 4 });
  mesh.route.allow(PIS, { capability: "llm_inference" });
  expect(() => mesh.tasks.forecast("sector-9")).toThrow(/sector-9/);
  call.abort(new Error("never mind"));
  await Promise.allSettled(given);
  await mesh.restart(PI);
});

test("a target that is not an agent has no tasks", async () => {
  await expect(mesh.tasks.reassign(["sector-1"])).rejects.toThrow(/address of an agent/);
  await expect(mesh.tasks.reassign([PI], { timeoutMs: 0 })).rejects.toThrow(/timeoutMs/);
  expect(await mesh.tasks.reassign([PI])).toEqual({ tasks: [], released: [] });
});
