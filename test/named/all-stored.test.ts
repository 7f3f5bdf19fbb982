import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const actions = { add: (ctx) => ++ctx.state.count };
const state = () => ({ count: 0 });
const counter = defineKind({
  state,
  index: ({ count }) => ({ count }),
  allow: () => true,
  actions,
});
const boss = defineKind({
  actions: { addAll: async (ctx) => (await ctx.all(counter).add()).ready },
});

/** `count` stored agents, of which only `k0` is active. */
async function start(count, options = {}) {
  const mesh = await testMesh({ kinds: { counter, boss }, log: "silent", ...options });
  for (let i = 0; i < count; i++) await mesh.get("counter", `k${i}`).add();
  await mesh.advance(120_000);
  await mesh.get("counter", "k0").add();
  return mesh;
}

test.each([{}, { at: "in 1s" }])("all with %o reaches the idle agents", async (options) => {
  await using mesh = await start(3);
  const { values, selected } = await mesh.all("counter", options).add();
  expect([Object.fromEntries(values), selected]).toEqual([{ k0: 3, k1: 2, k2: 2 }, 3]);
});

test.each([{}, { at: "in 1s" }, { where: { count: { gte: 1 } } }])(
  "stored: false with %o reaches only the active agents",
  async (options) => {
    await using mesh = await start(3);
    const { values } = await mesh.all("counter", { ...options, stored: false }).add();
    expect([...values.keys()]).toEqual(["k0"]);
  },
);

test("more agents than rows are each called once, and with at none is", async () => {
  await using mesh = await start(400, { maxActive: 64 });
  const tooMany = { code: "MESH_TOO_MANY_AGENTS" };
  await expect(mesh.all("counter", { at: "in 1s" }).add()).rejects.toMatchObject(tooMany);
  expect(await mesh.get("boss", "b").addAll()).toBe(400);
  const result = await mesh.all("counter").add();
  expect(result).toMatchObject({ selected: 400, ready: 400, skipped: 0, coverage: 1 });
  expect([...result.values].filter(([, count]) => count !== 3)).toEqual([["k0", 4]]);
});

test("a client's all beyond its limit calls no agent", async () => {
  await using mesh = await start(3, { clients: { limits: { maxSelected: 2 } } });
  const limited = await mesh.connect();
  await expect(limited.all("counter").add()).rejects.toMatchObject({
    code: "MESH_TOO_MANY_AGENTS",
    message: expect.stringContaining("limits.maxSelected"),
  });
  const { values } = await limited.all("counter", { where: { count: 1 } }).add();
  expect(Object.fromEntries(values)).toEqual({ k1: 2, k2: 2 });
});

test("every refuses a period in which its agents would unload", async () => {
  await using mesh = await start(1);
  expect(() => mesh.every("counter", 60_000)).toThrow(/periodMs.*idleMs of counter/);
  const ticker = mesh.every("counter", 59_999).add();
  await mesh.advance(300_000);
  await ticker.stop();
  expect(await mesh.get("counter", "k0").add()).toBe(8);
});
