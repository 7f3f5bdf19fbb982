import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { growNursery, growth } from "../capacity/memory-growth.ts";
import { type Bench, type Measured, parameter, percentile } from "../harness/harness.ts";
import { startMesh } from "../harness/mesh.ts";

/*
 *   main ══ priority 0 and 1 tells, several times the capacity ══▶ agents of one worker, 0.1 ms of work each
 *        ── an urgent ask each 10 ms ──▶ one of them, which must not wait behind the flood
 */
const AGENTS = parameter("overload agents a cluster", { smoke: 1, full: 10 });
/** The worker can handle ten. */
const PER_MS = parameter("overload messages a ms", { smoke: 60, full: 60 });
/** From when the first message is refused. */
const WARM_MS = parameter("overload warm-up ms", { smoke: 0, full: 10_000 });
const FLOOD_MS = parameter("overload ms", { smoke: 300, full: 60_000 });
const ASK_EACH_MS = 10;
const SAMPLE_EACH_MS = parameter("overload ms between looks at memory", { smoke: 50, full: 1_000 });
const LIMIT_MS = 30_000;

async function ours(measured: Measured): Promise<void> {
  await using mesh = await startMesh("agents/agent-busy", {
    topology: { sectors: 2, clustersPerSector: 2, agentsPerCluster: AGENTS },
    workers: 1,
  });
  const agents = mesh.select("all");
  growNursery();
  const told = [0, 0];
  const refused = [0, 0];
  let endMs = Number.POSITIVE_INFINITY;
  const startMs = performance.now();
  const flood = async (): Promise<void> => {
    for (let ms = startMs; ms < endMs; ms = performance.now()) {
      for (let due = (ms - startMs) * PER_MS - told[0] - told[1]; due > 0; due--) {
        const priority = told[0] > told[1] ? 1 : 0;
        const agent = agents[told[priority]++ % agents.length];
        if (mesh.tell(agent, 0, { priority }).status === "rejected") refused[priority]++;
      }
      await sleep(1);
    }
  };
  const flooding = flood();
  while (refused[0] === 0 && performance.now() < startMs + LIMIT_MS) await sleep(1);
  await sleep(WARM_MS);
  endMs = performance.now() + FLOOD_MS;
  const controlMs: number[] = [];
  const heap: number[] = [];
  const rss: number[] = [];
  for (let i = 0, lookMs = 0; performance.now() < endMs; i++) {
    // Between two asks, so that none waits for the collection.
    if (performance.now() >= lookMs) {
      globalThis.gc?.();
      const used = process.memoryUsage();
      heap.push(used.heapUsed + used.external);
      rss.push(used.rss);
      lookMs = performance.now() + SAMPLE_EACH_MS;
    }
    const askedMs = performance.now();
    const options = { priority: 3, timeoutMs: LIMIT_MS } as const;
    const answer = await mesh.ask(agents[i % agents.length], i, options);
    assert.equal(answer.state === 1 && answer.value, i);
    controlMs.push(performance.now() - askedMs);
    await sleep(ASK_EACH_MS);
  }
  await flooding;
  const elapsedMs = performance.now() - startMs;
  // Counts are as of the last cycle.
  await sleep(ASK_EACH_MS);
  const { messages, lost } = mesh.status();
  assert.deepEqual(messages.shed, [...refused, 0]);
  assert.ok(refused[0] > 0, `all of ${told[0]} messages of priority 0 were taken`);
  assert.ok(refused[0] >= refused[1], `refused by priority: ${refused}`);
  measured("offeredPerS", ((told[0] + told[1]) * 1000) / elapsedMs);
  measured("shed.priority0", (refused[0] / told[0]) * 100);
  measured("shed.priority1", (refused[1] / told[1]) * 100);
  measured("controlMs.p50", percentile(controlMs, 0.5));
  measured("controlMs.p99", percentile(controlMs, 0.99));
  measured("heapGrowth", growth(heap) * 100);
  measured("rssGrowth", growth(rss) * 100);
  measured("lost", lost);
  // Draining the backlog would take seconds.
  await mesh.stop({ deadlineMs: 0 });
}

export const overload: Bench = {
  name: "overload",
  question: "Under overload, is load shed, does memory stay flat and do urgent asks stay fast?",
  metrics: {
    offeredPerS: { unit: "1/s", better: "more" },
    "shed.priority0": { unit: "%", better: "less" },
    "shed.priority1": { unit: "%", better: "less" },
    "controlMs.p50": { unit: "ms", better: "less" },
    "controlMs.p99": { unit: "ms", better: "less", goal: 50 },
    heapGrowth: { unit: "%", better: "less", goal: 10 },
    rssGrowth: { unit: "%", better: "less", goal: 10 },
    lost: { unit: "1", better: "less", goal: 0 },
  },
  ours,
  peers: {},
};
