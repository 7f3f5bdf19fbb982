import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { TopologyOptions } from "../../base/coordination/topology/topology.ts";
import { startMesh } from "../harness/mesh.ts";
import { answer, question } from "../harness/processes.ts";
import { coresOf, usedBy } from "../harness/used.ts";

/** A mesh that has nothing to do but its heartbeats. */
export interface IdleQuestion {
  readonly topology: TopologyOptions;
  readonly heartbeatMs: number;
  readonly settleMs: number;
  readonly windowMs: number;
}

export interface IdleAnswer {
  /** Of one core, all threads together, %. */
  readonly cpu: number;
  readonly rssBytes: number;
}

const { topology, heartbeatMs, settleMs, windowMs } = question<IdleQuestion>();
answer(await idle());

async function idle(): Promise<IdleAnswer> {
  await using mesh = await startMesh("agents/agent-count", { topology, heartbeatMs });
  await sleep(settleMs);
  const before = mesh.status();
  const used = await usedBy(() => sleep(windowMs));
  const after = mesh.status();
  // It was alive: each agent beat once a period, give or take one.
  const beats = (after.heartbeats - before.heartbeats) / after.agents.total;
  const periods = Math.round(used.elapsedMs / heartbeatMs);
  assert.ok(Math.abs(beats - periods) <= 1, `${beats} heartbeats an agent in ${periods} periods`);
  assert.equal(after.agents.active, after.agents.total);
  return { cpu: coresOf(used) * 100, rssBytes: process.memoryUsage().rss };
}
