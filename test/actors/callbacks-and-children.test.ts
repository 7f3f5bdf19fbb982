// What an agent starts outside its turns, and what it spawns, in virtual time.
import { expect, test } from "vitest";
import { defineAgent, ready, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 };
const options = { topology, log: "silent" } as const;

test("the signal of init outlasts turns, and aborts when the incarnation ends", async () => {
  const signals = [];
  const agent = defineAgent({
    init: (ctx) => void (ctx.self === 0 && signals.push(ctx.signal)),
    async receive(_, message, ctx) {
      if (message === "fail") throw new Error("failed");
      if (message === "late") await ctx.timers.sleep(ctx.signal.aborted ? 0 : 10_000);
    },
  });
  const mesh = await testMesh({ agent, ...options });
  await mesh.ask(0, "ordinary");
  await mesh.ask(0, "late", { timeoutMs: 50 });
  await mesh.settle();
  expect(signals.map(({ aborted }) => aborted)).toEqual([false]);
  for (let i = 0; i < 3; i++) await mesh.ask(0, "fail").catch(() => {});
  await mesh.ask(0, "ordinary");
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, true, true, false]);
  await mesh.stop();
  expect(signals[3].aborted).toBe(true);
});

test.each([true, false])(
  "a rollback aborts that signal only if restore takes a new one: %s",
  async (takes) => {
    const signals = [];
    const agent = defineAgent({
      init(ctx) {
        if (ctx.self === 0) signals.push(ctx.signal);
        return { count: 0 };
      },
      receive(state, message) {
        state.count++;
        if (message === "refuse") throw refuse("NO", "rolled back");
      },
      snapshot: ({ count }) => count,
      restore(count, ctx) {
        if (takes) signals.push(ctx.signal);
        return { count };
      },
    });
    const mesh = await testMesh({ agent, ...options });
    await mesh.ask(0, "count");
    await expect(mesh.ask(0, "refuse")).rejects.toThrow("rolled back");
    expect(signals.map(({ aborted }) => aborted)).toEqual(takes ? [true, false] : [false]);
  },
);

test("a callback's ask beside an awaiting turn closes no cycle", async () => {
  let callback: () => Promise<unknown>;
  const agent = defineAgent({
    init: () => ({}),
    async receive(_, message, ctx) {
      if (message === "listen") callback = () => ctx.ask(1, "parse");
      if (message === "write") await ctx.timers.sleep(2_000);
      if (message === "parse") return ctx.ask(0, "unit");
      return ready("celsius");
    },
  });
  const mesh = await testMesh({ agent, ...options });
  await mesh.ask(0, "listen");
  mesh.tell(0, "write");
  await mesh.advance(100);
  const outcome = callback().catch((error) => error.message);
  await mesh.advance(3_000);
  expect(await outcome).toEqual({ state: 1, value: "celsius" });
  expect(mesh.status().restarts.agents).toBe(0);
});

test("a child has its behavior's capabilities, even those that no fixed agent has", async () => {
  const receive = () => ready("open");
  const account = defineAgent({ capabilities: ["account"], init: () => ({}), receive });
  const agent = defineAgent({
    init: () => ({}),
    receive: (_, __, ctx) => ready(ctx.spawn(account)),
  });
  const mesh = await testMesh({ agent, ...options });
  const { value: child } = await mesh.ask(0, "spawn");
  expect(await mesh.ask(child, {}, { requiresCapabilities: ["account"] })).toEqual(ready("open"));
  const { conflict } = await mesh.ask(child, {}, { requiresCapabilities: ["loan"] });
  expect(conflict).toMatchObject({ type: "CAPABILITY_MISMATCH", expected: ["loan"] });
});

test("quarantined children give up their places to new ones, the oldest first", async () => {
  const child = defineAgent({
    init: () => ({}),
    receive() {
      throw new Error("broken");
    },
  });
  const agent = defineAgent({ init: () => ({}), receive: (_, __, ctx) => ready(ctx.spawn(child)) });
  const mesh = await testMesh({
    agent,
    ...options,
    topology: { ...topology, spawnCapacity: 3 },
    supervision: { intensity: { maxRestarts: 0 } },
  });
  const refs = [];
  for (let i = 0; i < 10; i++) {
    refs.push((await mesh.ask(0, "spawn")).value);
    await expect(mesh.ask(refs[i], {})).rejects.toThrow("broken");
  }
  expect((await mesh.inspect(refs[9])).impedance.operationalState).toBe("quarantined");
  await expect(mesh.inspect(refs[6])).rejects.toThrow("a child or a member that has not ended");
  for (let i = 0; i < 3; i++) await mesh.ask(0, "spawn");
  await expect(mesh.ask(0, "spawn")).rejects.toMatchObject({ code: "MESH_SPAWN_LIMIT" });
});

test.each([false, true])(
  "a tell from stopped() while the mesh stops arrives after the next start, durable: %s",
  async (durable) => {
    const [receipts, written] = [[], []];
    const agent = defineAgent({
      init: () => ({}),
      receive: (_, batch) => void written.push(batch),
      stopped(_, ctx) {
        if (ctx.self === 1) receipts.push(ctx.tell(0, [1, 2, 3], { durable }).status);
      },
    });
    const mesh = await testMesh({ agent, ...options, log: "warn" });
    await mesh.redeploy();
    await mesh.settle();
    expect(written).toEqual([[1, 2, 3]]);
    expect(receipts).not.toContain("dropped");
  },
);
