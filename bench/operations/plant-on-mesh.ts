import assert from "node:assert/strict";
import { systemClock } from "../../base/platform/clock.ts";
import type { Mesh } from "../../index.ts";
import { collectAsAfterPause, VALVES } from "../agents/agent-plant.ts";
import { startMesh } from "../harness/mesh.ts";
import type { Plant, PlantSetup } from "./plant.ts";

const ASKS_AT_ONCE = 1_000;
const PATIENT = { timeoutMs: 60_000 };

/** Starts the plant on a mesh that stores its states in `dataDir`. The mesh chooses each T. */
export async function plantOnMesh(
  { lines, effect, aheadMs }: PlantSetup,
  dataDir: string,
): Promise<Plant> {
  const tree = { line: { clusters: lines, agents: { gateway: 1, valve: VALVES } } };
  const mesh = await startMesh("agents/agent-plant", { tree, dataDir, agentOptions: lines });
  const events: number[] = [];
  mesh.on("emit", ({ value }) => {
    const { round, arrivalMs } = value as { round: number; arrivalMs: number };
    events.push(round, systemClock.nowMs() - arrivalMs);
  });
  return {
    collect: () => collectEverywhere(mesh),
    async cascade(round) {
      const { ready, arrivalMs = Number.NaN } = await mesh.cascade(
        { payload: { type: "open", round, effect }, aheadMs },
        { select: "valve" },
      );
      return { arrivalMs, ready };
    },
    async reports() {
      const acts = await reportsOf(mesh, "valve");
      const effects = [...(await reportsOf(mesh, "gateway")), events];
      assert.equal(mesh.status().lost, 0, "the messages that were lost");
      return { acts, effects };
    },
    [Symbol.asyncDispose]: async () => mesh[Symbol.asyncDispose](),
  };
}

/** Collects the garbage of each thread, through one gateway of each worker. */
async function collectEverywhere(mesh: Mesh): Promise<void> {
  const byWorker = new Map<string, number>();
  for (const gateway of mesh.select("gateway"))
    byWorker.set((await mesh.inspect(gateway)).worker, gateway);
  for (const gateway of byWorker.values()) await mesh.ask(gateway, { type: "collect" }, PATIENT);
  await collectAsAfterPause();
}

async function reportsOf(mesh: Mesh, role: string): Promise<number[][]> {
  const agents = mesh.select(role);
  const reports: number[][] = [];
  for (let from = 0; from < agents.length; from += ASKS_AT_ONCE) {
    const asks = agents
      .slice(from, from + ASKS_AT_ONCE)
      .map((to) => mesh.ask(to, { type: "report" }, PATIENT));
    for (const report of await Promise.all(asks)) {
      assert.ok(report.state === 1, `a ${role} did not report`);
      reports.push(report.value as number[]);
    }
  }
  return reports;
}
