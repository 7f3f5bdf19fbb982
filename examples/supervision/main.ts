// 30,000 agents of three types send heartbeats, survive a killed worker, and act at one moment T.
// Run it from a clone after `npm ci`: node examples/supervision/main.ts (Node before 22.18 needs tsx for TypeScript).
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "mesh-30k";
import type { Message } from "./heartbeats.ts";

const AGENTS = 30_000;
const AGENTS_PER_CLUSTER = 30;
const moduleOf = (type: string): URL => new URL(`./${type}.ts`, import.meta.url);

/** Each cluster has a gateway, 9 pumps and 20 meters. The classes A, B and C have the indices 0, 1 and 2. */
const classAt = (place: number): number => (place === 0 ? 1 : place < 10 ? 2 : 0);

// An agent's class selects its module.
const mesh = await createMesh({
  agent: {
    CLASS_A_EDGE: moduleOf("meter"),
    CLASS_B_SERVERLESS: moduleOf("gateway"),
    CLASS_C_PERSISTENT: moduleOf("pump"),
  },
  topology: {
    sectors: 100,
    clustersPerSector: 10,
    agentsPerCluster: AGENTS_PER_CLUSTER,
    classOf: Uint8Array.from({ length: AGENTS }, (_, agent) => classAt(agent % AGENTS_PER_CLUSTER)),
  },
  workers: 2,
  values: "exact",
  log: "silent",
});

/** Resolves once the gateways have heard from every agent. */
async function allAreHeard(): Promise<void> {
  const gateways = mesh.agents({ capability: "gateway", limit: AGENTS });
  for (let heard = 0; heard < AGENTS; ) {
    await sleep(1_000);
    const answers = await Promise.all(
      gateways.map(({ agentId }) => mesh.ask<Message, number>(agentId, { type: "roll-call" })),
    );
    heard = answers.reduce((sum, answer) => sum + (answer.state === 1 ? answer.value : 0), 0);
  }
  console.log(`${gateways.length} gateways have heard the heartbeats of ${AGENTS} agents`);
}

await allAreHeard();

const back = new Promise<{ afterMs: number }>((resolve) => mesh.on("workerBack", resolve));
await mesh.kill("worker-1");
console.log(`worker-1 was killed, and replaced after ${Math.round((await back).afterMs)} ms`);
const meter = await mesh.ask<Message, number>("sector-1/cluster-1/agent-30", { type: "roll-call" });
if (meter.state === 1) console.log(`readings that one of its meters has kept: ${meter.value}`);
await allAreHeard();

const payload: Message = { type: "save-power" };
// On a busy machine some agents are late. Within the window they still act, and count.
const result = await mesh.cascade(
  { payload, at: "in 5s" },
  { strategy: "parallel", windowMs: 10_000 },
);
console.log(
  `${result.quorum.decision}: ${result.acting.count} of ${result.addressed} agents acted at T`,
);
console.log(`99 % of them within ${result.acting.p99.toFixed(1)} ms`);
console.log(`messages lost: ${mesh.status().lost}`);
await mesh.stop();
