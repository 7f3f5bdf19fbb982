// A replay has the same state and rows as an undisturbed run, also of a tool that has failed.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { defineKind, event, table } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { tool } from "../support/runs.ts";

const fail = () => Promise.reject(new Error("wrong PIN"));
let effects = 0;

const FLOWS = {
  "a failed tool": (ctx) =>
    tool(ctx, "check", async () => {
      ctx.state.tries++;
      ctx.tables.log.set("attempt", ++effects);
      await fail();
    }),
  async "a failed tool between the action's own changes"(ctx) {
    const { cart } = ctx.state;
    cart.push("before");
    const check = () => fail(cart.push({ effect: ++effects }));
    await tool(ctx, "check", check).catch(() => cart.push("after"));
  },
  "a failed tool inside another": (ctx) =>
    tool(ctx, "outer", () =>
      tool(ctx, "inner", () => fail(ctx.state.cart.push(++effects))).catch(() => {}),
    ),
  "a cancelled tool": (ctx) =>
    tool(ctx, "wait", () => {
      ctx.state.tries += ++effects;
      return ctx.sleep(2000);
    }),
  "a parallel tool with an earlier reference"(ctx) {
    const { cart } = ctx.state;
    return Promise.all([
      ctx.step("look up", async () => ++effects),
      tool(ctx, "add", async () => cart.push("x")),
    ]);
  },
};

const shop = defineKind({
  state: () => ({ tries: 0, cart: [] }),
  tables: { log: table() },
  events: { declined: event() },
  actions: {
    async run(ctx, flow) {
      await FLOWS[flow](ctx).catch(() => {});
      await ctx.sleep(5000);
    },
    async replace(ctx, before, after) {
      ctx.state = before;
      const replace = () => fail(Object.assign(ctx, { state: after }));
      await tool(ctx, "replace", replace).catch(() => {});
      await ctx.sleep(5000);
    },
    async decline(ctx) {
      const reminder = ctx.schedule.after(60_000, "note", "cancelled");
      const check = () => {
        effects++;
        ctx.emit("declined", { tries: 1 }, { to: () => true, at: "in 1s" });
        ctx.emit("declined", { tries: 0 }, { to: () => false });
        ctx.get("shop", ctx.key, { oneWay: true }).note("sent");
        ctx.get("shop", ctx.key, { oneWay: true }).note("large", "x".repeat(2_000_000));
        ctx.schedule.cancel(reminder);
        ctx.schedule.after(30_000, "note", "scheduled");
        return fail();
      };
      await tool(ctx, "check", check).catch(() => {});
      ctx.emit("declined", { tries: 2 });
      await ctx.sleep(5000);
    },
    note: (ctx, text, more = "") => void ctx.state.cart.push(`${text} ${more.length}`),
    cancel: { interrupts: true, run: () => {} },
    read: async (ctx) => ({ state: ctx.state, rows: await ctx.tables.log.list() }),
  },
});

test.each(Object.keys(FLOWS))("a crash keeps the changes of %s", async (flow) => {
  await using mesh = await testMesh({ kinds: { shop }, log: "silent" });
  const outcomes = [];
  for (const key of ["calm", "crashed"]) {
    effects = 0;
    await mesh.get("shop", key, { oneWay: true }).run(flow);
    await mesh.advance(500);
    if (flow.includes("cancelled")) await mesh.get("shop", key, { oneWay: true }).cancel();
    await mesh.advance(500);
    if (key === "crashed") await mesh.crash();
    await mesh.advance(10_000);
    outcomes.push({ ...(await mesh.get("shop", key).read()), effects });
  }
  expect(outcomes[0].state).not.toEqual({ tries: 0, cart: [] });
  expect(outcomes[1]).toEqual({ ...outcomes[0], effects: 1 });
});

test("a replay sends, emits and schedules what a failed tool has", async () => {
  await using mesh = await testMesh({ kinds: { shop }, log: "silent" });
  const heard = [];
  effects = 0;
  await mesh.subscribe("shop", "a", { declined: ({ tries }) => void heard.push(tries) });
  await mesh.get("shop", "a", { oneWay: true }).decline();
  await mesh.advance(1000);
  await mesh.kill("worker-1");
  await mesh.kill("worker-2");
  await mesh.advance(120_000);
  const { state } = await mesh.get("shop", "a").read();
  expect([state.cart, heard, effects]).toEqual([
    ["sent 0", "large 2000000", "scheduled 0"],
    [1, 2],
    1,
  ]);
});

test("a failed tool may replace any state by any other", async () => {
  await using mesh = await testMesh({ kinds: { shop }, log: "silent" });
  const key = fc.constantFrom("a", "b", "c");
  const state = fc.anything({ key, maxDepth: 3, withMap: true, values: [fc.nat(3), key] });
  const pairs = await fc.sample(fc.tuple(state, state), { numRuns: 200 });
  for (const [i, pair] of pairs.entries())
    await mesh.get("shop", `${i}`, { oneWay: true }).replace(...pair);
  await mesh.advance(500);
  await mesh.crash();
  await mesh.advance(10_000);
  for (const [i, [before, after]] of pairs.entries())
    expect([before, (await mesh.get("shop", `${i}`).read()).state]).toEqual([before, after]);
});
