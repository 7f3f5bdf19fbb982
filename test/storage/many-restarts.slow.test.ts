// Meshes that have been started, or have lost a worker, thousands of times.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { createMesh, readyValue } from "../support/mesh.ts";
import { projectWith } from "../support/project.ts";

const [ONE, TWO] = ["sector-1/cluster-1/agent-1", "sector-2/cluster-1/agent-1"];
const RELAY = `export default {
  init: () => ({ calls: 0 }),
  async receive(state, { next }, ctx) {
    state.calls++;
    const value = next ? "relayed " + (await ctx.ask(next, {})).value : "pong " + state.calls;
    return { state: 1, value };
  },
  snapshot: (state) => state.calls,
  restore: (calls) => ({ calls }),
};`;

test.each([4092, 8000, 65_533, 2 ** 30 - 2])(
  "after %d epochs a mesh restarts, answers, cascades, replaces a worker and backs up",
  async (epoch) => {
    const { directory } = projectWith({});
    const agent = join(directory, "relay.mjs");
    writeFileSync(agent, RELAY);
    const topology = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 1 };
    const options = { agent, topology, workers: 2, log: "silent", watchdogMs: 60_000 } as const;
    const young = await createMesh(options);
    const { cut } = await young.liveCut();
    await young.stop();

    const dataDir = join(directory, "data");
    for (let start = 0; start < 3; start++) {
      const from = start === 0 ? { ...cut, epoch } : undefined;
      const mesh = await createMesh({ ...options, dataDir, from });
      expect(readyValue(await mesh.ask(ONE, { next: TWO }))).toBe(`relayed pong ${3 * start + 1}`);
      const back = new Promise((resolve) => mesh.on("workerBack", resolve));
      await mesh.kill("worker-1");
      await back;
      expect(readyValue(await mesh.ask(ONE, { next: TWO }))).toBe(`relayed pong ${3 * start + 2}`);
      expect((await mesh.cascade({ payload: {}, at: "now" })).ready).toBe(2);
      await mesh.backup();
      await mesh.stop();
    }
  },
);
