import { expect, test } from "vitest";
import { defineKind, signal } from "../../dist/index.js";
import { start } from "../support/runs.ts";

const forever = () => new Promise(() => {});
const slow = defineKind({ state: () => ({}), actions: { hang: forever } });

async function waitsFor(work) {
  const options = {
    definition: { signals: { paid: signal() } },
    kinds: { slow },
    llm: { script: () => "hello" },
  };
  const { mesh, oneWay } = await start(work, options);
  await oneWay.work();
  await mesh.advance(500);
  return (await mesh.why("job:a")).current.waitsFor;
}

test.each([
  ["step", (_, step) => step("quick")],
  ["step with a long name", (_, step) => step("n".repeat(200))],
  ["model", (ctx, step) => step("quick").then(() => ctx.llm.complete("Hi."))],
  ["step's model", (ctx, step) => step("ask", () => ctx.llm.complete("Hi."))],
  ["sleep", (ctx) => ctx.sleep(10)],
  ["wait for a signal", (ctx) => ctx.receive("paid", { timeoutMs: 10 })],
  ["call", (ctx) => ctx.get("account", "b").debit(1)],
  ["call of all", (ctx) => ctx.all("account").look()],
])("a run is not said to wait for a %s that has ended", async (_, first) => {
  expect(await waitsFor((ctx, step) => first(ctx, step).then(forever))).toBeUndefined();
});

test.each([
  ['step "slow"', (_, step) => Promise.all([step("slow", forever), step("quick")])],
  ['step "outer"', (_, step) => step("outer", () => step("quick").then(forever))],
  ["slow:b", (ctx, step) => step("quick").then(() => ctx.get(slow, "b").hang())],
  ["my lock", (ctx, step) => step("quick", () => ctx.waitsFor("my lock")).then(forever)],
])("after a quick step, a run is said to wait for %s", async (label, work) => {
  expect(await waitsFor(work)).toContain(label);
});
