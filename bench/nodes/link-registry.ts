import assert from "node:assert/strict";
import { setTimeout as pause, setImmediate as yieldToNode } from "node:timers/promises";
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
 *   agent of node two ends ──▶ its row there ──[ told now and then ]──▶ its row at node one ◀── looked at
 */
const SECTORS = parameter("link.registry sectors", { smoke: 4, full: 100 });
const CLUSTERS = parameter("link.registry clusters a sector", { smoke: 2, full: 10 });
const AGENTS = parameter("link.registry agents a cluster", { smoke: 3, full: 30 });
const CHANGES = parameter("link.registry changes", { smoke: 2, full: 400 });
const READS = parameter("link.registry reads", { smoke: 100, full: 20_000 });
/**
 * A node that does not yield for seconds loses its lease, and could then take over the sectors that it should read
 * remotely.
 */
const READS_A_YIELD = 100;
/** Makes changes fall at any point of the gossip interval. */
const BETWEEN_MS = 37;
const LOOK_MS = 2;
const LIMIT_MS = 10_000;

function ours(measured: Measured): Promise<void> {
  const topology = { sectors: SECTORS, clustersPerSector: CLUSTERS, agentsPerCluster: AGENTS };
  return onTwoNodes("agents/agent-count", { topology }, (mesh) => measure(mesh, measured));
}

async function measure(mesh: Mesh, measured: Measured): Promise<void> {
  const clusters = mesh
    .sectors()
    .flatMap(({ sectorId }) => mesh.clusters(sectorId))
    .map(({ clusterId }) => clusterId)
    .filter((cluster) => mesh.nodes?.hostOf(`${cluster}/agent-1`) === "two");
  assert.ok(clusters.length >= CHANGES, `${clusters.length} clusters are at the other node`);

  const reads = new Float64Array(READS);
  for (let read = 0; read < READS; read++) {
    const startMs = performance.now();
    const { length } = mesh.agents({ within: clusters[read % clusters.length] });
    reads[read] = performance.now() - startMs;
    assert.equal(length, AGENTS);
    if (read % READS_A_YIELD === 0) await yieldToNode();
  }
  const lags: Promise<number>[] = [];
  for (const cluster of clusters.slice(0, CHANGES)) {
    lags.push(lagOf(mesh, cluster));
    await pause(BETWEEN_MS);
  }
  const sorted = Float64Array.from(await Promise.all(lags));
  measured("read.p99", percentile(reads, 0.99));
  measured("lag.p50", percentile(sorted, 0.5));
  measured("lag.p99", percentile(sorted, 0.99));
}

/** From a stopping agent's last answer until this node knows that it stopped, ms. */
async function lagOf(mesh: Mesh, cluster: string): Promise<number> {
  const address = `${cluster}/agent-1`;
  const isThere = (): boolean =>
    mesh
      .agents({ within: cluster })
      .some(
        ({ agentId, operationalState }) => agentId === address && operationalState === "active",
      );
  // This node may still have the other node's rows from before its agents were ready.
  for (const fromMs = performance.now(); !isThere(); await pause(LOOK_MS))
    assert.ok(performance.now() - fromMs < LIMIT_MS, `${address} is not active`);
  await mesh.ask(mesh.ref(address), "end" satisfies CountMessage, { timeoutMs: LIMIT_MS });
  const endedMs = performance.now();
  while (isThere()) {
    assert.ok(performance.now() - endedMs < LIMIT_MS, `${address} is still active`);
    await pause(LOOK_MS);
  }
  const lagMs = performance.now() - endedMs;
  assert.equal(mesh.nodes?.hostOf(address), "two");
  return lagMs;
}

const MS: Metric = { unit: "ms", better: "less" };

export const linkRegistry: Bench = {
  name: "link.registry",
  question: "How long does reading another node's registry rows take, and how old are they?",
  metrics: {
    "read.p99": { ...MS, goal: 1 },
    "lag.p50": MS,
    "lag.p99": { ...MS, goal: 1_000 },
  },
  ours,
  peers: {},
};
