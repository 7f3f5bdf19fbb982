// `delegate` and `any` with named agents and devices, also from runs. Time is virtual.
import { describe, expect, onTestFinished, test } from "vitest";
import { conflict, defineKind, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const DETAIL = { type: "DATA_CONTRADICTION", expected: 1, received: 2 };
const never = () => new Promise(() => {});
const times = (length, make) => Promise.all(Array.from({ length }, (_, i) => make(i)));

async function start(keys = []) {
  const begun = [];
  const worker = defineKind({
    idleMs: Number.POSITIVE_INFINITY,
    state: () => ({}),
    actions: {
      wake() {},
      async work(ctx, value) {
        begun.push(ctx.key);
        if (ctx.key === "broken") throw new RangeError("disk full");
        await (ctx.key === "hung" ? never() : ctx.sleep(100));
        return value ?? ctx.key;
      },
      refuse: () => refuse("NO", "never"),
      disagree: () => conflict(DETAIL),
    },
  });
  const planner = defineKind({
    state: () => ({}),
    actions: {
      async plan(ctx, kind) {
        await ctx.step("think", () => 1);
        ctx.state.result = await (kind === "worker"
          ? ctx.delegate(worker).work()
          : ctx.delegate("work", { to: "gpu:*" }).then(({ answer }) => answer.value));
        return ctx.state.result;
      },
      result: (ctx) => ctx.state.result,
    },
  });
  const mesh = await testMesh({
    kinds: { worker, planner },
    remoteKinds: { gpu: {} },
    log: "silent",
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  for (const key of keys) await mesh.get("worker", key).wake();
  const join = (key, work, more = {}) =>
    mesh.join({ kind: "gpu", key, actions: { work }, ...more });
  return { mesh, begun, join };
}

describe("an error", () => {
  test("is never READY", async () => {
    const { mesh } = await start(["broken"]);
    const { agent, answer } = await mesh.delegate(["worker", "work"], { to: "worker:*" });
    expect(agent).toBe("worker:broken");
    expect(answer).toMatchObject({
      state: -1,
      conflict: { type: "TASK_FAILED", about: "disk full" },
    });
    expect(JSON.parse(answer.value.error)).toMatchObject({ name: "RangeError" });
    await expect(mesh.any("worker").work()).rejects.toThrow(new RangeError("disk full"));
  });

  test("sends only an idempotent task to another agent", async () => {
    const { mesh, begun } = await start(["broken", "a", "b"]);
    const results = await times(30, () => mesh.any("worker").work().catch(String));
    expect(begun).toHaveLength(30);
    expect(results.filter((result) => result.includes("disk full")).length).toBeLessThanOrEqual(3);
    await mesh.advance(60_000);
    begun.length = 0;
    const retried = await times(60, () => mesh.any("worker", { idempotent: true }).work(7));
    expect(retried).toEqual(Array(60).fill(7));
    expect(begun).toContain("broken");
  });

  test("is not a refusal or a conflict, which end even an idempotent task", async () => {
    const { mesh } = await start(["a", "b"]);
    const options = { to: "worker:*", idempotent: true };
    expect((await mesh.delegate(["worker", "refuse"], options)).tried).toHaveLength(1);
    const { answer, tried } = await mesh.delegate(["worker", "disagree"], options);
    expect([answer, tried.length]).toMatchObject([{ state: -1, conflict: DETAIL }, 1]);
    await expect(mesh.any("worker").refuse()).rejects.toMatchObject({ code: "NO" });
    await expect(mesh.any("worker").disagree()).rejects.toMatchObject({ data: DETAIL });
  });

  test("is not a device's value that has a field of that name", async () => {
    const { mesh, join } = await start();
    await join("a", () => ({ error: "none" }));
    const { answer } = await mesh.delegate("work", { to: "gpu:*" });
    expect(answer).toEqual({ state: 1, value: { error: "none" } });
  });
});

describe("a waiting task", () => {
  test("is counted, is a copy, and goes to an agent that appears later", async () => {
    const { mesh, begun } = await start(["hung"]);
    mesh
      .any("worker")
      .work()
      .catch(() => {});
    const value = { n: 1 };
    const waiting = mesh.delegate(["worker", "work", value], { to: "worker:*" });
    value.n = 2;
    await mesh.advance(500);
    expect(mesh.status().tasks).toEqual({ waiting: 1, running: 1, limit: 100_000 });
    await mesh.get("worker", "a").wake();
    expect((await waiting).answer.value).toEqual({ result: { n: 1 } });
    expect(begun).toEqual(["hung", "a"]);
  });

  test("never runs after its timeout or abort, and rejects when the mesh has stopped", async () => {
    const { mesh, begun } = await start(["hung"]);
    const any = (options) =>
      mesh
        .any("worker", options)
        .work()
        .catch((error) => error);
    void any();
    const abort = new AbortController();
    const [timed, aborted, left] = [any({ timeoutMs: 50 }), any({ signal: abort.signal }), any()];
    expect((await timed).message).toMatch(/^no agent of worker:\* took the task .* did not run/);
    abort.abort(new Error("never mind"));
    expect((await aborted).message).toBe("never mind");
    await mesh.stop({ deadlineMs: 100 });
    expect((await left).code).toBe("MESH_STOPPED");
    expect(begun).toEqual(["hung"]);
  });

  test("is still done while the mesh drains", async () => {
    const { mesh } = await start(["a"]);
    const results = times(5, (i) => mesh.any("worker").work(i));
    await mesh.advance(10);
    await mesh.stop();
    expect(await results).toEqual([0, 1, 2, 3, 4]);
  });
});

test("any takes the devices that have a capability, and checks its options", async () => {
  const { mesh, join } = await start();
  await join("plain", () => "plain");
  await join("able", () => "able", { capabilities: ["inference"] });
  const able = mesh.any("gpu", { requiresCapabilities: ["inference"] });
  expect(await times(3, () => able.work())).toEqual(["able", "able", "able"]);
  expect(() => mesh.any("gpu", { requiresCapabilities: "inference" })).toThrow(
    /^requiresCapabilities: /,
  );
  await expect(mesh.any("worker").work()).rejects.toMatchObject({ code: "MESH_NO_CAPABLE_AGENT" });
});

test("an idempotent task leaves a device that goes offline, and another task stays", async () => {
  const { mesh, join } = await start();
  const links = await times(2, (i) => join(`lost${i}`, never));
  const tasks = [true, false].map((idempotent) =>
    mesh
      .any("gpu", { idempotent })
      .work()
      .catch(({ code }) => code),
  );
  await mesh.advance(100);
  for (const link of links) link.cut();
  await join("good", () => "done");
  await mesh.advance(30_000);
  expect(await Promise.all(tasks)).toEqual(["done", "MESH_TIMEOUT"]);
});

test("reassign takes names, and ends the turn of a named agent or a device", async () => {
  const { mesh, join } = await start(["hung"]);
  let signal: AbortSignal;
  await join("hung", (ctx) => {
    signal = ctx.signal;
    return never();
  });
  const results = Promise.all([mesh.any("worker").work(), mesh.any("gpu").work()]);
  await mesh.advance(100);
  const stuck = mesh.tasks.list().map(({ agent }) => agent);
  expect(stuck.toSorted()).toEqual(["gpu:hung", "worker:hung"]);
  await mesh.get("worker", "a").wake();
  await join("b", () => "b");
  expect(await mesh.tasks.reassign(["worker:hung", "gpu:hung", "worker:unknown"])).toMatchObject({
    tasks: [
      { from: "worker:hung", to: "worker:a", state: 1 },
      { from: "gpu:hung", to: "gpu:b", state: 1 },
    ],
    released: ["worker:hung", "gpu:hung"],
  });
  expect(await results).toEqual(["a", "b"]);
  await mesh.get("worker", "hung", { timeoutMs: 100 }).wake();
  expect(signal.aborted).toBe(true);
});

describe("a run", () => {
  test("waits in the same queue", async () => {
    const { mesh } = await start(["a", "b"]);
    const results = times(6, (i) => mesh.get("planner", `p${i}`).plan("worker"));
    await mesh.advance(50);
    expect(mesh.status().tasks).toMatchObject({ waiting: 4, running: 2 });
    expect((await results).toSorted().join("")).toBe("aaabbb");
  });

  test("keeps its device after a crash", async () => {
    const { mesh, join } = await start();
    const begun = [];
    const work = ({ key }) => (begun.push(key) === 1 ? never() : key);
    await times(3, (i) => join(`d${i}`, work));
    await mesh.get("planner", "p", { oneWay: true }).plan("gpu");
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(20_000);
    expect(new Set(begun).size).toBe(1);
    expect(await mesh.get("planner", "p").result()).toBe(begun[0]);
  });

  test("does not keep an agent reserved when its worker dies", async () => {
    const { mesh } = await start(["a"]);
    await mesh.get("planner", "p", { oneWay: true }).plan("worker");
    await mesh.advance(50);
    await mesh.crashWorker("planner:p");
    expect(await mesh.any("worker", { timeoutMs: 10_000 }).work()).toBe("a");
    expect(await mesh.get("planner", "p").result()).toBe("a");
  });
});
