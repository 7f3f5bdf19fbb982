import { expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { start } from "../support/runs.ts";

const DAY_MS = 86_400_000;

test.each([
  ["in a step", (ctx) => ctx.step("wait", () => ctx.sleep(DAY_MS)), 100],
  ["that is suspended", (ctx) => ctx.sleep(DAY_MS), 120_000],
])("a restart resets an agent with a run %s, and deletes the run", async (_, work, waitMs) => {
  const { mesh, job, oneWay, runs } = await start(work);
  await oneWay.work();
  await mesh.advance(waitMs);
  expect(await mesh.restart("job:a", { keepState: false })).toMatchObject({ statesReset: 1 });
  expect(await runs()).toEqual([]);
  await mesh.advance(2 * DAY_MS);
  expect(await job.peek()).toBe("none");
});

test.each([100, 120_000])(
  "a child whose agent is reset after %i ms does not begin again",
  async (waitMs) => {
    let charges = 0;
    const hotel = defineKind({
      state: () => ({}),
      actions: {
        async book(ctx) {
          await ctx.step("charge", () => charges++);
          await ctx.sleep(DAY_MS);
        },
      },
    });
    const { mesh, job, oneWay } = await start(
      (ctx) =>
        ctx
          .get(hotel, "h")
          .book()
          .catch(({ code }) => code),
      { kinds: { hotel } },
    );
    await oneWay.work();
    await mesh.advance(waitMs);
    await mesh.restart("hotel:h", { keepState: false });
    await mesh.advance(3 * DAY_MS);
    expect([await job.result(), charges]).toEqual(["MESH_RUN_NOT_FOUND", 1]);
  },
);
