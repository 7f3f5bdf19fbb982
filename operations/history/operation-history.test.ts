import { assert, test } from "vitest";
import type { ThreadView } from "../../actors/thread/memory.ts";
import { PlaceDepartures } from "../../base/coordination/registry/place-departures.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { ROW_FLOATS } from "../../mailbox/operation-frame.ts";
import type { Gather } from "../orchestrator/gather.ts";
import { SectorShare } from "../orchestrator/gather.ts";
import type { GatherWatcher, ScatterGather } from "../orchestrator/scatter-gather.ts";
import { MAX_ROW_BYTES, operationHistory } from "./operation-history.ts";

const topology = createTopology({ sectors: 1, clustersPerSector: 100, agentsPerCluster: 1_000 });
const watchers: GatherWatcher[] = [];
const gathers = {
  all: [],
  watch: (watcher: GatherWatcher) => watchers.push(watcher),
  gateOf: () => ({ openedMs: 0, confirmed: 0 }),
};

/** An operation over all agents, with a row for each. */
function gatherOf(operation: number): Gather {
  const share = new SectorShare(0, topology.agentsPerSector);
  share.addAll(topology.agentsPerSector);
  share.rows = new Float32Array(topology.agentsPerSector * ROW_FLOATS);
  share.arrivedMs = 1;
  const facts = { messageId: `1-a-${operation}`, verb: "sync", strategy: "broadcast" };
  const plan = { facts, flags: 0, createdMs: 1, arrivalMs: 2 };
  return { operation, plan, shares: new Map([[0, share]]) } as unknown as Gather;
}

test("per-agent times are dropped from only the oldest operations when they exceed the byte limit", async () => {
  const view = { topology } as ThreadView;
  const clock = { nowMs: () => 3 };
  const trace = operationHistory(
    { view, departures: new PlaceDepartures(view) },
    gathers as unknown as ScatterGather,
    clock,
  );
  const bytes = topology.agents * ROW_FLOATS * 4;
  const fit = Math.floor(MAX_ROW_BYTES / bytes);
  const operations = Array.from({ length: fit + 2 }, (_, operation) => gatherOf(operation));
  for (const gather of operations) watchers[0].ended(gather, "reported");
  const traces = await Promise.all(
    operations.map(({ operation }) => trace(`1-a-${operation}`, { limit: 1 })),
  );
  const known = traces.map(({ agentTimes }) => agentTimes);
  assert.deepEqual(
    known,
    known.map((_, i) => i >= 2),
  );
  const [path] = traces[0].paths;
  assert.equal(path.sector.arrivedMs, 1);
  // A result that a caller holds keeps its own times.
  const [share] = operations[0].shares.values();
  assert.isDefined(share.rows);
});
