import { describe, expect, test } from "vitest";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { RoleTable, roleTableBytes, VACANT } from "./role-table.ts";

const topology = createTopology({ sectors: 2, clustersPerSector: 2, agentsPerCluster: 3 });

function roleTable(): RoleTable {
  const made = new RoleTable(new SharedArrayBuffer(roleTableBytes(topology)), topology);
  made.begin((sector) => sector + 1);
  return made;
}

describe("roles", () => {
  test("start with the sector's own thread and each cluster's first agent, in term 1", () => {
    const made = roleTable();
    expect(made.coordinator(1)).toEqual({ holder: 2, term: 1 });
    expect(made.lead(3)).toEqual({ holder: 0, term: 1 });
    expect(made.adopterOf(3)).toBe(-1);
  });

  test("go to a claimant with the current term; one with an earlier term is fenced", () => {
    const made = roleTable();
    expect(made.promoteCoordinator(0, 1, 2)).toBe(2);
    expect(made.promoteCoordinator(0, 1, 1)).toBe(0);
    expect(made.coordinator(0)).toEqual({ holder: 2, term: 2 });
    expect(made.promoteCoordinator(0, 2, 255)).toBe(3);
    expect(made.coordinator(0)).toEqual({ holder: 255, term: 3 });
    expect(made.coordinator(1).term).toBe(1);
  });

  test("can be vacant, and are independent of each other", () => {
    const made = roleTable();
    expect(made.promoteLead(2, 1, VACANT)).toBe(2);
    expect(made.lead(2).holder).toBe(VACANT);
    expect(made.lead(1)).toEqual({ holder: 0, term: 1 });
    expect(made.lead(2).term).toBe(2);
    made.adopt(2, 3);
    expect([0, 1, 2, 3].map((cluster) => made.adopterOf(cluster))).toEqual([-1, -1, 3, -1]);
    made.adopt(2, -1);
    expect(made.adopterOf(2)).toBe(-1);
  });

  test("a large term is still stored separately from the holder", () => {
    const made = roleTable();
    for (let term = 1; term < 5000; term++) made.promoteLead(0, term, term % 3);
    expect(made.lead(0)).toEqual({ holder: 4999 % 3, term: 5000 });
  });

  test("refuse a buffer that is too small", () => {
    const short = new SharedArrayBuffer(roleTableBytes(topology) - 4);
    expect(() => new RoleTable(short, topology)).toThrow(
      "buffer: expected at least 40 bytes, got 36",
    );
  });
});
