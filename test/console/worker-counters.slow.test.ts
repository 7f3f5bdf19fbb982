// Prometheus reads any fall of a counter as a reset, and counts the whole new value as an increase.
import { expect, onTestFinished, test } from "vitest";
import { meshMetrics } from "../../dist/index.js";
import { createMesh } from "../support/mesh.ts";

const PATIENT = { timeout: 30_000 };
const ERRORS = 'mesh_action_errors_total{kind="order",action="fail"}';

/** The samples of all counters and histograms, by series. */
async function countersOf(mesh): Promise<Map<string, number>> {
  const samples = (await meshMetrics(mesh)).matchAll(
    /^(\w+_(?:total|bucket|count|sum)(?:\{.*\})?) (\S+)$/gm,
  );
  return new Map([...samples].map(([, series, value]) => [series, Number(value)]));
}

test("no counter falls when a worker is replaced, and counting continues", async () => {
  const kinds = new URL("../agents/observed-kinds.mjs", import.meta.url);
  const mesh = await createMesh({ kinds, maxActive: 64, workers: 2, trust: "all", log: "silent" });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const orders = Array.from({ length: 20 }, (_, i) => mesh.get("order", `o${i}`));
  const errors = async () => (await countersOf(mesh)).get(ERRORS);

  for (const [round, worker] of ["worker-1", "worker-2", "worker-1"].entries()) {
    await Promise.allSettled(orders.map((order) => order.fail()));
    await expect.poll(errors, PATIENT).toBe((round + 1) * orders.length);
    const before = await countersOf(mesh);
    await mesh.kill(worker);
    await expect.poll(() => mesh.status().restarts.workers, PATIENT).toBe(round + 1);
    await Promise.all(orders.map((order) => order.touch()));
    const after = await countersOf(mesh);
    const fallen = [...before].filter(([series, value]) => (after.get(series) ?? -1) < value);
    expect(fallen).toEqual([]);
    expect(after.get(ERRORS)).toBe(before.get(ERRORS));
  }
});
