import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { start } from "../support/runs.ts";

const KEYS = ["fast", "slow"];

/** A run that books at every hotel. The slow one takes `slowMs`, and 3 s to undo its booking. */
async function booking(slowMs, optionsOf = () => ({}), before = async () => {}) {
  const events = [];
  const hotel = defineKind({
    state: () => ({ bookings: 0 }),
    actions: {
      open: (ctx) => void Object.assign(ctx.state, { isOpen: true }),
      clean: (ctx) => ctx.sleep(5000),
      bookings: { read: (ctx) => ctx.state.bookings },
      async book(ctx) {
        try {
          await ctx.sleep(ctx.key === "slow" ? slowMs : 0);
        } catch (error) {
          await ctx.sleep(3000);
          await ctx.step("undo", () => events.push("undone"));
          throw error;
        }
        return ++ctx.state.bookings;
      },
    },
  });
  const started = await start(
    async (ctx, step) => {
      const nowMs = await step("time", () => ctx.clock.nowMs());
      try {
        return (await ctx.all(hotel, optionsOf(nowMs)).book()).ready;
      } catch (error) {
        await step("refund", () => events.push("refunded"));
        return error.code;
      }
    },
    { kinds: { hotel } },
  );
  const { mesh, oneWay } = started;
  for (const key of KEYS) await mesh.get("hotel", key).open();
  await before(mesh);
  await oneWay.work();
  await mesh.advance(500);
  const bookings = () => Promise.all(KEYS.map((key) => mesh.get("hotel", key).bookings()));
  return { ...started, events, bookings };
}

const DISTURBANCES = {
  nothing: async () => {},
  "a crash": (mesh) => mesh.crash(),
  "a restart of an agent": (mesh) => mesh.restart("hotel:slow", { keepState: true }),
  "a deploy": (mesh) => mesh.redeploy(),
  async "a long freeze"(mesh) {
    await mesh.freeze();
    await mesh.advance(120_000);
    await mesh.thaw();
  },
};

test.each(Object.keys(DISTURBANCES))(
  "after %s, a run's all reaches each agent once",
  async (name) => {
    const { mesh, job, bookings } = await booking(9000);
    await DISTURBANCES[name](mesh);
    await mesh.advance(100_000);
    expect([await job.result(), await bookings()]).toEqual([2, [1, 1]]);
  },
);

test.each(Object.keys(DISTURBANCES))("after %s, so does one with a T", async (name) => {
  const { mesh, job, bookings } = await booking(100, (nowMs) => ({ at: nowMs + 1000 }));
  await DISTURBANCES[name](mesh);
  await mesh.advance(100_000);
  expect([await job.result(), await bookings()]).toEqual([2, [1, 1]]);
});

test.each(Object.keys(DISTURBANCES))(
  "after %s, a cancelled run continues only when the calls of its all have ended",
  async (name) => {
    const { mesh, job, oneWay, events, bookings } = await booking(20_000);
    await DISTURBANCES[name](mesh);
    await oneWay.cancel();
    await mesh.advance(100_000);
    expect(await job.result()).toBe("MESH_CANCELLED");
    expect([events, await bookings()]).toEqual([
      ["undone", "refunded"],
      [1, 0],
    ]);
  },
);

test.each(["nothing", "a crash"])(
  "after %s, a cancelled run's all never begins at an agent that was busy",
  async (name) => {
    const occupy = (mesh) => mesh.get("hotel", "slow", { oneWay: true }).clean();
    const { mesh, job, oneWay, events, bookings } = await booking(100, undefined, occupy);
    await DISTURBANCES[name](mesh);
    await oneWay.cancel();
    await mesh.advance(100_000);
    expect(await job.result()).toBe("MESH_CANCELLED");
    expect([events, await bookings()]).toEqual([["refunded"], [1, 0]]);
  },
);

test("the signal of a run's all ends its calls before the run continues", async () => {
  const controller = new AbortController();
  const { mesh, events, bookings } = await booking(20_000, () => ({ signal: controller.signal }));
  controller.abort();
  await mesh.advance(100_000);
  expect([events, await bookings()]).toEqual([
    ["undone", "refunded"],
    [1, 0],
  ]);
});
