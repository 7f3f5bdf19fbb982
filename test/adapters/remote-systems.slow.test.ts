// What `ctx.remote` changes in status, delegation, forecasts and results.
import { expect, test } from "vitest";
import { createMesh, readyValue } from "../support/mesh.ts";

const at = (agent: number): string => `sector-1/cluster-1/agent-${agent}`;

async function start(...settings: object[]) {
  const mesh = await createMesh({
    agent: new URL("../agents/device-agent.mjs", import.meta.url),
    topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: settings.length },
    log: "silent",
  });
  for (const [index, setting] of settings.entries()) await mesh.ask(at(index + 1), setting);
  return mesh;
}

test("an absent agent is offline, gets no task, and is skipped until it is back", async () => {
  await using mesh = await start({ presence: "absent" }, { presence: "unconfirmed" }, {});
  expect(mesh.status().agents).toMatchObject({ total: 3, active: 1, offline: 2 });
  expect(mesh.agents({ state: "offline" }).map(({ agentId }) => agentId)).toEqual([at(1), at(2)]);
  const tasks = await Promise.all([1, 2, 3, 4].map(() => mesh.delegate(null)));
  expect(tasks.map(({ agent }) => agent)).toEqual([at(3), at(3), at(3), at(3)]);
  const forecast = await mesh.forecast({ payload: null, at: "in 5s" });
  expect(forecast).toMatchObject({ scheduled: 2, skippedBy: { offline: 1 } });
  expect(forecast.expectedReady).toBeLessThanOrEqual(1);
  const counts = { selected: 3, ready: 2, skippedBy: { offline: 1 } };
  expect(await mesh.cascade({ payload: null, at: "in 300ms" }, { windowMs: 5000 })).toMatchObject(
    counts,
  );
  expect(await mesh.scatterGather({ payload: null, at: "now" })).toMatchObject(counts);
  await mesh.ask(at(3), { presence: "absent" });
  expect((await mesh.delegate(null)).agent).toBe(at(2));
  await mesh.ask(at(1), { presence: "present" });
  expect((await mesh.delegate(null)).agent).toBe(at(1));
  expect(mesh.status().restarts.agents).toBe(0);
});

test("only a reported act counts, at its reported time", async () => {
  const reports = [7, -80, "none", "not at all", "never"];
  await using mesh = await start(...reports.map((report) => ({ report })));
  const result = await mesh.cascade({ payload: null, at: "in 500ms" }, { windowMs: 1500 });
  expect([...result.outcomes()].map(({ state, actErrorMs }) => [state, actErrorMs])).toEqual([
    [1, 7],
    [1, -80],
    [1, undefined],
    [1, undefined],
    [0, undefined],
  ]);
  expect(result.acting).toMatchObject({ count: 2, within50: 0.5 });
  expect(readyValue(await mesh.ask(at(4), null))).toMatchObject({ acts: 0 });
});

test("each agent has its own clock and remote queue", async () => {
  await using mesh = await start({ aheadMs: 3000, queueDepth: 9 }, { aheadMs: -2000 });
  const { clock, impedance } = await mesh.inspect(at(1));
  expect(clock?.offsetMs).toBeCloseTo(3000, 1);
  expect(impedance.currentQueueDepth).toBe(9);
  const options = { answers: true, windowMs: 5000 };
  const result = await mesh.scatterGather({ payload: null, at: "in 1s" }, options);
  const told = [...result.outcomes()].map(({ value }) => value.localArrivalMs - result.arrivalMs);
  expect(Math.round(told[0] - told[1])).toBe(5000);
  // Each thread converts T to a date by its own reading of the wall clock, which a busy machine may delay.
  expect(told[0]).toBeCloseTo(3000, -2);
});
