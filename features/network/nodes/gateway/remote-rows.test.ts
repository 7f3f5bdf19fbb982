import { assert, test } from "vitest";
import { type ThreadView, viewMemory } from "../../../../actors/thread/memory.ts";
import { Forecasts } from "../../../../operations/orchestrator/forecasts.ts";
import { planThreads } from "../../../../test/support/two-threads.ts";
import { RemoteRows, readRows } from "./remote-rows.ts";
import { SectorMap } from "./sector-map.ts";

const TOPOLOGY = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 };
const SECTOR = 1;
const AGENT = 3;

/** A node that hosts the sector, or learns of it from another node. */
function openNode(runsSector: boolean): {
  view: ThreadView;
  rows: RemoteRows;
  leadMs: () => number;
} {
  const plan = planThreads(TOPOLOGY, 1, 1_048_576);
  const view = viewMemory(plan, 0, 1);
  const map = new SectorMap(view, plan.threads);
  map.place(SECTOR, runsSector);
  const rows = new RemoteRows(plan, view, map, () => {});
  const forecasts = new Forecasts(plan, view, []);
  return { view, rows, leadMs: () => forecasts.leadMs(AGENT, 0.5, 1, 0) };
}

test("the prediction for a remote agent includes the network latency", () => {
  const there = openNode(true);
  there.view.registry.latencyMs[AGENT] = 2;
  there.view.registry.processingMs[AGENT] = 40;
  there.view.registry.score[AGENT] = 42;
  const reported = readRows(there.view, SECTOR);
  const here = openNode(false);
  assert.isTrue(here.rows.adopt(SECTOR, reported, 0, 1));
  assert.equal(here.leadMs(), 42);
  assert.isTrue(here.rows.adopt(SECTOR, reported, 30, 2));
  assert.equal(here.leadMs(), 72);
  assert.equal(here.view.registry.score[AGENT], 72, "and others are asked rather");
});

test("a remote agent's variance, queue and past activity are reported too", () => {
  const there = openNode(true);
  const row = { processingMs: 40, processingSpreadMs: 8, drift: 0.5, queueDepth: 3, handled: 7 };
  for (const [column, value] of Object.entries(row))
    there.view.registry[column as keyof typeof row][AGENT] = value;
  const here = openNode(false);
  here.rows.adopt(SECTOR, readRows(there.view, SECTOR), 0, 1);
  const { processingSpreadMs, drift, handled } = here.view.registry;
  assert.deepEqual([processingSpreadMs[AGENT], drift[AGENT], handled[AGENT]], [8, 0.5, 7]);
  assert.equal(here.leadMs(), 160);
});
