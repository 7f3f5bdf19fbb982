// The KPIs of a running mesh: the effects of operations, worker deaths and time.
import { expect, test } from "vitest";
import { until } from "../support/mesh.ts";
import { AGENTS, onlyFast, start } from "../support/punctual.ts";

test("operations, conflicts and recoveries are counted in the right categories", async () => {
  await using mesh = await start({ topology: onlyFast() });
  const fresh = mesh.kpis();
  expect(fresh.coordinationSuccessRate).toMatchObject({ value: undefined, count: 0 });
  expect(fresh.meshAvailability.target).toBe(0.999);

  const payload = { do: "work", ms: 0 };
  await mesh.scatterGather({ payload, at: "in 300ms" });
  await mesh.cascade({ payload, at: "in 300ms" });
  const detail = { type: "DATA_CONTRADICTION" };
  await mesh.scatterGather({ payload: { do: "conflict", detail }, at: "now" });
  const scored = mesh.kpis();
  expect(scored.coordinationSuccessRate).toMatchObject({ value: 2 / 3, count: 3, met: false });
  expect(scored.arrivalWindowHitRate).toMatchObject({ value: 1, count: 2 * AGENTS, met: true });
  expect(scored.impedancePredictionAccuracy.count).toBe(2 * AGENTS);
  expect(scored.conflictRate).toMatchObject({ value: 1 / 3, met: false });
  expect(scored.cascadeLatencyP95).toMatchObject({ count: 1, met: true });
  expect(scored.operations.map(({ kind }) => kind)).toEqual([
    "scatter-gather",
    "cascade",
    "scatter-gather",
  ]);
  expect(scored.hourly).toHaveLength(1);

  const back = new Promise((resolve) => mesh.on("workerBack", resolve));
  await mesh.kill("worker-1");
  await back;
  expect(mesh.kpis().recoveryTime).toMatchObject({ count: 1, met: true });
  await until("availability is measured", () => mesh.kpis().meshAvailability.value !== undefined);

  const { conflictsLastHour, lastCascadeMs } = mesh.status();
  expect(conflictsLastHour).toBe(AGENTS);
  expect(lastCascadeMs).toBeGreaterThan(0);
});

test("an agent in CONFLICT has missed T, and a cascade by priority counts once", async () => {
  await using mesh = await start();
  const detail = { type: "DATA_CONTRADICTION" };
  const payload = { do: "conflict", detail };
  const { addressed, arrival } = await mesh.scatterGather({ payload, at: "in 1s" });
  expect(arrival.count).toBe(0);
  expect(mesh.kpis().arrivalWindowHitRate).toMatchObject({ value: 0, count: addressed });
  const cascade = { payload: { do: "work", ms: 0 }, at: "now" };
  const { phases, elapsedMs } = await mesh.cascade(cascade, { strategy: "priority-first" });
  expect(phases.length).toBeGreaterThan(1);
  const { operations, cascadeLatencyP95 } = mesh.kpis();
  expect(operations.map(({ kind }) => kind)).toEqual(["cascade", "scatter-gather"]);
  expect(operations[0].elapsedMs).toBe(elapsedMs);
  expect(cascadeLatencyP95.count).toBe(1);
});

test("broadcasts, samples and delegations are counted as such", async () => {
  await using mesh = await start();
  const payload = { do: "conflict", detail: { type: "DATA_CONTRADICTION" } };
  const { addressed } = await mesh.broadcast(payload);
  await mesh.ask({ sample: 7 }, { do: "work", ms: 0 });
  const { conflictRate, operations } = mesh.kpis();
  expect(operations.map(({ kind }) => kind)).toEqual(["ask", "broadcast"]);
  expect(conflictRate).toMatchObject({ value: addressed / (addressed + 7), count: addressed + 7 });
});

test("a failed delegation is counted as a delegation too", async () => {
  await using mesh = await start();
  await mesh.delegate({ do: "work", ms: 0 });
  await expect(
    mesh.delegate({ do: "fail" }, { to: "sector-1/cluster-1/agent-1" }),
  ).rejects.toMatchObject({ code: "MESH_AGENT_FAILED" });
  expect(mesh.kpis().operations.map(({ kind }) => kind)).toEqual(["delegate", "delegate"]);
});

test("skipped agents and missed quorums show in the last hour", async () => {
  await using mesh = await start();
  mesh.route.avoid("sector-4");
  await mesh.cascade(
    { payload: { do: "conflict", detail: { type: "DATA_CONTRADICTION" } }, at: "now" },
    { strategy: "parallel" },
  );
  const { lastHour } = mesh.kpis();
  expect(lastHour.coordinationSuccessRate).toMatchObject({ value: 0, skippedShare: 0.25 });
  expect(lastHour.missed).toEqual(
    expect.arrayContaining(["coordinationSuccessRate", "conflictRate"]),
  );
});
