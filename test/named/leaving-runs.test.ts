// A subscription ends although its agent's run sleeps.
import { expect, test } from "vitest";
import { start } from "../support/runs.ts";

test.each([
  ["has not begun its sleep", 100],
  ["sleeps", 1000],
  ["is suspended", 15_000],
])("close() does not wait for a run that %s", async (_, closeMs) => {
  const work = async (ctx) => {
    ctx.emit("said", "before");
    await ctx.sleep(500);
    await ctx.sleep(60_000);
    ctx.emit("said", "after");
  };
  const { mesh, oneWay } = await start(work, {
    definition: { idleMs: closeMs > 1000 ? 2000 : 60_000 },
  });
  const heard = [];
  const subscribe = (name) =>
    mesh.subscribe("job", "a", { said: (text) => heard.push(`${name} ${text}`) });
  const first = await subscribe("first");
  await oneWay.work();
  await mesh.advance(closeMs);
  const sinceMs = mesh.nowMs;
  await first.close();
  expect(mesh.nowMs - sinceMs).toBeLessThan(1000);

  await mesh.advance(1000);
  await subscribe("second");
  await mesh.advance(70_000);
  expect(heard).toEqual(["second before", "second after"]);
});
