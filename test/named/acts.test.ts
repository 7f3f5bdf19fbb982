// At T, a worker runs the actions of its named agents back to back, and commits them afterwards.
import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const SOON = { at: "in 500ms" };

async function lamps(count: number, actions: object) {
  const lamp = defineKind({
    state: () => ({ seen: [] }),
    actions: { read: (ctx) => ctx.state.seen, ...actions },
  });
  const mesh = await testMesh({ kinds: { lamp }, workers: 1, log: "silent" });
  await Promise.all(Array.from({ length: count }, (_, i) => mesh.get("lamp", `${i}`).read()));
  return mesh;
}

test.each(["plain", "awaited", "prepared"])(
  "no %s action is committed or answered before the last one has run",
  async (action) => {
    const events: string[] = [];
    const plain = (ctx) => {
      events.push("act");
      ctx.state.seen.push(1);
      // An answer is read when its transaction commits.
      return {
        get key() {
          events.push("commit");
          return 1;
        },
      };
    };
    const prepared = { prepare: () => 0, act: plain };
    await using mesh = await lamps(600, { plain, prepared, awaited: async (ctx) => plain(ctx) });
    const result = await mesh.all("lamp", SOON)[action]();
    expect(result.ready).toBe(600);
    expect(events.lastIndexOf("act")).toBe(599);
    expect(events.indexOf("commit")).toBe(600);
    await mesh.crash();
    const { values } = await mesh.all("lamp", { stored: true }).read();
    expect([...values.values()]).toEqual(Array(600).fill([1]));
  },
);

test("an action that throws is rolled back alone, and a change after its return is discarded", async () => {
  await using mesh = await lamps(5, {
    flash(ctx) {
      const { seen } = ctx.state;
      seen.push("flash");
      queueMicrotask(() => seen.push("late"));
      if (ctx.key === "2") throw new Error("jammed");
    },
  });
  const result = await mesh.all("lamp", SOON).flash();
  expect(result).toMatchObject({ ready: 4, failed: 1 });
  expect(result.outcomes.get("2").error.message).toBe("jammed");
  const { values } = await mesh.all("lamp").read();
  for (const [key, seen] of values) expect(seen).toEqual(key === "2" ? [] : ["flash"]);
});

test("an agent that is busy at T acts when it is free, and delays no other", async () => {
  await using mesh = await lamps(3, { upload: (ctx) => ctx.sleep(300), flash: () => 1 });
  const flashed = mesh.all("lamp", SOON).flash();
  await mesh.advance(400);
  await mesh.get("lamp", "0").upload();
  const { outcomes } = await flashed;
  expect(outcomes.get("0").lateMs).toBeGreaterThan(190);
  for (const key of "12") expect(outcomes.get(key).lateMs).toBeLessThan(2);
});

test("two calls with the same T both run at each agent, one after the other", async () => {
  await using mesh = await lamps(50, { flash: (ctx, color) => ctx.state.seen.push(color) });
  const results = await Promise.all(
    ["red", "blue"].map((color) => mesh.all("lamp", SOON).flash(color)),
  );
  expect(results[0].arrivalMs).toBe(results[1].arrivalMs);
  expect(results.map(({ ready }) => ready)).toEqual([50, 50]);
  await mesh.crash();
  const { values } = await mesh.all("lamp", { stored: true }).read();
  expect([...values.values()].map((seen) => seen.sort())).toEqual(Array(50).fill(["blue", "red"]));
});

test("an action at T can call another agent of the batch, which has committed by then", async () => {
  await using mesh = await lamps(3, {
    async flash(ctx) {
      ctx.state.seen.push("flash");
      return ctx.key === "1" ? undefined : ctx.get("lamp", "1").read();
    },
  });
  const { values } = await mesh.all("lamp", SOON).flash();
  expect([values.get("0"), values.get("2")]).toEqual([["flash"], ["flash"]]);
});
