import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { startMesh } from "../harness/mesh.ts";
import { answer, question } from "../harness/processes.ts";
import { coresOf, usedBy } from "../harness/used.ts";

/** Clusters of one lead and `members` members. It settles for `periods` periods, and measures as many. */
export interface BeatsQuestion {
  readonly sectors: number;
  readonly clusters: number;
  readonly members: number;
  readonly periodMs: number;
  readonly periods: number;
}

/** The process's processor time: for one heartbeat, µs, and in % of one core. */
export interface BeatsAnswer {
  readonly cpu: number;
  readonly share: number;
}

/** A prime, which spreads the members' phases evenly over a period. */
const PHASE_STEP = 7919;

const { sectors, clusters, members, periodMs, periods } = question<BeatsQuestion>();
answer(await heartbeats());

async function heartbeats(): Promise<BeatsAnswer> {
  const topology = { sectors, clustersPerSector: clusters, agentsPerCluster: members + 1 };
  await using mesh = await startMesh("agents/agent-beat", { topology });
  const agents = mesh.select("all");
  const leads = agents.filter((_, i) => i % (members + 1) === 0);
  for (const [i, agent] of agents.entries()) {
    const lead = leads[Math.floor(i / (members + 1))];
    const inMs = (i * PHASE_STEP) % periodMs;
    if (agent !== lead) await mesh.tell(agent, { type: "join", lead, inMs, periodMs });
  }
  const count = async (): Promise<number> => {
    const answers = await Promise.all(leads.map((lead) => mesh.ask(lead, { type: "count" })));
    return answers.reduce(
      (sum, each) => sum + (each.state === 1 ? Number(each.value) : Number.NaN),
      0,
    );
  };
  await sleep(periods * periodMs);
  const before = await count();
  const used = await usedBy(() => sleep(periods * periodMs));
  const beats = (await count()) - before;
  const due = leads.length * members * periods;
  assert.ok(beats > due - leads.length * members, `${beats} heartbeats of ${due}`);
  return { cpu: (1_000 * used.coreMs) / beats, share: 100 * coresOf(used) };
}
