// An awaited call takes effect once, also in an action without steps.
import { expect, test } from "vitest";
import { account, start } from "../support/runs.ts";

const CALLS = {
  "ctx.get": (ctx) => ctx.get(account, "b").debit(30),
  "ctx.all": (ctx) => ctx.all(account).debit(30),
  "ctx.delegate": (ctx) => ctx.delegate(account).debit(30),
  "a task": (ctx) => ctx.delegate(["account", "debit", 30], { to: "account:*" }),
};

async function paying(call) {
  const started = await start((ctx) => call(ctx).then(() => ctx.sleep(900).then(() => "paid")), {
    workers: 1,
  });
  await started.mesh.get("account", "b").debit(0.5);
  const outcome = started.job.work().catch(({ code }) => code);
  await started.mesh.advance(500);
  return { ...started, outcome };
}

test.each(
  Object.keys(CALLS).flatMap((name) => [
    [name, "crashWorker"],
    [name, "crash"],
  ]),
)("through %s, with a %s after it", async (name, fault) => {
  const { mesh, job, balance, outcome } = await paying(CALLS[name]);
  await mesh[fault]();
  await mesh.advance(10_000);
  expect(await outcome).toBe(fault === "crash" ? "MESH_STOPPED" : "paid");
  expect([await job.result(), await balance()]).toEqual(["paid", 69.5]);
});

test.each([
  ["ctx.get", (ctx) => ctx.get(account, "b").balance()],
  ["ctx.all", (ctx) => ctx.all(account).balance()],
])("a read through %s stores no run", async (_, read) => {
  const { runs } = await paying(read);
  expect(await runs()).toEqual([]);
});
