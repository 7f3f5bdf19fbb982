import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Mesh } from "../../index.ts";
import { growNursery, growth } from "../capacity/memory-growth.ts";
import { type Bench, type Measured, parameter, percentile } from "../harness/harness.ts";
import { startMesh } from "../harness/mesh.ts";

/*
 *   main ══ background tells, ten times the heartbeats of 30,000 agents ══▶ agents of all workers
 *        ── an urgent ask each 10 ms ──▶ one of them, which must not wait behind the flood
 *
 * Before it the same at the baseline itself: what an urgent ask normally takes.
 */
const SECTORS = parameter("flood sectors", { smoke: 2, full: 100 });
const CLUSTERS = parameter("flood clusters a sector", { smoke: 2, full: 10 });
const AGENTS = parameter("flood agents a cluster", { smoke: 5, full: 30 });
/** 6,000 heartbeats a second are the baseline of 30,000 agents. */
const PER_MS = parameter("flood messages a ms", { smoke: 5, full: 60 });
const WARM_MS = parameter("flood warm-up ms", { smoke: 50, full: 10_000 });
/** The flood as a multiple of the baseline. */
const TIMES = 10;
const NORMAL_MS = parameter("flood ms at the baseline before it", { smoke: 300, full: 60_000 });
const FLOOD_MS = parameter("flood ms", { smoke: 300, full: 60_000 });
const ASK_EACH_MS = 10;
const SAMPLE_EACH_MS = parameter("flood ms between looks at memory", { smoke: 50, full: 1_000 });
const LIMIT_MS = 30_000;

/** Results at one rate of background tells. */
interface Load {
  readonly told: number;
  /** Latency of each urgent ask after the warm-up. */
  readonly controlMs: Float64Array;
}

/** Sends `perMs` tells per ms, and meanwhile sends urgent asks to one agent after another. */
async function load(mesh: Mesh, perMs: number, forMs: number): Promise<Load> {
  const agents = mesh.select("all");
  const startMs = performance.now();
  const endMs = startMs + WARM_MS + forMs;
  let told = 0;
  const tell = async (): Promise<void> => {
    for (let ms = startMs; ms < endMs; ms = performance.now()) {
      const due = (ms - startMs) * perMs;
      for (; told < due; told++) mesh.tell(agents[told % agents.length], told, { priority: 0 });
      await sleep(1);
    }
  };
  const controlMs: number[] = [];
  const control = async (): Promise<void> => {
    for (let i = 0; performance.now() < endMs; i++) {
      const askedMs = performance.now();
      const agent = agents[(i * 7919) % agents.length];
      const answer = await mesh.ask(agent, i, { priority: 3, timeoutMs: LIMIT_MS });
      assert.equal(answer.state === 1 && answer.value, i);
      if (askedMs > startMs + WARM_MS) controlMs.push(performance.now() - askedMs);
      await sleep(ASK_EACH_MS);
    }
  };
  await Promise.all([tell(), control()]);
  return { told, controlMs: Float64Array.from(controlMs) };
}

async function ours(measured: Measured): Promise<void> {
  await using mesh = await startMesh("agents/agent-echo", {
    topology: { sectors: SECTORS, clustersPerSector: CLUSTERS, agentsPerCluster: AGENTS },
  });
  growNursery();
  const normal = await load(mesh, PER_MS / TIMES, NORMAL_MS);
  const rss: number[] = [];
  const endMs = performance.now() + WARM_MS + FLOOD_MS;
  const memory = async (): Promise<void> => {
    await sleep(WARM_MS);
    for (; performance.now() < endMs; await sleep(SAMPLE_EACH_MS))
      rss.push(process.memoryUsage.rss());
  };
  const [flooded] = await Promise.all([load(mesh, PER_MS, FLOOD_MS), memory()]);
  const told = normal.told + flooded.told;
  const restMs = performance.now() + LIMIT_MS;
  while (mesh.status().messages.accepted < told && performance.now() < restMs) await sleep(5);
  const { messages, lost } = mesh.status();
  assert.ok(messages.accepted >= told, `${messages.accepted} of ${told} accepted`);
  const [normalMs, floodedMs] = [normal, flooded].map((each) => percentile(each.controlMs, 0.99));
  measured("tellsPerS", (flooded.told * 1000) / (WARM_MS + FLOOD_MS));
  measured("controlMs.p50", percentile(flooded.controlMs, 0.5));
  measured("controlMs.p99", floodedMs);
  measured("controlMs.p99.normal", normalMs);
  measured("controlMs.p99.times", floodedMs / normalMs);
  measured("rssGrowth", growth(rss) * 100);
  measured("lost", lost);
}

export const flood: Bench = {
  name: "flood",
  question: "At ten times the baseline load, does memory stay flat and do urgent asks stay fast?",
  metrics: {
    tellsPerS: { unit: "1/s", better: "more" },
    "controlMs.p50": { unit: "ms", better: "less" },
    "controlMs.p99": { unit: "ms", better: "less", goal: 50 },
    "controlMs.p99.normal": { unit: "ms", better: "less" },
    "controlMs.p99.times": { unit: "1", better: "less", goal: 2 },
    rssGrowth: { unit: "%", better: "less", goal: 10 },
    lost: { unit: "1", better: "less", goal: 0 },
  },
  ours,
  peers: {},
};
