// The latency KPI leaves out the wait for a T that the caller chose, and nothing else.
import { expect, test } from "vitest";
import { defineAgent, meshMetrics, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

/** Ten lamps that need `prepareMs` to be READY. */
function town({ prepareMs = 0, ...options } = {}) {
  const lamp = defineAgent({
    init: () => ({}),
    receive: (_, __, ctx) => ctx.timers.sleep(prepareMs).then(() => ready()),
    act() {},
  });
  const tree = { cabinet: { agents: { lamp: 10 } } };
  return testMesh({ agent: { lamp }, tree, log: "silent", ...options });
}

async function cascade(mesh, at, options) {
  const result = mesh.cascade({ payload: "on", at }, options);
  await mesh.advance(120_000);
  return result;
}

test.each(["wave", "parallel", "priority-first"])(
  "a punctual cascade meets the target in every report: %s",
  async (strategy) => {
    await using mesh = await town();
    await cascade(mesh, "in 10s", { strategy });
    await cascade(mesh, new Date(mesh.wallMs + 90_000), { strategy });
    const kpis = mesh.kpis();
    for (const period of [kpis, kpis.lastHour, ...kpis.operations])
      expect(period.cascadeLatencyP95.met).toBe(true);
    expect(kpis.cascadeLatencyP95.count).toBe(2);
    expect(await meshMetrics(mesh)).toContain('mesh_kpi_met{kpi="cascade_latency_p95"} 1');
  },
);

test("a quorum that is READY long after the chosen T misses the target", async () => {
  await using mesh = await town({ prepareMs: 14_000 });
  await cascade(mesh, "in 10s", { strategy: "parallel", windowMs: 60_000 });
  const { cascadeLatencyP95, missed } = mesh.kpis().lastHour;
  expect(cascadeLatencyP95.value).toBeGreaterThanOrEqual(4_000);
  expect(missed).toContain("cascadeLatencyP95");
});

test("the wait for a T that the mesh chose counts", async () => {
  await using mesh = await town({ prepareMs: 3_000 });
  const options = { strategy: "parallel", windowMs: 20_000 };
  await cascade(mesh, "now", options);
  await cascade(mesh, "earliest-quorum", options);
  expect(mesh.kpis().operations[0].cascadeLatencyP95.value).toBeGreaterThanOrEqual(2_900);
});

test("the phases after the chosen T count, because the mesh chooses their T", async () => {
  const tree = {
    cabinet: { agents: { lamp: 2 } },
    depot: { agents: { lamp: { count: 2, class: "CLASS_D_GPU" } } },
  };
  await using mesh = await town({ tree, prepareMs: 3_000 });
  const options = { strategy: "priority-first", windowMs: 20_000 };
  await cascade(mesh, "now", options);
  const { phases } = await cascade(mesh, "in 30s", options);
  expect(phases).toHaveLength(2);
  expect(mesh.kpis().operations[0].cascadeLatencyP95.value).toBeGreaterThanOrEqual(2_900);
});
