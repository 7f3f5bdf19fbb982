// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { defineKind, signal } from "../../dist/index.js";
import {
  publishedKinds,
  storedFeatures,
  supports,
} from "../../features/named/calls/code-features.ts";
import { down, start as startJob } from "../support/runs.ts";

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const signals = { paid: z.object({ cents: z.coerce.number() }), note: signal(), denied: signal() };

function start(work, { definition = {}, ...options } = {}) {
  return startJob(work, { definition: { signals, ...definition }, ...options });
}

const checkout = async (ctx, step) => {
  await step("invoice");
  return (await ctx.receive("paid", { timeoutMs: 3 * DAY_MS })) ?? "expired";
};
const collect = async (ctx) => {
  const notes = [];
  for (;;) {
    const { name, value } = await ctx.receive(["note", "denied"]);
    if (name === "denied") return notes;
    notes.push(value);
  }
};
const codeOf = (promise) =>
  promise.then(
    () => "accepted",
    ({ code }) => code,
  );

describe("a run receives a signal", () => {
  test("at once, in memory, unloaded or after a crash, and its timeout does not move", async () => {
    const { mesh, log } = await start(checkout);
    const job = (key, options) => mesh.get("job", key, options);
    const keys = ["at once", "loaded", "unloaded", "crashed", "unpaid"];
    for (const key of keys) await job(key, { oneWay: true }).work();
    await job("at once").paid({ cents: "1" });
    await mesh.advance(1000);
    await job("loaded").paid({ cents: 2 });
    await mesh.advance(DAY_MS);
    expect((await mesh.named.counts()).job.active).toBe(0);
    await job("unloaded").paid({ cents: 3 });
    await job("crashed").paid({ cents: 4 });
    await mesh.crash();
    await mesh.advance(2 * DAY_MS - MINUTE_MS);
    expect(await job("unpaid").result()).toBe("none");
    await mesh.advance(2 * MINUTE_MS);
    const results = await Promise.all(keys.map((key) => job(key).result()));
    expect(results).toEqual([...[1, 2, 3, 4].map((cents) => ({ cents })), "expired"]);
    expect([log.length, mesh.deadLetters.list()]).toEqual([5, []]);
  });

  test("of a direct call, and one without a value is true", async () => {
    const { job } = await start((ctx) => ctx.receive("denied"));
    const [result] = await Promise.all([job.work(), job.denied()]);
    expect(result).toBe(true);
  });

  test("in order, after a wait without a limit", async () => {
    const { mesh, job, oneWay } = await start(collect);
    await oneWay.work();
    await mesh.advance(100 * DAY_MS);
    const numbers = Array.from({ length: 40 }, (_, i) => i);
    await Promise.all(numbers.map((i) => oneWay.note(i)));
    await mesh.crashWorker();
    await job.denied();
    expect(await job.peek()).toEqual(numbers);
  });

  test("inside a step, once for all of its attempts", async () => {
    const work = (ctx, step) =>
      step(
        "ask",
        async ({ attempt }) => [await ctx.receive("note"), attempt > 1 || (await down())],
        {
          attempts: 2,
        },
      );
    const { job, oneWay } = await start(work);
    await oneWay.work();
    await job.note("first");
    expect(await job.peek()).toEqual(["first", true]);
  });

  test("from its own child, from all and from a client", async () => {
    const helper = defineKind({
      state: () => ({}),
      actions: { help: (ctx) => ctx.get("job", "a").note("child") },
    });
    const work = (ctx) =>
      ctx
        .get(helper, "h")
        .help()
        .then(() => collect(ctx));
    const { mesh, job, oneWay } = await start(work, { kinds: { helper } });
    await oneWay.work();
    await mesh.advance(100);
    expect((await mesh.all("job").note("all")).ready).toBe(1);
    await expect(mesh.any("job").note("any")).rejects.toThrow("send a signal through get");
    const client = await mesh.connect();
    await client.get("job", "a").note("client");
    await client.get("job", "a", { oneWay: true }).denied();
    expect(await job.peek()).toEqual(["child", "all", "client"]);
  });

  test("as a child, whose suspended parent then continues", async () => {
    const desk = defineKind({ state: () => ({}), signals, actions: { ask: collect } });
    const { mesh, job, oneWay } = await start((ctx) => ctx.get(desk, "d").ask(), {
      kinds: { desk },
    });
    await oneWay.work();
    await mesh.advance(DAY_MS);
    await mesh.get("desk", "d").denied();
    await mesh.advance(1000);
    expect(await job.result()).toEqual([]);
  });

  test("one-way from a page, beyond the page's limit on waiting calls", async () => {
    const clients = { limits: { maxQueuedCalls: 4 } };
    const { mesh, job, oneWay } = await start(collect, { clients });
    const page = (await mesh.connect()).get("job", "a", { oneWay: true });
    await oneWay.work();
    for (let i = 0; i < 12; i++) await page.note(i);
    await page.denied();
    expect(await job.peek()).toHaveLength(12);
  });
});

describe("a signal is refused", () => {
  test("without a run, and creates no agent", async () => {
    const { mesh, job, oneWay } = await start(checkout);
    expect(await codeOf(job.note())).toBe("MESH_RUN_NOT_FOUND");
    await oneWay.note();
    await mesh.advance(DAY_MS);
    expect([mesh.deadLetters.list().length, await mesh.named.stored("job")]).toEqual([1, []]);
  });

  test("after its run has failed, and says so", async () => {
    const { mesh, job, oneWay } = await start((_, step) => step("invoice", down));
    await oneWay.work();
    await mesh.advance(1000);
    await expect(job.note()).rejects.toThrow("a run of work has failed");
  });

  test("in a schedule", async () => {
    const { job } = await start((ctx) => ctx.schedule.after(5, "note"));
    await expect(job.work()).rejects.toThrow("a signal cannot be scheduled");
  });

  test("by its schema, by its size, and by allow, which sees the run's changes", async () => {
    const work = (ctx) => (ctx.state.owner = "ada") && ctx.receive("paid");
    const allow = (ctx) => ctx.caller.user === ctx.state.owner;
    const { mesh, job, get, oneWay } = await start(work, { definition: { allow } });
    await oneWay.work();
    await mesh.advance(DAY_MS);
    expect(await codeOf(get({ user: "bob" }).paid({ cents: 1 }))).toBe("MESH_FORBIDDEN");
    expect(await codeOf(job.paid({ cents: "many" }))).toBe("MESH_INVALID_INPUT");
    expect(await codeOf(job.note(new Uint8Array(2 ** 21)))).toBe("MESH_PAYLOAD_TOO_LARGE");
    await get({ user: "bob", oneWay: true }).paid({ cents: 1 });
    await oneWay.paid({ cents: "many" });
    await mesh.advance(100);
    expect(mesh.deadLetters.list()).toHaveLength(1);
    await get({ user: "ada" }).paid({ cents: 5 });
    expect(await job.peek()).toEqual({ cents: 5 });
  });

  test("beyond 1,000 that wait", async () => {
    const { job, oneWay } = await start((ctx) => ctx.receive("paid"));
    await oneWay.work();
    const codes = await Promise.all(Array.from({ length: 1001 }, () => codeOf(job.note())));
    expect([codes.lastIndexOf("accepted"), codes[1000]]).toEqual([999, "MESH_SIGNAL_LIMIT"]);
  });

  test("at its definition, and so is a wrong receive", async () => {
    const kindWith = (given) => () =>
      defineKind({ state: () => ({}), signals: given, actions: { pay() {} } });
    expect(kindWith({ pay: signal() })).toThrow("a name that no action has");
    expect(kindWith({ paid: {} })).toThrow("a Standard Schema");
    expect(kindWith({ constructor: signal() })).toThrow("other than then");
    const { job } = await start((ctx, _, ...args) => ctx.receive(...args));
    await expect(job.work("payd")).rejects.toThrow("(paid, note, denied)");
    await expect(job.work([])).rejects.toThrow("one or more");
    await expect(job.work("paid", { timeout: 5 })).rejects.toThrow("timeoutMs");
  });
});

describe("a signal is bound to one run", () => {
  test.each([0, 5])("so a repeat of its key after %i days reaches no other", async (days) => {
    const { mesh, job, get, oneWay } = await start(collect);
    const keyed = get({ idempotencyKey: "event-1" });
    await oneWay.work();
    await keyed.note("once");
    await mesh.advance(days * DAY_MS + 1);
    await keyed.note("once");
    await job.denied();
    expect(await job.peek()).toEqual(["once"]);
    await keyed.note("once");
    await oneWay.work();
    await keyed.note("once");
    expect(await codeOf(keyed.note("other"))).toBe("MESH_KEY_REUSED");
    await job.denied();
    expect(await job.peek()).toEqual([]);
  });

  test("so its dead letter reaches no other", async () => {
    const { mesh, job, oneWay } = await start((ctx, _, name) => ctx.receive(name));
    await oneWay.work("denied");
    await job.note("unread");
    await job.denied();
    await oneWay.work("note");
    await mesh.advance(100);
    expect(await mesh.deadLetters.replayAll()).toMatchObject({ replayed: 1 });
    await mesh.advance(100);
    await job.note("fresh");
    expect([await job.peek(), mesh.deadLetters.list().length]).toEqual(["fresh", 1]);
  });

  test("which gets it when both are replayed from the dead letters", async () => {
    let isDown = true;
    const work = async (ctx) => [
      await ctx.receive("note"),
      isDown ? await down() : await ctx.receive("paid"),
    ];
    const { mesh, job, oneWay } = await start(work);
    await oneWay.work();
    await job.paid({ cents: 5 });
    await job.note("first");
    await mesh.advance(100);
    isDown = false;
    expect(await mesh.deadLetters.replayAll()).toMatchObject({ replayed: 2 });
    expect([await job.peek(), mesh.deadLetters.list()]).toEqual([["first", { cents: 5 }], []]);
  });

  test.each(["retried", "unscheduled"])("that waits for a retry, and is then %s", async (fate) => {
    let attempts = 0;
    const { mesh, job, runs } = await start(async (ctx, step) => {
      await step("try", () => ++attempts > 1 || down());
      return ctx.receive("note");
    });
    await job.later();
    await mesh.advance(100);
    await job.note("kept");
    if (fate === "unscheduled") await job.forget();
    await mesh.crash();
    await mesh.advance(5000);
    const outcome = [await job.result(), mesh.deadLetters.list().length, await runs()];
    expect(outcome).toEqual(fate === "retried" ? ["kept", 0, []] : ["none", 1, []]);
  });

  test("whose changed code must not skip it", async () => {
    let receives = true;
    const { mesh, job, oneWay, runs } = await start(async (ctx) => {
      if (receives) await ctx.receive("note");
      await ctx.sleep(DAY_MS);
    });
    await oneWay.work();
    await job.note();
    await mesh.advance(1000);
    receives = false;
    await mesh.crash();
    await mesh.advance(2 * DAY_MS);
    expect(await runs()).toMatchObject([{ error: expect.stringContaining('receive "note"') }]);
  });
});

describe("during a rolling upgrade", () => {
  test("a sector of a node with signals does not move to a node without", async () => {
    const { mesh } = await start(checkout);
    const others = publishedKinds(mesh.named.kinds.filter(({ name }) => name !== "job"));
    const own = publishedKinds(mesh.named.kinds);
    const canRead = (reader, writer) => storedFeatures(writer).every((it) => supports(reader, it));
    expect([canRead(others, own), canRead(own, others), canRead(own, own)]).toEqual([
      false,
      true,
      true,
    ]);
  });
});

test("a run that waits after a crash has nothing queued, and still times out", async () => {
  const { mesh, job, oneWay } = await start(checkout);
  await oneWay.work();
  await mesh.advance(500);
  await mesh.crash();
  await mesh.advance(20_000);
  expect((await mesh.inspect("job:a")).queue).toMatchObject({ depth: 0 });
  await mesh.advance(3 * DAY_MS);
  expect(await job.result()).toBe("expired");
});

test("a sleep that is given a date as a number names the fix", async () => {
  const { job } = await start((ctx) => ctx.sleep(ctx.now() + 1000));
  await expect(job.work()).rejects.toThrow("pass new Date(ms)");
});

test("a waiting run is shown, explains the timeouts behind it, and can be cancelled", async () => {
  const work = (ctx, _, name) =>
    (name ? ctx.receive(name) : ctx.sleep(2 * DAY_MS)).catch(({ code }) => code);
  const asker = defineKind({
    state: () => ({}),
    actions: { ask: (ctx) => ctx.step("begin", () => {}).then(() => ctx.get("job", "a").peek()) },
  });
  const { mesh, job, oneWay, runs } = await start(work, { kinds: { asker } });
  await oneWay.work("paid");
  await mesh.advance(DAY_MS);
  const [{ agent, id }] = await runs();
  expect((await mesh.named.runs.show(agent, id)).awaitedSignals).toEqual(["paid"]);
  const reason = 'its run of work waits for the signal "paid"';
  const page = (await mesh.connect({ latencyMs: 50 })).get("job", "a");
  const parent = mesh.get("asker", "p", { timeoutMs: MINUTE_MS });
  for (const call of [() => job.peek(), () => page.peek(), () => parent.ask()])
    await expect(call()).rejects.toMatchObject({
      code: "MESH_TIMEOUT",
      message: expect.stringContaining(reason),
    });
  expect(await mesh.ask("job:a", ["peek"], { timeoutMs: 2000 })).toEqual({
    state: 0,
    waitedMs: 2000,
    reason: expect.stringContaining(reason),
  });
  expect(await job.cancel()).toBe("MESH_CANCELLED");
  await oneWay.work();
  await expect(job.peek()).rejects.toThrow("its run of work sleeps until 20");
});
