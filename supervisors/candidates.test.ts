import { describe, expect, test } from "vitest";
import { RoleTable, roleTableBytes, VACANT } from "../actors/thread/role-table.ts";
import {
  ACTIVE,
  OFFLINE,
  QUARANTINED,
  STOPPED,
} from "../base/coordination/registry/agent-state.ts";
import {
  createRegistry,
  FLAG_DEGRADED,
  type Registry,
  registryBytes,
} from "../base/coordination/registry/registry.ts";
import { createTopology } from "../base/coordination/topology/topology.ts";
import { backupThread, chooseAdopter, chooseLead } from "./candidates.ts";

const topology = createTopology({ sectors: 2, clustersPerSector: 3, agentsPerCluster: 3 });

function mesh(): { registry: Registry; roleTable: RoleTable } {
  const registry = createRegistry(
    new SharedArrayBuffer(registryBytes(topology.rows)),
    topology.rows,
  );
  registry.state.fill(ACTIVE, 0, topology.agents);
  const roleTable = new RoleTable(new SharedArrayBuffer(roleTableBytes(topology)), topology);
  roleTable.begin(() => 1);
  return { registry, roleTable };
}

describe("the fittest lead", () => {
  // Cluster 1 is agents 3 to 5.
  test("is the agent with the lowest impedance, the first on a tie", () => {
    const { registry } = mesh();
    registry.score.set([200, 100, 100], 3);
    expect(chooseLead(registry, topology, 1)).toBe(1);
  });

  test("is preferably available, not degraded, and not the previous lead", () => {
    const { registry } = mesh();
    registry.score.set([1, 900, 950], 3);
    registry.flags[3] |= FLAG_DEGRADED;
    expect(chooseLead(registry, topology, 1)).toBe(1);
    expect(chooseLead(registry, topology, 1, 1)).toBe(2);
    registry.state[5] = OFFLINE;
    expect(chooseLead(registry, topology, 1, 1)).toBe(0);
    registry.state[3] = STOPPED;
    registry.state[4] = QUARANTINED;
    expect(chooseLead(registry, topology, 1)).toBe(2);
    registry.state[5] = STOPPED;
    expect(chooseLead(registry, topology, 1)).toBe(VACANT);
  });
});

describe("the fittest adopter", () => {
  test("is the sector's other cluster with the most active agents, the next one on a tie", () => {
    const { registry, roleTable } = mesh();
    expect(chooseAdopter(registry, topology, roleTable, 4)).toBe(5);
    registry.state[5 * 3] = STOPPED;
    expect(chooseAdopter(registry, topology, roleTable, 4)).toBe(3);
  });

  test("has a lead and an active agent, and is not itself adopted", () => {
    const { registry, roleTable } = mesh();
    roleTable.adopt(5, 3);
    expect(chooseAdopter(registry, topology, roleTable, 4)).toBe(3);
    roleTable.promoteLead(3, 1, VACANT);
    expect(chooseAdopter(registry, topology, roleTable, 4)).toBe(-1);
    roleTable.adopt(5, -1);
    registry.state.fill(QUARANTINED, 15, 18);
    expect(chooseAdopter(registry, topology, roleTable, 4)).toBe(-1);
  });
});

test("the backup is the next worker that runs, else main", () => {
  expect(backupThread(1, 4, () => true)).toBe(2);
  expect(backupThread(3, 4, () => true)).toBe(1);
  expect(backupThread(1, 4, (thread) => thread !== 2)).toBe(3);
  expect(backupThread(1, 4, (thread) => thread === 1)).toBe(0);
  expect(backupThread(1, 2, () => true)).toBe(0);
});
