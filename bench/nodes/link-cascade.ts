import assert from "node:assert/strict";
import type { Mesh } from "../../index.ts";
import type { CountMessage } from "../agents/agent-count.ts";
import {
  type Bench,
  type Measured,
  type Metric,
  parameter,
  percentile,
} from "../harness/harness.ts";
import { onTwoNodes } from "./link-nodes.ts";

/*
 *   orchestrator of node one ─┬─▶ its own sectors ───────────────┬─ gate ─▶ agents ─▶ reports
 *                             └─[ nats-server ]─▶ those of two ──┘
 */
const SECTORS = parameter("link.cascade sectors", { smoke: 4, full: 100 });
const CLUSTERS = parameter("link.cascade clusters a sector", { smoke: 3, full: 10 });
const AGENTS = parameter("link.cascade agents a cluster", { smoke: 5, full: 30 });
const ROUNDS = parameter("link.cascade rounds", { smoke: 5, full: 60 });
const WARM = 10;
/** Retries of a wave whose sectors do not confirm in time, as on a briefly slow machine. */
const MAX_TRIES = 10;

function ours(measured: Measured): Promise<void> {
  const topology = { sectors: SECTORS, clustersPerSector: CLUSTERS, agentsPerCluster: AGENTS };
  return onTwoNodes("agents/agent-count", { topology }, (mesh) => measure(mesh, measured));
}

async function measure(mesh: Mesh, measured: Measured): Promise<void> {
  const { agents } = mesh.topology;
  const cascade = async (payload: CountMessage): Promise<number> => {
    const startMs = performance.now();
    for (let tries = 1; ; tries++) {
      const result = await mesh.cascade({ payload, at: "now" }, { strategy: "wave" });
      // No agent received it, so retry. The measured time includes both attempts.
      if (result.status === "FAILED_AT_SECTOR" && tries < MAX_TRIES) continue;
      assert.deepEqual([result.status, result.ready], ["SUCCESS", agents]);
      return performance.now() - startMs;
    }
  };
  for (let round = 0; round < WARM; round++) await cascade("tick");
  const times = new Float64Array(ROUNDS);
  for (let round = 0; round < ROUNDS; round++) times[round] = await cascade("tick");
  // An agent answers CONFLICT unless it received each round exactly once.
  await cascade({ expect: WARM + ROUNDS });
  const other = mesh.nodes?.status().nodes.find(({ here }) => !here);
  const latencyMs = other?.latencyMs ?? Number.NaN;
  measured("latency", latencyMs);
  // A wave takes two network round trips: one to confirm and one to report.
  const beyond = (share: number): number => percentile(times, share) - 4 * latencyMs;
  measured("p50.beyond", beyond(0.5));
  measured("p95.beyond", beyond(0.95));
  measured("p99.beyond", beyond(0.99));
}

const MS: Metric = { unit: "ms", better: "less" };

export const linkCascade: Bench = {
  name: "link.cascade",
  question: "How long does a wave to the agents of two nodes take, excluding network latency?",
  metrics: {
    latency: MS,
    "p50.beyond": MS,
    "p95.beyond": { ...MS, goal: 250 },
    "p99.beyond": MS,
  },
  ours,
  peers: {},
};
