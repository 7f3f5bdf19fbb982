// A member that is removed during an operation is skipped, and does not count against the quorum.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const WINDOW_MS = 60_000;

/** Three sensors. Sensor `b` learns a lead time of `leadMs`, and then takes `delay.ms` to be READY. */
async function sensors(leadMs: number, options = {}) {
  const delay = { ms: leadMs };
  const received: string[] = [];
  const acted: string[] = [];
  const sensor = defineAgent({
    init: () => ({}),
    receive(_, message, ctx) {
      const isSlow = ctx.name === "site/sensor-b";
      if (isSlow && message === "dim") received.push(ctx.name);
      return isSlow && delay.ms > 0 ? ctx.timers.sleep(delay.ms).then(() => ready()) : ready();
    },
    act(_, message, ctx) {
      if (message === "dim") acted.push(ctx.name);
    },
  });
  const tree = { site: { agents: { sensor: { max: 3 } } } };
  const mesh = await testMesh({ agent: { sensor }, tree, log: "silent", ...options });
  for (const key of ["a", "b", "c"]) await mesh.add("site/sensor", key);
  for (let n = 0; n < 10; n++)
    await mesh.cascade({ payload: "learn", at: "in 30s" }, { windowMs: WINDOW_MS });
  return { mesh, delay, received, acted };
}

test.each([
  ["before it gets the message", 0, 0, 0],
  ["while it works on the message", 15_000, 40_000, 1],
  ["when it is READY", 15_000, 0, 1],
])("a member is removed %s", async (_, leadMs, takesMs, messages) => {
  const { mesh, delay, received, acted } = await sensors(leadMs);
  delay.ms = takesMs;
  const at = mesh.wallMs + 30_000;
  const cascade = mesh.cascade({ payload: "dim", at }, { quorum: 1, windowMs: WINDOW_MS });
  await mesh.advance(leadMs === 0 ? 29_500 : 20_000);
  expect(received).toHaveLength(messages);
  await mesh.remove("sensor-b");
  expect(mesh.wallMs).toBeLessThan(at);
  const result = await cascade;
  expect(mesh.wallMs - at).toBeLessThan(1000);
  expect(acted.sort()).toEqual(["site/sensor-a", "site/sensor-c"]);
  expect(result).toMatchObject({
    ...{ status: "SUCCESS", selected: 3, addressed: 2, ready: 2 },
    ...{ transit: 0, failed: 0, conflict: 0, skipped: 1, skippedBy: { removed: 1 } },
  });
  expect([...result.outcomes()].filter(({ skipped }) => skipped)).toMatchObject([
    { address: "site/sensor-b", state: 0, reason: "removed" },
  ]);
});

test.each([
  [0, false],
  [15_000, false],
  [15_000, true],
])("a schedule has no miss; lead time: %i ms, crash: %s", async (leadMs, crashes) => {
  const schedules = { dim: { cron: "*/30 * * * *", payload: "dim", quorum: 1 } };
  const { mesh, delay, acted } = await sensors(leadMs, { schedules });
  delay.ms = 0;
  const at = Math.ceil(mesh.wallMs / 1_800_000) * 1_800_000;
  await mesh.advance(at - (leadMs === 0 ? 500 : 10_000) - mesh.wallMs);
  await mesh.remove("sensor-b");
  if (crashes) await mesh.crash();
  const ends: { result?: object }[] = [];
  mesh.on("operationEnded", (end) => ends.push(end));
  await mesh.advance(20_000);
  expect(acted.slice(-2).sort()).toEqual(["site/sensor-a", "site/sensor-c"]);
  expect(ends.at(-1)?.result).toMatchObject({ status: "SUCCESS", skippedBy: { removed: 1 } });
  expect(mesh.incidents()).toEqual([]);
});

/** Begins a priority-first cascade, and resolves in its first phase, which is that of the hub. The sensors follow. */
async function inFirstPhase(keys: readonly string[], select: string | string[] = "all") {
  const acted: string[] = [];
  const agent = defineAgent({
    init: () => ({}),
    receive(_, __, ctx) {
      acted.push(ctx.name);
      return ctx.name === "site/hub" ? ctx.timers.sleep(3000).then(() => ready()) : ready();
    },
  });
  const agents = { hub: { count: 1, class: "CLASS_D_GPU" }, sensor: { max: 3 } };
  const options = { agent: { hub: agent, sensor: agent }, tree: { site: { agents } } };
  const mesh = await testMesh({ ...options, log: "silent" });
  for (const key of keys) await mesh.add("site/sensor", key);
  const cascade = mesh.cascade(
    { payload: "dim", at: "now" },
    { strategy: "priority-first", quorum: 1, select },
  );
  cascade.catch(() => {});
  await mesh.advance(1000);
  return { mesh, cascade, sensorsOf: () => acted.filter((name) => name !== "site/hub") };
}

test("a phase whose members were all removed misses no quorum", async () => {
  const { mesh, cascade } = await inFirstPhase(["a"]);
  const missed: unknown[] = [];
  mesh.on("quorumMissed", (event) => missed.push(event));
  await mesh.remove("sensor-a");
  expect(await cascade).toMatchObject({ status: "SUCCESS", ready: 1, skippedBy: { removed: 1 } });
  expect(missed).toEqual([]);
});

test.each([["all"], [["hub", "sensor-a", "sensor-b"]]])(
  "the phases after a restart reach no later member; select: %j",
  async (select) => {
    const { mesh, sensorsOf } = await inFirstPhase(["a", "b"], select);
    await mesh.remove("sensor-b");
    await mesh.add("site/sensor", select === "all" ? "c" : "b");
    await mesh.crash();
    await mesh.advance(30_000);
    expect(sensorsOf()).toEqual(["site/sensor-a"]);
  },
);

test("the phases after a restart run although a member that they name is gone", async () => {
  const { mesh, sensorsOf } = await inFirstPhase(["a", "b"], ["hub", "sensor-a", "sensor-b"]);
  await mesh.remove("sensor-b");
  await mesh.crash();
  await mesh.advance(30_000);
  expect(sensorsOf()).toEqual(["site/sensor-a"]);
});
