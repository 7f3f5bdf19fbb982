import assert from "node:assert/strict";
import { createMesh, type MeshWithKinds } from "../../index.ts";
import { moduleUrl, nowMs } from "../harness/threads.ts";
import type * as kinds from "../named/kinds.ts";
import type { NamedWorkload, Prepared } from "./workload.ts";

type Mesh = MeshWithKinds<typeof kinds>;

const OUTSTANDING = 1_000;

/** Starts a mesh of named agents for a workload, with default options except for `dataDir`. */
export async function onNamed(workload: NamedWorkload, dataDir?: string): Promise<Prepared> {
  const mesh = await createMesh<typeof kinds>({
    kinds: moduleUrl("named/kinds"),
    log: "silent",
    ...(dataDir && { dataDir }),
  });
  if (workload.kind === "all") await createUnits(mesh, workload.agents);
  let runs = 0;
  return {
    run: () => run(workload, mesh, runs++),
    async stop() {
      assert.equal(mesh.status().lost, 0);
      await mesh.stop();
    },
  };
}

/** Makes the first call of `count` units, whose keys count up from 0. */
export async function createUnits(mesh: Mesh, count: number): Promise<void> {
  let next = 0;
  await inParallel(OUTSTANDING, async () => {
    while (next < count) assert.equal(await mesh.get("unit", String(next++)).move(), 1);
  });
}

function inParallel(count: number, task: (index: number) => Promise<void>): Promise<unknown> {
  return Promise.all(Array.from({ length: count }, (_, index) => task(index)));
}

/** One run, after `earlier` others on the same agents. Returns its time, ms. */
async function run(workload: NamedWorkload, mesh: Mesh, earlier: number): Promise<number> {
  const startMs = nowMs();
  switch (workload.kind) {
    case "calls": {
      const { agents, each } = workload;
      await inParallel(agents, async (index) => {
        const key = String(index);
        for (let moves = earlier * each + 1; moves <= (earlier + 1) * each; moves++)
          assert.equal(await mesh.get("unit", key).move(), moves);
      });
      return nowMs() - startMs;
    }
    case "all": {
      const { agents, rounds } = workload;
      for (let round = 1; round <= rounds; round++) {
        const { ready, values } = await mesh.all("unit").move();
        assert.equal(ready, agents);
        assert.equal(values.get(String(agents - 1)), 1 + earlier * rounds + round);
      }
      return nowMs() - startMs;
    }
  }
}
