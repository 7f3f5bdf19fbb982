// What a waiting or failed run must leave to its agent's other calls.
import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { down, start, tool } from "../support/runs.ts";

const HOUR_MS = 3_600_000;

test("a retry cancels its own scheduled calls, and none that other actions have made", async () => {
  let failures = 0;
  const fired = [];
  async function work(ctx, step) {
    const ids = [ctx.schedule.after(HOUR_MS, "fire", "the action's")];
    for (const round of [1, 2]) {
      ids.push(
        await tool(ctx, `hold ${round}`, () => ctx.schedule.after(HOUR_MS, "fire", "a tool's")),
      );
      await step(`charge ${round}`, () => failures < round && ++failures && down());
    }
    return ids.map((id) => ctx.schedule.cancel(id));
  }
  const actions = {
    remind: (ctx) => ctx.schedule.after(HOUR_MS, "fire", "reminder"),
    fire: (_, what) => void fired.push(what),
  };
  const { mesh, job, get } = await start(work, { definition: { actions } });
  const keyed = get({ idempotencyKey: "k" });
  for (let i = 0; i < 2; i++) {
    await expect(keyed.work()).rejects.toThrow("down");
    await job.remind();
    await mesh.crash();
  }
  expect(await keyed.work()).toEqual([1, 1, 1]);
  await mesh.advance(2 * HOUR_MS);
  expect(fired).toEqual(["reminder", "reminder"]);
});

const sleeper = defineKind({ actions: { nap: (ctx) => ctx.sleep(HOUR_MS) } });
const WAITS = {
  "a sleep": [(ctx) => ctx.sleep(HOUR_MS), 2000],
  "a suspended sleep": [(ctx) => ctx.sleep(HOUR_MS), 120_000],
  "a child": [(ctx) => ctx.get(sleeper, "s").nap(), 2000],
};

test.each(Object.keys(WAITS))(
  "close() does not wait for %s, and the hook follows",
  async (name) => {
    const [work, beforeMs] = WAITS[name];
    let left = 0;
    const definition = { onUnsubscribe: () => void left++ };
    const { mesh, oneWay } = await start(work, { definition, kinds: { sleeper } });
    const subscription = await mesh.subscribe("job", "a", { said() {} });
    await oneWay.work();
    await mesh.advance(beforeMs);
    const fromMs = mesh.nowMs;
    await subscription.close();
    expect([mesh.nowMs - fromMs < 3000, left]).toEqual([true, 0]);
    await mesh.advance(2 * HOUR_MS);
    expect(left).toBe(1);
  },
);

test("close() still waits for a slow step, and gets its action's events", async () => {
  const heard = [];
  async function work(ctx, step) {
    await step("slow", () =>
      ctx
        .sleep(900)
        .then(() => ctx.sleep(900))
        .then(() => ctx.sleep(900)),
    );
    ctx.emit("said", "late");
  }
  const { mesh, oneWay } = await start(work);
  const subscription = await mesh.subscribe("job", "a", { said: (text) => heard.push(text) });
  await oneWay.work();
  await subscription.close();
  expect(heard).toEqual(["late"]);
});
