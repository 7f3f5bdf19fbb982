import { describe, expect, onTestFinished, test } from "vitest";
import { defineKind, table } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const counter = defineKind({ state: () => ({ n: 0 }), actions: { add: (ctx) => ++ctx.state.n } });

/** A mesh whose agent `job:a` runs `work`, and keeps its result. */
async function start(work, definition = {}, options = {}) {
  const job = defineKind({
    state: () => ({ result: "none" }),
    tables: { rows: table() },
    ...definition,
    actions: {
      async work(ctx, ...args) {
        ctx.state.result = await work(ctx, ...args);
      },
      later: (ctx) => ctx.schedule.after(0, "work"),
      result: { read: (ctx) => ctx.state.result },
      ...definition.actions,
    },
  });
  const mesh = await testMesh({ kinds: { job, counter }, log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  return { mesh, job: mesh.get("job", "a"), oneWay: mesh.get("job", "a", { oneWay: true }) };
}

async function storedRowBytes(mesh) {
  await mesh.named.flush();
  return (
    (await mesh.named.store.rows("job:a", { from: "", to: "\xff", reverse: false, limit: 9 }))
      .length - 1
  );
}

describe("steps", () => {
  test.each([
    ["one-way", "crash"],
    ["one-way", "crashWorker"],
    ["scheduled", "crash"],
    ["keyed", "crash"],
  ])("of a %s call run once through a %s, and so do its awaited calls", async (how, fault) => {
    const runs = [];
    const { mesh, job, oneWay } = await start(async (ctx) => {
      const before = ctx.state.result;
      ctx.state.result = "uncommitted";
      const add = () => ctx.get(counter, "c").add();
      const large = await ctx.step("large", () => runs.push("large") && "x".repeat(200_000));
      const inner = await ctx.step("nested", add);
      const failure = await ctx
        .step("fails", () => Promise.reject(new Error(`no ${runs.push("fails")}`)))
        .catch(({ message }) => message);
      const outer = await add();
      await ctx.step("slow", ({ id }) => runs.push(id) && ctx.sleep(1000));
      return [before, large.length, inner, failure, outer, await add()];
    });
    const keyed = () => mesh.get("job", "a", { idempotencyKey: "k" }).work();
    if (how === "keyed") keyed().catch(() => {});
    else await (how === "scheduled" ? job.later() : oneWay.work());
    await mesh.advance(500);
    if (how !== "keyed")
      expect((await mesh.inspect("job:a")).named.steps).toEqual([
        { action: "work", name: "slow", attempt: 1 },
      ]);
    await mesh[fault]();
    if (how === "keyed") await keyed();
    await mesh.advance(5000);
    expect(await job.result()).toEqual(["none", 200_000, 1, "no 2", 2, 3]);
    expect(runs).toEqual(["large", "fails", runs[2], runs[2]]);
    if (how !== "keyed") expect(await storedRowBytes(mesh)).toBe(0);
  });

  test("retry with one id, time out, and are deleted when their call fails", async () => {
    const seen = [];
    const { mesh, job } = await start((ctx, options) =>
      ctx.step(
        "slow",
        ({ id, signal }) => seen.push({ id, signal, atMs: ctx.clock.nowMs() }) && ctx.sleep(9000),
        options,
      ),
    );
    await expect(job.work({ attempts: 3, timeoutMs: 100, backoffMs: 1000 })).rejects.toMatchObject({
      code: "MESH_STEP_TIMEOUT",
    });
    expect(seen.map(({ id, signal }) => [id, signal.reason.code])).toEqual(
      Array(3).fill([seen[0].id, "MESH_STEP_TIMEOUT"]),
    );
    expect(seen[2].atMs - seen[1].atMs).toBeGreaterThan(1100);
    expect(await storedRowBytes(mesh)).toBe(0);
    await expect(job.work({ retries: 1 })).rejects.toThrow("one of attempts");
  });

  test("that are concurrent are matched in their first order, whatever the new code would do", async () => {
    let suffix = "first";
    const { mesh, job, oneWay } = await start(async (ctx) => {
      const chain = async (name, ms) => {
        await ctx.step("wait", () => ctx.sleep(ms));
        return ctx.step("name", () => name + suffix);
      };
      const results = await Promise.all([chain("a", 20), chain("b", 10)]);
      await ctx.sleep(1000);
      return results;
    });
    await oneWay.work();
    await mesh.advance(500);
    suffix = "second";
    await mesh.crash();
    await mesh.advance(5000);
    expect(await job.result()).toEqual(["afirst", "bfirst"]);
  });

  test("a tool loop is paid for once, also where a tool has changed the transaction", async () => {
    const runs = [];
    const script = ({ messages }) => {
      const name = ["look", "note"][messages.filter(({ role }) => role === "tool").length];
      runs.push("model");
      return name ? { toolCalls: [{ name, input: {} }] } : "done";
    };
    const work = async (ctx) => {
      const tools = {
        look: () => runs.push("look"),
        note: () => ctx.tables.rows.set(1, runs.push("note") > 0),
      };
      const { text } = await ctx.llm.complete({ prompt: "Work.", tools });
      await ctx.sleep(1000);
      return [text, await ctx.tables.rows.get(1)];
    };
    const { mesh, job, oneWay } = await start(work, {}, { llm: { script } });
    await oneWay.work();
    await mesh.advance(500);
    await mesh.crash();
    await mesh.advance(5000);
    expect(await job.result()).toEqual(["done", true]);
    expect(runs).toEqual(["model", "look", "model", "note", "model"]);
  });
});

test("a read sees the last commit while an action waits, and cannot change anything", async () => {
  const changes = [
    (ctx) => ctx.state.result++,
    (ctx) => ctx.tables.rows.delete(1),
    (ctx) => ctx.destroy(),
    (ctx) => ctx.receive("paid"),
  ];
  const actions = {
    rows: { read: (ctx) => ctx.tables.rows.list() },
    change: { read: (ctx, i) => changes[i](ctx) },
  };
  const { mesh, job } = await start(
    async (ctx, n) => {
      ctx.state.result = n;
      ctx.tables.rows.set(n, n);
      await ctx.sleep(10_000);
      return n;
    },
    { actions },
  );
  await job.work(1);
  const startedMs = mesh.nowMs;
  const working = job.work(2);
  expect([await job.result(), await job.rows()]).toEqual([1, [[1, 1]]]);
  expect(mesh.nowMs - startedMs).toBeLessThan(10_000);
  for (const _ of ["during", "after"]) {
    for (const i of changes.keys())
      await expect(job.change(i)).rejects.toMatchObject({ code: "MESH_READ_ONLY" });
    await working;
  }
  expect(await job.result()).toBe(2);
  await mesh.settle();
});

test("onLoad and onUnload surround each stay in memory, and a failed onLoad runs again", async () => {
  const log = [];
  let send = (..._) => false;
  const { mesh, job } = await start((ctx, text) => ctx.local.socket + text, {
    idleMs: 1000,
    async onLoad(ctx) {
      if (log.push(`load ${ctx.state.result}`) === 1) throw new Error("no connection");
      ctx.local.socket = `s${log.length}`;
      send = ctx.send;
    },
    onUnload: (ctx) => log.push(`unload ${ctx.local.socket}`),
  });
  await expect(job.result()).rejects.toThrow("no connection");
  await job.work("");
  expect(send("work", "!")).toBe(true);
  await mesh.advance(5000);
  expect(send("work", "?")).toBe(false);
  await job.result();
  expect(log).toEqual(["load none", "load none", "unload s2", "load s2!"]);
});

test("rows and fields survive a crash and an undone reset, and inspect shows them", async () => {
  const { mesh, job } = await start(
    (ctx, n) => {
      ctx.tables.rows.set(n, "row");
      ctx.schedule.every(1e9, "result");
      return n;
    },
    { index: (state) => state, idleMs: 1000 },
  );
  await job.work(1);
  await mesh.crash();
  expect((await mesh.find("job", { result: 1 }).next()).value.key).toBe("a");
  const { resetId } = await mesh.restart("job:a", { keepState: false });
  await job.work(2);
  await mesh.restart("job:a", { restore: resetId });
  for (const active of [true, false]) {
    expect((await mesh.inspect("job:a")).named).toMatchObject({
      active,
      fields: { result: 1 },
      schedule: [{ action: "result" }],
      tables: [{ name: "rows", rows: [["1", "'row'"]], hasMore: false }],
    });
    await mesh.advance(5000);
  }
});

test("find says that an index is incomplete, and a one-way call waits for its table, until the store is back", async () => {
  const { mesh, job, oneWay } = await start((ctx) => ctx.tables.rows.set(1, "row"));
  await job.work();
  const { store } = mesh.named;
  store.reindex = store.rows = () => Promise.reject(new Error("the database is down"));
  const work = async (ctx) => {
    ctx.state.result = await ctx.tables.rows.get(1);
  };
  await mesh.redeploy({
    kinds: {
      job: defineKind({
        state: () => ({}),
        tables: { rows: table() },
        index: (state) => state,
        actions: { work },
      }),
    },
  });
  await expect(mesh.find("job", {}, { timeoutMs: 100 }).next()).rejects.toMatchObject({
    code: "MESH_INDEX_INCOMPLETE",
  });
  expect((await mesh.find("job", {}, { partial: true }).next()).done).toBe(true);
  await expect(job.work()).rejects.toMatchObject({ code: "MESH_STORE" });
  await oneWay.work();
  delete store.reindex;
  delete store.rows;
  await mesh.advance(10_000);
  expect((await mesh.find("job", { result: "row" }).next()).value.key).toBe("a");
});
