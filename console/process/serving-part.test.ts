import { assert, beforeEach, test } from "vitest";
import type { CircuitStatus } from "../../base/api/services/circuit-api.ts";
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

/** Sets the number of active agents in each cluster of sector 1, and how long their leads have been silent. */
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

test("a healthy scope is fully serving, as is a target that is not a mesh address", () => {
  const places = ["sector-1", "sector-1/cluster-2", AGENT, "sector-99", "CLASS_A_EDGE", "all"];
  assert.deepEqual(parts(...places), Array(6).fill(1));
});

test("inactive agents, failing clusters and wholly failing sectors are not serving", () => {
  active([10, 10, 9, 9]);
  assert.deepEqual(parts("sector-1", "sector-1/cluster-3"), [0.95, 0.9]);
  active([10, 10, 7, 10]);
  assert.deepEqual(parts("sector-1", "sector-1/cluster-3"), [0.75, 0]);
  active([10, 7, 7, 7]);
  assert.deepEqual(parts("sector-1", AGENT), [0, 1]);
  active([10, 10, 10, 10], 60_000);
  assert.deepEqual(parts("sector-1", AGENT), [0, 0]);
});

test("freezing part of a sector does not make the rest count as failing", () => {
  active([10, 10, 10, 10], 60_000);
  made.status_ = { frozen: [{ scope: "sector-1/cluster-1", sinceMs: 1, agents: 10, late: [] }] };
  assert.deepEqual(parts("sector-1"), [1]);
});

test("agents behind a breaker count as not serving if it tripped automatically, but not if opened manually", () => {
  opened({ target: "sector-1" });
  assert.deepEqual(parts("sector-1", "sector-1/cluster-1", AGENT, "sector-2"), [0, 0, 0, 1]);
  opened({ target: "sector-1/cluster-1", level: "cluster" });
  assert.deepEqual(parts("sector-1", AGENT), [0.75, 0]);
  opened({ target: "sector-1", byHand: true });
  assert.deepEqual(parts("sector-1"), [1]);
  // The global breaker opens when an operator opens many sector breakers.
  opened({ target: "orchestrator", level: "global" });
  assert.deepEqual(parts("sector-1"), [1]);
});
