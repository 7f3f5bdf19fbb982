import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh, type MeshWithKinds } from "../../index.ts";
import { moduleUrl, nowMs } from "../harness/threads.ts";
import type * as kinds from "../named/kinds.ts";
import type { NamedWorkload, Prepared } from "./workload.ts";

type Mesh = MeshWithKinds<typeof kinds>;

/** The last agent notes when the token arrives, so a slow poll costs no accuracy. */
const POLL_MS = 50;
const OUTSTANDING = 1_000;

/** Starts a mesh of named agents for a workload, with default options except for `dataDir`. */
export async function onNamed(workload: NamedWorkload, dataDir?: string): Promise<Prepared> {
  const mesh = await createMesh<typeof kinds>({
    kinds: moduleUrl("named/kinds"),
    log: "silent",
    ...(dataDir && { dataDir }),
  });
  if (workload.kind === "all") await createUnits(mesh, 0, workload.agents);
  let runs = 0;
  return {
    run: () => run(workload, mesh, runs++),
    async stop() {
      assert.equal(mesh.status().lost, 0);
      await mesh.stop();
    },
  };
}

/** Makes the first call of `count` units, whose keys count up from `from`. */
export async function createUnits(mesh: Mesh, from: number, count: number): Promise<void> {
  let next = from;
  await inParallel(OUTSTANDING, async () => {
    while (next < from + count) assert.equal(await mesh.get("unit", String(next++)).move(), 1);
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
    case "create":
      await createUnits(mesh, earlier * workload.agents, workload.agents);
      return nowMs() - startMs;
    case "changes": {
      const { state, agents, each } = workload;
      await inParallel(agents, async (index) => {
        for (let count = earlier * each + 1; count <= (earlier + 1) * each; count++)
          assert.equal(await mesh.get(state, String(index)).change(), count);
      });
      return nowMs() - startMs;
    }
    case "hops": {
      const { agents, tokens, hops } = workload;
      const unit = (index: number) => mesh.get("unit", String(index % agents));
      const starts = Array.from(
        { length: tokens },
        (_, token) => token * Math.floor(agents / tokens),
      );
      await Promise.all(starts.map((start) => unit(start).pass(hops, agents)));
      let endMs = 0;
      for (const start of starts) {
        while ((await unit(start + hops).look()).doneMs < startMs) await sleep(POLL_MS);
        endMs = Math.max(endMs, (await unit(start + hops).look()).doneMs);
      }
      let moves = 0;
      for (let index = 0; index < agents; index++) moves += (await unit(index).look()).moves;
      assert.equal(moves, (earlier + 1) * tokens * (hops + 1));
      return endMs - startMs;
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
