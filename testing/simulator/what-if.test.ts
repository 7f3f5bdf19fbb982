import { assert, describe, test } from "vitest";
import type { GatherResult } from "../../base/api/mesh/operation-api.ts";
import {
  IMPEDANCE_CLASSES,
  type ImpedanceClass,
} from "../../base/coordination/topology/impedance-class.ts";
import { startMesh } from "../../test/support/mesh.ts";
import { profile } from "../../test/support/simulated.ts";
import { type LivePicture, takePicture } from "./live-picture.ts";
import { type Loss, simulateWhatIf } from "./what-if.ts";

const AGENTS = 40;

function allOf(name: ImpedanceClass): number[] {
  return Array(AGENTS).fill(IMPEDANCE_CLASSES.findIndex((known) => known.name === name));
}

/** Forty agents with equal latency and processing time. */
function pictureOf(rttMs: number, more: Partial<LivePicture> = {}): LivePicture {
  return {
    // The classes of one data centre: no human agents, which operations skip.
    topology: { sectors: 4, clustersPerSector: 2, agentsPerCluster: 5, spawnCapacity: 0 },
    classOf: allOf("CLASS_C_PERSISTENT"),
    workers: 2,
    rttMs: Array(AGENTS).fill(rttMs),
    processingMs: Array(AGENTS).fill(1),
    skills: [["count"], ["count", "paint"]],
    skillsOf: Array.from({ length: AGENTS }, (_, agent) => (agent < 8 ? 1 : 0)),
    away: [],
    avoided: [],
    open: [],
    ...more,
  };
}

/** One scatter-gather on such a mesh. */
async function scattered(
  picture: LivePicture,
  how: { readonly loss?: Loss; readonly needs?: readonly string[]; readonly priority?: 3 } = {},
): Promise<GatherResult> {
  let result: GatherResult | undefined;
  const { violation, uses } = await simulateWhatIf({
    picture,
    seed: 5,
    faults: profile("none"),
    loss: how.loss,
    forMs: 0,
    everyMs: 1000,
    operate: async (mesh) => {
      const requiresCapabilities = how.needs ?? [];
      const { priority = 2 } = how;
      result = await mesh.scatterGather({ payload: 1, at: "now", requiresCapabilities, priority });
    },
  });
  assert.isUndefined(violation);
  assert.equal(uses, 1);
  return result as GatherResult;
}

describe("a what-if run", () => {
  test("takes as long as the agents in the snapshot do", async () => {
    const near = await scattered(pictureOf(4));
    const far = await scattered(pictureOf(400));
    assert.equal(near.ready, AGENTS);
    assert.equal(far.ready, AGENTS);
    // The outbound latency is half of it. The variation comes from their class.
    assert.isBelow(near.latency.p50, 20);
    assert.isAbove(far.latency.p50, 100);
    assert.isBelow(far.latency.p50, 600);
  });

  test("leaves out agents that are down, avoided, behind an open circuit or not capable", async () => {
    const picture = pictureOf(4, {
      away: ["sector-1/cluster-1/agent-1"],
      avoided: [{ target: "sector-1/cluster-1/agent-2" }],
      open: ["sector-2"],
    });
    assert.equal((await scattered(picture)).addressed, AGENTS - 1 - 1 - 10);
    assert.equal((await scattered(pictureOf(4), { needs: ["paint"] })).addressed, 8);
  });

  test("obeys the operating mode's restrictions", async () => {
    const picture = pictureOf(4, { mode: "EMERGENCY" });
    const refused = await scattered(picture).catch((error) => error);
    assert.deepInclude(refused, { code: "MESH_MODE" });
    assert.equal((await scattered(picture, { priority: 3 })).ready, AGENTS);
  });

  test("gets all answers after losing a worker, but not after losing a sector", async () => {
    const slow = pictureOf(400);
    const { ready } = await scattered(slow, { loss: { kind: "worker", thread: 1 } });
    assert.equal(ready, AGENTS);
    const { transit } = await scattered(slow, { loss: { kind: "sector", sector: 3 } });
    assert.equal(transit, 10);
  });

  test("runs for the requested time and interval, and skips no agent because of what it learns", async () => {
    const ready: number[] = [];
    const { uses, elapsedMs, kpis } = await simulateWhatIf({
      picture: pictureOf(4),
      seed: 5,
      faults: profile("none"),
      loss: undefined,
      forMs: 120_000,
      everyMs: 10_000,
      operate: async (mesh) => {
        ready.push((await mesh.cascade({ payload: 1 })).ready);
      },
    });
    assert.equal(uses, 12);
    assert.isAtLeast(elapsedMs, 110_000);
    assert.isBelow(elapsedMs, 120_000);
    assert.equal(kpis.coordinationSuccessRate.count, 12);
    // Threads that find themselves late send earlier. They must not permanently skip all their agents instead.
    for (const count of ready) assert.isAtLeast(count, 0.95 * AGENTS);
  });
});

test("operations that wait for human agents get the time they need, one after another", async () => {
  const people = pictureOf(0, {
    classOf: allOf("CLASS_F_HUMAN"),
    processingMs: Array(AGENTS).fill(400_000),
  });
  let asked = 0;
  const { elapsedMs } = await simulateWhatIf({
    picture: people,
    seed: 5,
    faults: profile("none"),
    loss: undefined,
    forMs: 0,
    everyMs: 1000,
    operate: async (mesh) => {
      for (let time = 0; time < 3; time++)
        asked += (await mesh.scatterGather({ payload: 1, at: "now" }, { timeoutMs: 500_000 }))
          .addressed;
    },
  });
  assert.equal(asked, 3 * AGENTS);
  assert.isAbove(elapsedMs, 600_000);
});

test("a snapshot reflects the mesh's current state, and does not disturb it", async () => {
  await using mesh = await startMesh("timed-work");
  mesh.route.avoid("sector-2/cluster-1", { reason: "to be seen" });
  mesh.circuits.trip("sector-3/cluster-1");
  const picture = await takePicture(mesh, async () => {});
  assert.deepEqual(Uint8Array.from(picture.classOf), mesh.topology.classOf);
  assert.lengthOf(picture.rttMs, AGENTS);
  assert.deepEqual(picture.skills, [["punctual"]]);
  assert.deepInclude(picture, { workers: 2, away: [], open: ["sector-3/cluster-1"] });
  assert.equal(picture.avoided[0].target, "sector-2/cluster-1");
  assert.isUndefined(picture.mode);
  await mesh.freeze("sector-4");
  await mesh.mode.set("DEGRADED_LIGHT");
  const { away, mode } = await takePicture(mesh, async () => {});
  assert.deepEqual(
    [away.length, away[0], mode],
    [10, "sector-4/cluster-1/agent-1", "DEGRADED_LIGHT"],
  );
  await mesh.thaw();
  await mesh.freeze();
  const none = await takePicture(mesh, async () => {}).catch((error) => error);
  assert.deepInclude(none, { code: "MESH_FROZEN" });
  await mesh.thaw();
  // Plain data: it is handed to another process.
  assert.deepEqual(JSON.parse(JSON.stringify(picture)), picture);
  assert.equal(mesh.status().agents.active, AGENTS);
});

test("programs that are labelled as people are not skipped in a what-if", async () => {
  const programs = Array.from({ length: AGENTS }, (_, agent) => agent);
  let addressed = 0;
  await simulateWhatIf({
    picture: pictureOf(0, { classOf: allOf("CLASS_F_HUMAN"), programs }),
    seed: 5,
    faults: profile("none"),
    loss: undefined,
    forMs: 0,
    everyMs: 1000,
    operate: async (mesh) => {
      ({ addressed } = await mesh.scatterGather({ payload: 1, at: "in 2s" }));
    },
  });
  assert.equal(addressed, AGENTS);
});
