// Which agent gets a delegated task, when agents differ in speed, hang, time out and recover. Time is virtual.
import { describe, expect, test } from "vitest";
import { Deferred } from "../../base/platform/promises.ts";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const TIMED_OUT = "timed out";
const FAILS = "fails";
const OPTIONS = { timeoutMs: 2000 };

async function repeat(times, step) {
  const results = [];
  for (let i = 0; i < times; i++) results.push(await step());
  return results;
}

const countOf = (results, wanted) => results.filter((result) => result === wanted).length;

describe("fixed agents", () => {
  /** Agent 0 takes 10 ms until `fault.hang` is set, and the others take 300 ms. */
  async function pool() {
    const fault = { hang: undefined };
    const agent = defineAgent({
      init: () => 0,
      async receive(_state, _message, ctx) {
        if (ctx.self === 0) await fault.hang?.(ctx);
        await ctx.timers.sleep(ctx.self === 0 ? 10 : 300);
        return ready(ctx.self);
      },
    });
    const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 3 };
    const mesh = await testMesh({ agent, topology, log: "silent" });
    const next = async () => (await mesh.delegate("task", OPTIONS)).answer.value ?? TIMED_OUT;
    expect((await repeat(30, next)).at(-1)).toBe(0);
    return { mesh, fault, next };
  }

  test("an agent that hangs gets no further task", async () => {
    const { mesh, fault, next } = await pool();
    await using _ = mesh;
    // Unlike a sleep, this wait does not end at the task's deadline.
    const { promise, resolve } = new Deferred();
    fault.hang = () => promise;
    expect(countOf(await repeat(8, next), TIMED_OUT)).toBe(1);
    resolve();
  });

  test("an agent that gives up at every deadline is avoided, until it has recovered", async () => {
    const { mesh, fault, next } = await pool();
    await using _ = mesh;
    fault.hang = (ctx) => ctx.timers.sleep(25_000);
    expect(countOf(await repeat(60, next), TIMED_OUT)).toBeLessThanOrEqual(4);
    fault.hang = undefined;
    await mesh.advance(330_000);
    expect(countOf((await repeat(60, next)).slice(-20), 0)).toBeGreaterThanOrEqual(18);
  });
});

/** Named workers that take what `takesMs` says for their key, and a planner that delegates to them. */
async function workers(takesMs, isRun) {
  const worker = defineKind({
    idleMs: 36_000_000,
    state: () => ({}),
    actions: {
      spawn() {},
      async work(ctx) {
        if (takesMs[ctx.key] === FAILS) throw new Error(FAILS);
        await ctx.sleep(takesMs[ctx.key]);
        return ctx.key;
      },
    },
  });
  const planner = defineKind({
    state: () => ({}),
    actions: {
      async plan(ctx, options) {
        if (isRun) await ctx.step("think", () => 1);
        try {
          return await ctx.delegate(worker, options).work();
        } catch (error) {
          if (error.message === FAILS) return FAILS;
          if (error.code !== "MESH_TIMEOUT") throw error;
          return TIMED_OUT;
        }
      },
    },
  });
  const mesh = await testMesh({ kinds: { worker, planner }, log: "silent" });
  for (const key of Object.keys(takesMs)) await mesh.get("worker", key).spawn();
  return { mesh, next: () => mesh.get("planner", "p").plan(OPTIONS) };
}

describe.each([
  ["a plain action", false],
  ["a run", true],
])("named agents, from %s", (_, isRun) => {
  test.each(["a", "b", "c"])("the fast worker %s gets the tasks while it is fast", async (fast) => {
    const takesMs = { a: 300, b: 300, c: 300, [fast]: 10 };
    const { mesh, next } = await workers(takesMs, isRun);
    await using _ = mesh;
    expect(countOf(await repeat(30, next), fast)).toBeGreaterThanOrEqual(25);
    takesMs[fast] = 25_000;
    expect(countOf(await repeat(60, next), TIMED_OUT)).toBeLessThanOrEqual(4);
    takesMs[fast] = 10;
    await mesh.advance(330_000);
    expect(countOf((await repeat(100, next)).slice(-20), fast)).toBeGreaterThanOrEqual(17);
  });

  test("a worker that fails at once gets few tasks, until it has recovered", async () => {
    const takesMs = { a: 300, b: 300, c: FAILS };
    const { mesh, next } = await workers(takesMs, isRun);
    await using _ = mesh;
    const failed = countOf(await repeat(60, next), FAILS);
    expect(failed).toBeGreaterThan(0);
    expect(failed).toBeLessThanOrEqual(6);
    takesMs.c = 10;
    expect(countOf((await repeat(80, next)).slice(-20), "c")).toBeGreaterThanOrEqual(17);
  });

  test("a new worker gets its share of a burst, and not all of it", async () => {
    const takesMs = { a: 1000, b: 1000 };
    const { mesh, next } = await workers(takesMs, isRun);
    await using _ = mesh;
    await repeat(6, next);
    takesMs.c = 1000;
    await mesh.get("worker", "c").spawn();
    const burst = await Promise.all(
      Array.from({ length: 12 }, (_, i) => mesh.get("planner", `p${i}`).plan({})),
    );
    for (const key of "abc") expect(countOf(burst, key)).toBeGreaterThanOrEqual(3);
  });
});

test("runs that are queued at a stop delegate their tasks while the mesh drains", async () => {
  const done = [];
  const worker = defineKind({
    idleMs: Number.POSITIVE_INFINITY,
    state: () => ({}),
    actions: {
      spawn() {},
      async work(ctx, task) {
        await ctx.sleep(150);
        done.push(task);
      },
    },
  });
  const planner = defineKind({
    state: () => ({}),
    actions: {
      async plan(ctx, task) {
        await ctx.step("think", () => 1);
        await ctx.delegate(worker).work(task);
      },
    },
  });
  const mesh = await testMesh({ kinds: { worker, planner }, log: "silent" });
  await mesh.get("worker", "a").spawn();
  const tasks = [1, 2, 3, 4, 5];
  for (const task of tasks) await mesh.get("planner", "p", { oneWay: true }).plan(task);
  expect(done).toEqual([]);
  await mesh.stop();
  expect(done).toEqual(tasks);
});

test("in the simulator, no task goes to a person while services could finish it in time", async () => {
  const { simulate } = await import("../../dist/testing/simulator/simulation.js");
  const { shapeOf } = await import("../../dist/testing/simulator/shape.js");
  const { profileNamed } = await import("../../dist/testing/simulator/faults.js");
  const { loadTraceMix } = await import("../../dist/testing/demo/traces.js");
  const states = [];
  const mainServices = ({ operations: { delegations } }) => {
    const delegate = delegations.delegate.bind(delegations);
    delegations.delegate = async (task, options) => {
      const result = await delegate(task, options);
      states.push(result.answer.state);
      return result;
    };
  };
  await simulate({
    ...shapeOf(3000),
    forMs: 420_000,
    faults: profileNamed("none"),
    traces: await loadTraceMix(),
    // The seed of the run that found the fault.
    seed: 572_414_256,
    sabotage: { mainServices },
  });
  expect(states.length).toBeGreaterThan(70);
  expect(countOf(states, 0)).toBe(0);
}, 120_000);
