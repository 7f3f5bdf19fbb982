// 30,000 agents of three types send heartbeats, survive a killed worker, and act at one moment T.
// Run it from a clone after `npm ci`: node examples/supervision/main.ts
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh } from "mesh-30k";
import type * as plant from "./plant.ts";

const LINES = 1_000;
const SENDERS = LINES * (9 + 20);

// The compiler knows the roles from the module. A group that a cascade selects is added to them.
const mesh = await createMesh<typeof plant & { line: unknown }>({
  agent: new URL("./plant.ts", import.meta.url),
  tree: {
    // A line's pumps and meters restart with its gateway, which comes first.
    line: { clusters: LINES, strategy: "rest-for-one", agents: { gateway: 1, pump: 9, meter: 20 } },
    office: { agents: { inspector: 1 } },
  },
  workers: 2,
  log: "silent",
});

/** Resolves once the gateways have heard from every pump and meter. */
async function allAreHeard(): Promise<void> {
  for (let heard = 0; heard < SENDERS;) {
    await sleep(1_000);
    const answer = await mesh.ask("office/inspector", { lines: LINES });
    heard = answer.state === 1 ? answer.value : 0;
  }
  console.log(`${LINES} gateways have heard the heartbeats of ${SENDERS} pumps and meters`);
}

await allAreHeard();

const back = new Promise<{ afterMs: number }>((resolve) => mesh.on("workerBack", resolve));
await mesh.kill("worker-1");
console.log(`worker-1 was killed, and replaced after ${Math.round((await back).afterMs)} ms`);
const meter = await mesh.ask("line-1/meter-20", { type: "readings" });
if (meter.state === 1) console.log(`readings that one of its meters has kept: ${meter.value}`);
await allAreHeard();

// On a busy machine some agents are late. Within the window they still act, and count.
const result = await mesh.cascade(
  { payload: { type: "save-power" }, at: "in 5s" },
  { select: "line", strategy: "parallel", windowMs: 10_000 },
);
console.log(
  `${result.quorum.decision}: ${result.acting.count} of ${result.addressed} agents acted at T`,
);
console.log(`99 % of them within ${result.acting.p99.toFixed(1)} ms`);
console.log(`messages lost: ${mesh.status().lost}`);
await mesh.stop();
