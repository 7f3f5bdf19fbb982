// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
import { deepStrictEqual } from "node:assert";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { sectorOfName } from "../../actors/thread/names.ts";
import { defineKind } from "../../dist/index.js";
import { exactValues } from "../support/exact-values.ts";
import { agentModule, call, createMesh, SMALL, settled, until } from "../support/mesh.ts";
import { KINDS, kindsModule, run, startNamed, unloaded } from "../support/named.ts";

const keys = (count, prefix = "k") => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

describe("a mesh with only kinds", () => {
  let mesh: Awaited<ReturnType<typeof startNamed>>;
  beforeAll(async () => {
    mesh = await startNamed({ watchdogMs: 60_000 });
  });
  afterAll(() => mesh.stop());

  test("creates an agent at its first call, one for each kind and key", async () => {
    expect(mesh.named.rowOf("counter:a")).toBe(-1);
    const totals = await Promise.all(keys(200).map(() => mesh.get("counter", "a").add()));
    expect(totals).toEqual(keys(200).map((_, i) => i + 1));
    expect(await mesh.get("counter", "b").read()).toBe(0);
    expect(await mesh.get("brief", "a").read()).toBe(0);
    expect(mesh.named.nameOf(mesh.named.rowOf("counter:a"))).toBe("counter:a");
    const { state } = await mesh.inspect(mesh.address(mesh.named.rowOf("counter:a")));
    expect(state).toEqual({ value: "{ count: 200 }" });
  });

  test("takes any Unicode key of up to 512 bytes", async () => {
    const odd = [
      "",
      "*",
      "a:b",
      "\0",
      "\ufeffx",
      "__proto__",
      "é",
      "e\u0301",
      "🙂".repeat(128),
      "x".repeat(100),
    ];
    for (const [i, key] of odd.entries()) await mesh.get("brief", key).add(i + 1);
    await unloaded(mesh, ...odd.map((key) => `brief:${key}`));
    for (const [i, key] of odd.entries()) {
      expect(await mesh.get("brief", key).read()).toBe(i + 1);
      expect(await mesh.get("brief", key).who()).toMatchObject({ key, address: `brief:${key}` });
    }
  });

  test("names what is wrong with a kind, key, action or option", async () => {
    expect(() => mesh.get("conter", "a")).toThrow(
      /one that the kinds' module exports \(account, brief/,
    );
    expect(() => mesh.get("notAKind", "a")).toThrow(/got "notAKind"/);
    expect(() => mesh.get("counter", 7)).toThrow(/key: expected a string/);
    expect(() => mesh.get("counter", "é".repeat(257))).toThrow(
      /at most 512 bytes of UTF-8, not 514/,
    );
    expect(() => mesh.get("counter", "\ud800")).toThrow(/lone surrogate/);
    expect(() => mesh.get("counter", "a", { timeout: 5 })).toThrow(
      /"timeout"; did you mean "timeoutMs"/,
    );
    await expect(mesh.named.call("counter:a", "toString")).rejects.toMatchObject({
      code: "MESH_UNKNOWN_ACTION",
    });
    await expect(mesh.get("counter", "a").add(() => 1)).rejects.toMatchObject({
      code: "MESH_UNSUPPORTED_VALUE",
    });
  });

  test("runs one action of an agent at a time", async () => {
    const agent = mesh.get("counter", "serial");
    expect(await Promise.all([agent.slowAdd(10), agent.slowAdd(1), agent.add()])).toEqual([
      1, 2, 3,
    ]);
  });

  test("keeps arguments, results and states exact, also through the store", async () => {
    const value = exactValues();
    deepStrictEqual(await run(mesh, "exact", (ctx, given) => (ctx.state = given), value), value);
    await unloaded(mesh, "puppet:exact");
    deepStrictEqual(await mesh.get("puppet", "exact").read(), value);
    for (const result of [undefined, null, "", 0, { error: "no" }, { result: 1 }, [1]])
      deepStrictEqual(await run(mesh, "exact", (_, given) => given, result), result);
  });

  test("rolls back an action that throws, and gives the caller its error", async () => {
    await run(mesh, "tx", (ctx) => void (ctx.state = { list: [1] }));
    const error = await run(mesh, "tx", async (ctx) => {
      ctx.state.list.push(2);
      ctx.get("counter", "tx", { oneWay: true }).add();
      ctx.schedule.after(0, "read");
      ctx.destroy();
      await ctx.sleep(2);
      throw Object.assign(new RangeError("too far", { cause: new Error("deep") }), { code: "FAR" });
    }).catch((thrown) => thrown);
    expect(error).toBeInstanceOf(RangeError);
    expect(error).toMatchObject({ message: "too far", code: "FAR", cause: { message: "deep" } });
    expect(error.stack).toContain("named-kinds.mjs");
    for (const _ of keys(50)) await run(mesh, "tx", (ctx) => ctx.state.no.such).catch(() => {});
    expect(await run(mesh, "tx", (ctx) => [ctx.state, ctx.schedule.list()])).toEqual([
      { list: [1] },
      [],
    ]);
    expect(await mesh.get("counter", "tx").read()).toBe(0);
    expect(mesh.incidents()).toEqual([]);
  });

  test("rolls back when the result or the state cannot be copied", async () => {
    const cases = {
      MESH_UNSUPPORTED_VALUE: (ctx) => void (ctx.state.bad = () => 1),
      MESH_PAYLOAD_TOO_LARGE: (ctx) => (ctx.state.bad = "x").repeat(17 * 2 ** 20),
      MESH_SEND_LIMIT: (ctx) => {
        for (ctx.state.bad = 0; ;) ctx.get("counter", "never", { oneWay: true }).add();
      },
      MESH_SCHEDULE_LIMIT: (ctx) => {
        for (ctx.state.bad = 0; ;) ctx.schedule.after(1, "read");
      },
    };
    for (const [code, action] of Object.entries(cases)) {
      await expect(run(mesh, "bad", action)).rejects.toMatchObject({ code });
      expect(await mesh.get("puppet", "bad").read()).toEqual({});
    }
    expect(mesh.incidents()).toEqual([]);
  });

  test("holds 16 MiB of state, and keeps it when a call would exceed that", async () => {
    const grow = (ctx, bytes) =>
      (ctx.state.parts = [...(ctx.state.parts ?? []), Buffer.alloc(bytes, 7)]).length;
    expect(await run(mesh, "big", grow, 16 * 2 ** 20 - 100)).toBe(1);
    await expect(run(mesh, "big", grow, 200)).rejects.toMatchObject({
      code: "MESH_STATE_TOO_LARGE",
    });
    await unloaded(mesh, "puppet:big");
    const sizes = await run(mesh, "big", (ctx) =>
      ctx.state.parts.map((part) => [part.length, part.at(-1)]),
    );
    expect(sizes).toEqual([[16 * 2 ** 20 - 100, 7]]);
    await run(mesh, "big", (ctx) => void (ctx.state = "small"));
    await unloaded(mesh, "puppet:big");
    expect(await mesh.get("puppet", "big").read()).toBe("small");
    expect(await mesh.named.store.loadBody("puppet:big", 1)).toBeUndefined();
  });

  test("validates an input with its schema", async () => {
    const agent = mesh.get("puppet", "schema");
    expect(await agent.rename({ name: " Ada " })).toEqual({ name: "Ada", tags: [] });
    await expect(agent.rename({ name: "B", tags: [1] })).rejects.toMatchObject({
      code: "MESH_INVALID_INPUT",
      message: expect.stringMatching(/^puppet\.rename: input\.tags\.0: /),
    });
  });

  test("lets agents call each other on any thread, and refuses a deadlock", async () => {
    const threads = await run(
      mesh,
      "caller",
      (ctx, all) =>
        Promise.all(all.map(async (key) => (await ctx.get("brief", key).who()).threadId)),
      keys(20),
    );
    expect(new Set(threads).size).toBe(2);
    const relay = (ctx, source, [next, ...rest]) =>
      ctx.get("puppet", next).run(source, source, rest);
    await expect(run(mesh, "x", relay, String(relay), ["y", "z", "x"])).rejects.toMatchObject({
      code: "MESH_ASK_CYCLE",
      message: expect.stringContaining("puppet:z → puppet:x → puppet:y → puppet:z"),
    });
  });

  test("delivers one-way calls in order, and makes a dead letter of one that fails", async () => {
    const append = String((ctx, n) => void (ctx.state.seen = [...(ctx.state.seen ?? []), n]));
    await run(
      mesh,
      "sender",
      (ctx, source) => {
        for (let n = 0; n < 50; n++) ctx.get("puppet", "inbox", { oneWay: true }).run(source, n);
      },
      append,
    );
    await mesh.get("account", "poor", { oneWay: true }).transfer("other", 5000);
    await settled(mesh);
    expect((await mesh.get("puppet", "inbox").read()).seen).toEqual(keys(50).map((_, n) => n));
    const letter = await until("the letter", () => mesh.deadLetters.list({ reason: "refused" })[0]);
    expect(letter.message).toEqual(["account:poor", "transfer", "other", 5000]);
  });

  test("times out, and passes an abort to the running action", async () => {
    await expect(
      mesh.get("counter", "late", { timeoutMs: 20 }).slowAdd(60_000),
    ).rejects.toMatchObject({ code: "MESH_TIMEOUT" });
    expect(await mesh.get("counter", "late").read()).toBe(0);
    const controller = new AbortController();
    const wait = (ctx) => {
      ctx.get("counter", "begun").add();
      return new Promise((resolve) =>
        ctx.signal.addEventListener("abort", () => resolve((ctx.state = "aborted"))),
      );
    };
    const waiting = mesh.get("puppet", "abort", { signal: controller.signal }).run(String(wait));
    await until("the action", () => mesh.get("counter", "begun").read());
    controller.abort(new Error("enough"));
    await expect(waiting).rejects.toThrow("enough");
    expect(await mesh.get("puppet", "abort", { timeoutMs: 20_000 }).read()).toBe("aborted");
  });

  test("refuses a context whose action has ended", async () => {
    const use = (ctx) => {
      globalThis.earlier ??= ctx;
      return globalThis.earlier.state;
    };
    await run(mesh, "stale", use);
    await expect(run(mesh, "stale", use)).rejects.toMatchObject({ code: "MESH_ACTION_ENDED" });
  });

  test("destroys an agent with its schedule, and creates it again at the next call", async () => {
    const agent = mesh.get("counter", "doomed");
    await agent.add(5);
    await agent.addIn(60_000, 1);
    await mesh.named.flush();
    expect(await mesh.named.store.load(["counter:doomed"])).toMatchObject([{ revision: 2 }]);
    await agent.destroy();
    await unloaded(mesh, "counter:doomed");
    expect(await mesh.named.store.load(["counter:doomed"])).toEqual([undefined]);
    expect(
      await Promise.all([agent.add(), agent.destroy(), agent.read(), agent.scheduled()]),
    ).toEqual([1, undefined, 0, []]);
  });

  test("runs scheduled calls, and wakes unloaded agents for them", async () => {
    const agent = mesh.get("counter", "timed");
    const cancelled = await agent.addIn(30, 100);
    await Promise.all([agent.addIn(60_000, 1000), agent.addAt(new Date(0), 1)]);
    const late = await agent.addIn(60_000, 100);
    expect(await agent.cancel(late)).toBe(1);
    await until("both calls", async () => (await agent.read()) === 101);
    expect(await agent.cancel(cancelled)).toBe(0);
    expect(await agent.scheduled()).toMatchObject([{ action: "add", args: [1000] }]);
    expect(await agent.addEvery(5)).toBe(await agent.addEvery(5));
    await until("three periods", async () => (await agent.read()) >= 104);
    expect(await agent.cancel("add")).toBe(2);

    for (const key of keys(20)) await mesh.get("brief", key).reportIn(400, "woken");
    await unloaded(mesh, "brief:k19");
    await until("every wake", async () => (await mesh.get("counter", "woken").read()) === 20);
  });

  test("retries a scheduled call that throws", async () => {
    const once = (ctx) => {
      ctx.state.runs = (ctx.state.runs ?? 0) + 1;
      globalThis.hasFailed = !globalThis.hasFailed;
      if (globalThis.hasFailed) throw new Error("not yet");
    };
    await run(mesh, "retry", (ctx, source) => ctx.schedule.after(0, "run", source), String(once));
    await until("the retry", async () => (await mesh.get("puppet", "retry").read()).runs === 1);
    expect(await run(mesh, "retry", (ctx) => ctx.schedule.list())).toEqual([]);
  });

  test("keeps an agent's learned timing while it is unloaded", async () => {
    const isSlow = async (key) => {
      await run(mesh, key, (ctx) => ctx.key);
      const { impedance } = await mesh.inspect(mesh.address(mesh.named.rowOf(`puppet:${key}`)));
      return impedance.currentProcessingMs > 3000;
    };
    await run(mesh, "slow", (ctx) => ctx.measured(0, 5000));
    await unloaded(mesh, "puppet:slow");
    expect([await isSlow("fast"), await isSlow("slow")]).toEqual([false, true]);
  });

  test("stays in full service while few agents are loaded", async () => {
    await until("a sample of availability", () => mesh.status().uptimeMs > 2500);
    const { mode, sectors } = mesh.status();
    expect([mode, sectors.healthy]).toEqual(["FULL", sectors.total]);
  });
});

test("far more agents than rows take turns, least recently used first", async () => {
  await using mesh = await startNamed({ maxActive: 8 });
  for (const round of [1, 2])
    expect(await Promise.all(keys(300).map((key) => mesh.get("counter", key).add()))).toEqual(
      keys(300).map(() => round),
    );
  for (const key of keys(20, "cold")) {
    await mesh.get("counter", "hot").add();
    await mesh.get("counter", key).read();
    expect(mesh.named.rowOf("counter:hot")).not.toBe(-1);
  }
  await mesh.named.flush();
  expect((await mesh.named.counts()).counter).toEqual({ active: 8, stored: 321 });
});

test("callers that fill every row can still reach the agents that they await", async () => {
  await using mesh = await startNamed({ maxActive: 16 });
  const relay = (ctx) => ctx.get("counter", ctx.key).add();
  expect(await Promise.all(keys(150).map((key) => run(mesh, key, relay)))).toEqual(
    keys(150).map(() => 1),
  );
});

test("callers that fill every row can also reach agents through one other agent", async () => {
  await using mesh = await startNamed({ maxActive: 16 });
  const last = (ctx) => ctx.get("counter", ctx.key).add();
  const first = (ctx, source) => ctx.get("puppet", `${ctx.key} next`).run(source);
  const call = (key) => run(mesh, key, first, String(last));
  expect(await Promise.all(keys(150).map(call))).toEqual(keys(150).map(() => 1));
});

test("maxActive idle agents stay in memory, even if all fall to one small sector", async () => {
  await using mesh = await startNamed({ maxActive: 16 });
  const isInFirst = (key) => sectorOfName(`counter:${key}`, mesh.topology.sectors) === 0;
  for (const key of keys(100).filter(isInFirst).slice(0, 16)) await mesh.get("counter", key).add();
  expect((await mesh.named.counts()).counter.active).toBe(16);
});

test("an all at T loads its agents into all rows of a small sector but one", async () => {
  await using mesh = await startNamed({ maxActive: 16 });
  const { named, sectors } = mesh.topology;
  const isInFirst = (key) => sectorOfName(`counter:${key}`, sectors) === 0;
  const crowd = keys(100)
    .filter(isInFirst)
    .slice(0, named / sectors - 1);
  for (const key of crowd) await mesh.get("counter", key).add();
  const { values } = await mesh.all("counter", { stored: true, at: "in 3s" }).add();
  expect([...values.values()]).toEqual(crowd.map(() => 2));
});

test("kinds run alongside a fixed topology, whose selections exclude them", async () => {
  await using mesh = await createMesh({
    ...SMALL,
    agent: agentModule("echo"),
    kinds: KINDS,
    maxActive: 50,
  });
  const fixed = "sector-4/cluster-2/agent-5";
  await mesh.get("counter", "a").add();
  await run(mesh, "a", (ctx, target) => ctx.tell(target, { keep: "told" }), fixed);
  await until("the tell", () => call(mesh, fixed, { read: true }));
  const answer = await run(mesh, "a", (ctx, target) => ctx.ask(target, { read: true }), fixed);
  expect(answer).toEqual({ state: 1, value: "told" });
  expect(mesh.select("all")).toHaveLength(40);
  expect(await mesh.scatterGather({ payload: { value: 1 } })).toMatchObject({ selected: 40 });
  expect(mesh.scale.status()).toMatchObject({ agents: 40, vacant: 0 });
});

describe("mistakes", () => {
  const state = () => ({});
  test.each([
    [{ state: {}, actions: {} }, /state: expected a function/],
    // biome-ignore lint/suspicious/noThenProperty: the mistake under test
    [{ state, actions: { then() {} } }, /a name other than then/],
    [{ state, actions: { a: 1 } }, /actions\.a: expected a function/],
    [
      { state, actions: { a: { input: {}, run() {} } } },
      /actions\.a\.input: expected a Standard Schema/,
    ],
    [{ state, actions: {}, idle: 5 }, /"idle"; did you mean "idleMs"/],
    [{ state, actions: {}, version: 0 }, /version: expected a whole number/],
  ])("in a definition: %#", (definition, message) => {
    expect(() => defineKind(definition)).toThrow(message);
  });

  test.each([
    ["export const a = 1;", /exports no kind/],
    ["export default defineKind({ state: () => 0, actions: {} });", /default export has no name/],
    ["await createMesh({ kinds: import.meta.url });", /createMesh was called while/],
  ])("in the module: %s", async (source, message) => {
    await expect(startNamed({ kinds: kindsModule(source), workers: 1 })).rejects.toMatchObject({
      code: "MESH_KINDS_MODULE",
      message: expect.stringMatching(message),
    });
  });

  test("in the options", async () => {
    await expect(startNamed({ maxActive: 0 })).rejects.toThrow(
      /maxActive: expected a whole number/,
    );
    await expect(startNamed({ topology: { total: 5 } })).rejects.toThrow(
      /kinds need only maxActive/,
    );
  });
});

test("the kinds are configured with agentOptions before their first action", async () => {
  const kinds = kindsModule(`let sender;
    export async function configure(options) {
      await new Promise((resolve) => setTimeout(resolve, 20));
      sender = options.sender.trim();
    }
    export const mailer = defineKind({ state: () => ({}), actions: { sender: () => sender } });`);
  await using mesh = await startNamed({ kinds, workers: 1, agentOptions: { sender: "noreply" } });
  expect(await mesh.get("mailer", "m").sender()).toBe("noreply");
  await expect(startNamed({ kinds, workers: 1, agentOptions: {} })).rejects.toMatchObject({
    code: "MESH_KINDS_MODULE",
    message: expect.stringMatching(/configure threw.*trim/),
  });
});

test("a running call that a stop cuts off rejects with MESH_STOPPED", async () => {
  const kinds = kindsModule(`export const report = defineKind({ state: () => ({}), actions: {
    build(ctx) { ctx.local.isBusy = true; return new Promise(() => {}); },
    isBusy: { read: (ctx) => ctx.local.isBusy } } });`);
  const mesh = await startNamed({ kinds, workers: 1 });
  const call = mesh
    .get("report", "r")
    .build()
    .catch((error) => error.code);
  await until("it runs", () => mesh.get("report", "r").isBusy());
  await mesh.stop({ deadlineMs: 100 });
  expect(await call).toBe("MESH_STOPPED");
});
