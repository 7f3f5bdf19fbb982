// Schedules and tables that are too large for one record or one transaction, in virtual time.
import { expect, onTestFinished, test } from "vitest";
import { seededRandom } from "../../base/platform/clock.ts";
import { defineKind, table } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

async function start(kind, options = {}) {
  const mesh = await testMesh({ kinds: { it: defineKind(kind) }, log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  return mesh;
}

test.each([1, 2, 3])(
  "a schedule that grows and shrinks keeps each call until it runs once (seed %i)",
  async (seed) => {
    const random = seededRandom(seed);
    const upTo = (count) => Math.floor(random.next() * count);
    const mesh = await start(
      {
        state: () => ({ rung: [] }),
        idleMs: 4000,
        actions: {
          plan: (ctx, times) => times.map((atMs) => ctx.schedule.at(atMs, "ring", atMs)),
          async cancel(ctx, ids, fails) {
            for (const id of ids) ctx.schedule.cancel(id);
            await ctx.step("note", () => 1);
            if (fails) throw new Error("no");
          },
          ring: (ctx, atMs) => void ctx.state.rung.push(atMs),
          remove: (ctx) => ctx.destroy(),
          look: (ctx) => ({
            rung: ctx.state.rung,
            waiting: ctx.schedule.list().map(({ dueMs }) => dueMs),
          }),
        },
      },
      { seed },
    );
    const agent = mesh.get("it", "a");
    const planned = new Map();
    for (let i = 0; i < 40; i++) {
      const choice = upTo(10);
      if (choice < 3) {
        const times = Array.from(
          { length: upTo(25) },
          () => Math.ceil(mesh.wallMs) + 1000 + upTo(30_000),
        );
        for (const [place, id] of (await agent.plan(times)).entries())
          planned.set(id, times[place]);
      } else if (choice < 5) {
        const share = random.next() * 1.5;
        const ids = [...planned.keys()].filter(
          (id) => planned.get(id) > mesh.wallMs + 500 && random.next() < share,
        );
        if (upTo(3) === 0) await expect(agent.cancel(ids, true)).rejects.toThrow("no");
        else await agent.cancel(ids).then(() => ids.map((id) => planned.delete(id)));
      } else if (choice < 7) await mesh.advance(upTo(9000));
      else if (choice < 9) await (choice === 7 ? mesh.crash() : mesh.crashWorker("it:a"));
      else if (upTo(2) === 0) await agent.remove().then(() => planned.clear());
      const { rung, waiting } = await agent.look();
      expect([...rung, ...waiting]).toEqual([...planned.values()].sort((a, b) => a - b));
    }
    await mesh.advance(35_000);
    expect((await agent.look()).rung).toHaveLength(planned.size);
  },
);

test("an unloaded agent is loaded before its call is due, which still runs on time", async () => {
  const seen = [];
  const mesh = await start({
    state: () => ({}),
    idleMs: 10_000,
    onLoad: () => void seen.push(["loaded", mesh.wallMs]),
    actions: {
      plan: (ctx, atMs) => ctx.schedule.at(atMs, "ring"),
      ring: () => void seen.push(["rung", mesh.wallMs]),
    },
  });
  const dueMs = mesh.wallMs + 60_000;
  await mesh.get("it", "a").plan(dueMs);
  await mesh.advance(61_000);
  const seconds = seen.map(([what, atMs]) => [what, Math.round((atMs - dueMs) / 1000) + 0]);
  expect(seconds).toEqual([
    ["loaded", -60],
    ["loaded", -3],
    ["rung", 0],
  ]);
});

test.each(["nothing", "a crash", "a worker's death"])(
  "none of the many rows of a destroyed agent comes back after %s",
  async (fault) => {
    const mesh = await start({
      state: () => ({}),
      tables: { rows: table() },
      actions: {
        fill(ctx, count) {
          for (let key = 0; key < count; key++) ctx.tables.rows.set(key, count);
        },
        remove: (ctx) => ctx.destroy(),
        rows: (ctx) => ctx.tables.rows.list(),
      },
    });
    const agent = mesh.get("it", "a");
    await agent.fill(5000);
    await mesh.named.flush();
    await agent.remove();
    if (fault !== "nothing") await (fault === "a crash" ? mesh.crash() : mesh.crashWorker("it:a"));
    await agent.fill(2);
    await mesh.named.flush();
    await mesh.crash();
    expect(await agent.rows()).toEqual([
      [0, 2],
      [1, 2],
    ]);
  },
);
