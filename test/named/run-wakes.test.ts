import { expect, test, vi } from "vitest";
import { signal } from "../../dist/index.js";
import { start } from "../support/runs.ts";

/** Holds back the store's reads of `job:a` until the returned function is called. */
function hold(store, method) {
  const original = store[method].bind(store);
  let release = () => {};
  const released = new Promise<void>((resolve) => (release = resolve));
  vi.spyOn(store, method).mockImplementation((...args) =>
    JSON.stringify(args).includes("job:a")
      ? released.then(() => original(...args))
      : original(...args),
  );
  return release;
}

/** Crashes a waiting run. The index wakes its agent while the record loads, and the timer while the history does. */
async function wokenTwice(wait, beforeCrash = async (_) => {}) {
  const work = async (ctx, step) => {
    await step("reserve");
    await wait(ctx);
    await step("ship");
    return "done";
  };
  const started = await start(work, { definition: { signals: { paid: signal() } } });
  const { mesh, oneWay } = started;
  await oneWay.work();
  await mesh.advance(500);
  await mesh.named.flush();
  await beforeCrash(started);
  await mesh.advance(5000);
  const releases = ["load", "rows"].map((method) => hold(mesh.named.store, method));
  await mesh.crash();
  for (const release of releases) {
    await mesh.advance(200);
    release();
  }
  await mesh.advance(20_000);
  return started;
}

test.each([
  ["sleep", (ctx) => ctx.sleep(600_000)],
  ["signal", (ctx) => ctx.receive("paid")],
])("a run that waits for a %s is not stalled by its wakes after a crash", async (what, wait) => {
  const { mesh, job, log, runs } = await wokenTwice(wait);
  expect(mesh.status().stalled).toBeUndefined();
  if (what === "signal") await job.paid();
  await mesh.advance(600_000);
  expect([await job.result(), log, await runs()]).toEqual(["done", ["reserve", "ship"], []]);
});

test("a call behind a resumed run is reported without the wakes, and runs later", async () => {
  const { mesh, job, log } = await wokenTwice(
    (ctx) => ctx.receive("paid"),
    ({ oneWay }) => oneWay.work(),
  );
  expect(mesh.status().stalled.agents).toMatchObject([{ address: "job:a", messages: 1 }]);
  await job.paid();
  await mesh.advance(1000);
  expect(log).toEqual(["reserve", "ship", "reserve"]);
});
