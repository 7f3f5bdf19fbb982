import { assert, beforeEach, test } from "vitest";
import type { CircuitStatus } from "../../api/mesh/circuit-api.ts";
import { FakeMesh } from "../../test/support/fake-mesh.ts";
import { servingPart } from "./serving-part.ts";

const AGENT = "sector-1/cluster-1/agent-1";
let made: FakeMesh;

beforeEach(() => {
  made = new FakeMesh({
    agent: "",
    topology: { sectors: 4, clustersPerSector: 4, agentsPerCluster: 10 },
  });
});

/** So many agents of each cluster of sector 1 are active, and their leads have said nothing for so long. */
function active(counts: readonly number[], silentMs = 0): void {
  const clusters = made.clusters("sector-1");
  const nowMs = 1_000_000;
  Object.assign(made, {
    sectors: () => [1, 2].map((nth) => ({ sectorId: `sector-${nth}`, lastUpdatedMs: nowMs })),
    clusters: () =>
      clusters.map((cluster, at) => ({
        ...cluster,
        activeCount: counts[at],
        lastUpdatedMs: nowMs - silentMs,
      })),
  });
}

function opened(circuit: Partial<CircuitStatus>): void {
  Object.assign(made, {
    circuits: { list: () => [{ level: "sector", state: "OPEN", ...circuit }] },
  });
}

function parts(...places: readonly string[]): number[] {
  return places.map((place) => servingPart(made.mesh, place));
}

test("all of a place that works serves, and whatever is no place of the mesh", () => {
  const places = ["sector-1", "sector-1/cluster-2", AGENT, "sector-99", "CLASS_A_EDGE", "all"];
  assert.deepEqual(parts(...places), Array(6).fill(1));
});

test("who is inactive does not serve, nor a cluster that fails, nor a sector that fails as a whole", () => {
  active([10, 10, 9, 9]);
  assert.deepEqual(parts("sector-1", "sector-1/cluster-3"), [0.95, 0.9]);
  active([10, 10, 7, 10]);
  assert.deepEqual(parts("sector-1", "sector-1/cluster-3"), [0.75, 0]);
  active([10, 7, 7, 7]);
  assert.deepEqual(parts("sector-1", AGENT), [0, 1]);
  active([10, 10, 10, 10], 60_000);
  assert.deepEqual(parts("sector-1", AGENT), [0, 0]);
});

test("who freezes a part of a sector has not made the rest of it fail", () => {
  active([10, 10, 10, 10], 60_000);
  made.status_ = { frozen: [{ scope: "sector-1/cluster-1", sinceMs: 1, agents: 10, late: [] }] };
  assert.deepEqual(parts("sector-1"), [1]);
});

test("what is behind a circuit that the mesh opened does not serve; behind one that somebody opened it did", () => {
  opened({ target: "sector-1" });
  assert.deepEqual(parts("sector-1", "sector-1/cluster-1", AGENT, "sector-2"), [0, 0, 0, 1]);
  opened({ target: "sector-1/cluster-1", level: "cluster" });
  assert.deepEqual(parts("sector-1", AGENT), [0.75, 0]);
  opened({ target: "sector-1", byHand: true });
  assert.deepEqual(parts("sector-1"), [1]);
  // That of the mesh opens when somebody opens many sectors.
  opened({ target: "orchestrator", level: "global" });
  assert.deepEqual(parts("sector-1"), [1]);
});
