// A retry reuses finished steps and calls, so it fails if the data that they were based on has changed.
import { randomUUID } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { defineKind, refuse } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { account, start } from "../support/runs.ts";

const HOUR_MS = 3_600_000;

/** A cart whose scheduled checkout runs `charge`, and whose shipment fails once. `change` comes before the retry. */
async function retried(charge, change, state = () => ({ total: 10, views: 0, status: "new" })) {
  const shipments = [];
  const cart = defineKind({
    state,
    actions: {
      order: (ctx) => void ctx.schedule.after(0, "checkOut"),
      change: (ctx) => void change(ctx.state),
      async checkOut(ctx) {
        await charge(ctx);
        await ctx.step("ship", () => shipments.push(ctx.state.total) === 1 && refuse("BUSY"));
      },
    },
  });
  const mesh = await testMesh({ kinds: { cart, account }, log: "silent" });
  onTestFinished(() => mesh.stop());
  await mesh.get("cart", "a").order();
  await mesh.advance(100);
  await mesh.get("cart", "a").change();
  await mesh.advance(HOUR_MS);
  return { mesh, shipments, runs: () => mesh.named.runs.list() };
}

const grow = (state) => (state.total += 900);
const CHARGES = {
  "before its step": (ctx) => {
    const { total } = ctx.state;
    return ctx.step("charge", () => total);
  },
  "inside its step": (ctx) => ctx.step("charge", () => ctx.state.total),
  "through an earlier reference, after an await": (ctx) => {
    const { state } = ctx;
    return ctx.step("charge", () => ctx.sleep(5).then(() => state.total));
  },
  "inside an inner step": (ctx) =>
    ctx.step("charge", () => ctx.step("card", () => ctx.state.total)),
  "as part of the whole state": (ctx) => ctx.step("charge", () => JSON.stringify(ctx.state)),
};

test.each(Object.keys(CHARGES))(
  "a retry fails if a field has changed that it read %s",
  async (name) => {
    const { shipments, runs } = await retried(CHARGES[name], grow);
    expect(shipments).toEqual([10]);
    const error = expect.stringMatching(/"total" has changed.*"charge"/);
    expect(await runs()).toMatchObject([{ status: "failed", error }]);
  },
);

test.each(Object.keys(CHARGES).slice(0, -1))(
  "another field may change, for a read %s",
  async (name) => {
    const { shipments, runs } = await retried(CHARGES[name], (state) => state.views++);
    expect([shipments, await runs()]).toEqual([[10, 10], []]);
  },
);

test("a field may change that is read only after the last finished step", async () => {
  const charge = (ctx) => ctx.step("charge", () => 0).then(() => ctx.state.total);
  const { shipments, runs } = await retried(charge, grow);
  expect([shipments, await runs()]).toEqual([[10, 910], []]);
});

test("a field may change that the run overwrites before it reads it", async () => {
  const charge = (ctx) => {
    ctx.state.status = "paying";
    return ctx.step("charge", () => ctx.state.status);
  };
  const { runs } = await retried(charge, (state) => (state.status = "seen"));
  expect(await runs()).toEqual([]);
});

test.each([
  ["added", (state) => (state.coupon = 5), (ctx) => ctx.state.coupon, '"coupon"'],
  ["deleted", (state) => delete state.total, (ctx) => ctx.state.total, '"total"'],
])("a retry fails if a field that it read was %s", async (_, change, read, field) => {
  const charge = (ctx) => {
    const value = read(ctx);
    return ctx.step("charge", () => value);
  };
  const { runs } = await retried(charge, change);
  expect(await runs()).toMatchObject([{ error: expect.stringContaining(field) }]);
});

test("a state that is a list counts as one field", async () => {
  const charge = (ctx) => ctx.step("charge", () => ctx.state.length);
  const { runs } = await retried(
    charge,
    (state) => state.push(2),
    () => [1],
  );
  expect(await runs()).toMatchObject([{ error: expect.stringContaining("its state has changed") }]);
});

test.each([
  ["ctx.get", (ctx) => ctx.get(account, "b").debit(ctx.state.total)],
  ["ctx.all", (ctx) => ctx.all(account).debit(ctx.state.total)],
])("a retry fails if a finished call through %s now has other arguments", async (_, charge) => {
  const { shipments, runs } = await retried(charge, grow);
  expect(shipments).toEqual([10]);
  expect(await runs()).toMatchObject([{ error: expect.stringContaining("other arguments") }]);
});

test.each([
  ["field", CHARGES["inside its step"]],
  ["argument", (ctx) => ctx.get(account, "b").debit(ctx.state.total)],
])("only the command `runs replay` accepts a changed %s", async (_, charge) => {
  const { mesh, shipments, runs } = await retried(charge, grow);
  await mesh.crash();
  await mesh.deadLetters.replayAll();
  await mesh.advance(HOUR_MS);
  expect(shipments).toEqual([10]);
  const [{ agent, id }] = await runs();
  await mesh.named.runs.replay(agent, id);
  await mesh.advance(HOUR_MS);
  expect([shipments, await runs(), await mesh.deadLetters.list()]).toEqual([[10, 910], [], []]);
});

test("a replay gets the first output of its schema, as it was before the action changed it", async () => {
  const seen = [];
  let isValid = true;
  const input = z
    .object({ id: z.string().default(() => randomUUID()), items: z.array(z.string()) })
    .refine(() => isValid);
  async function run(ctx, { id, items }) {
    items.push("gift");
    seen.push([id, ...items]);
    await ctx.sleep(HOUR_MS);
  }
  const { mesh, oneWay, runs } = await start(() => {}, {
    definition: { actions: { place: { input, run } } },
  });
  await oneWay.place({ items: ["tea"] });
  await mesh.advance(1000);
  isValid = false;
  await mesh.crash();
  await mesh.advance(2 * HOUR_MS);
  expect(seen.length).toBeGreaterThan(1);
  for (const each of seen) expect(each).toEqual([seen[0][0], "tea", "gift"]);
  expect(await runs()).toEqual([]);
});

test.each([
  [60_000, 1],
  [24 * HOUR_MS, 1],
  [59_000, 0],
])("a call every %i ms that fails once leaves %i dead letters", async (periodMs, letters) => {
  let [tries, payments] = [0, 0];
  const actions = { begin: (ctx) => void ctx.schedule.every(periodMs, "work") };
  const pay = (_, step) => step("pay", () => (++tries === 2 ? refuse("DOWN") : ++payments));
  const { mesh, job } = await start(pay, { definition: { actions } });
  await job.begin();
  await mesh.advance(3.5 * periodMs);
  expect([payments, (await mesh.deadLetters.list()).length]).toEqual([2, letters]);
  await mesh.deadLetters.replayAll();
  await mesh.advance(100);
  expect(payments).toBe(2 + letters);
});

test("one cancel ends a retry that has differed, and its key does not charge again", async () => {
  const charges = [];
  const cart = defineKind({
    state: () => ({ total: 10 }),
    actions: {
      grow: (ctx) => void grow(ctx.state),
      async checkOut(ctx) {
        await ctx.step("charge", ({ id }) => charges.push([id, ctx.state.total]));
        await ctx.step("ship", () => charges.length === 1 && refuse("BUSY"));
      },
    },
  });
  await using mesh = await testMesh({ kinds: { cart }, log: "silent" });
  const checkOut = (idempotencyKey) => mesh.get("cart", "a", { idempotencyKey }).checkOut();
  await expect(checkOut("k")).rejects.toMatchObject({ code: "BUSY" });
  await mesh.get("cart", "a").grow();
  await expect(checkOut("k")).rejects.toMatchObject({ code: "MESH_REPLAY_DIFFERS" });
  const [{ agent, id }] = await mesh.named.runs.list();
  await mesh.named.runs.cancel(agent, id);
  await mesh.advance(1000);
  expect([await mesh.named.runs.list(), await mesh.deadLetters.list()]).toEqual([[], []]);

  await mesh.crash();
  await expect(checkOut("k")).rejects.toThrow("use a new idempotencyKey");
  await checkOut("other");
  expect(charges.map(([, total]) => total)).toEqual([10, 910]);
  expect(charges[1][0]).not.toBe(charges[0][0]);
});
