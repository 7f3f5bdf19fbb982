import * as fc from "fast-check";
import { expect, test } from "vitest";
import { createTopology } from "../topology/topology.ts";
import { hasCapability } from "./capability.ts";
import { CapableAgents } from "./capable-agents.ts";
import { createRegistry, registryBytes } from "./registry.ts";

const topology = createTopology({
  sectors: 2,
  clustersPerSector: 1,
  agentsPerCluster: 3,
  spawnCapacity: 2,
});
const empty = () => createRegistry(new ArrayBuffer(registryBytes(topology.rows)), topology.rows);

test("finds agents and spawned children, but not supervisors", () => {
  const registry = empty();
  registry.capabilitiesHigh.fill(1);
  const { spawnBase } = topology;
  expect([...new CapableAgents(registry, topology).having(32)]).toEqual([
    0,
    1,
    2,
    3,
    4,
    5,
    spawnBase,
    spawnBase + 1,
  ]);
});

test("agrees with a full scan after every change", async () => {
  const registry = empty();
  const index = new CapableAgents(registry, topology);
  const change = fc.record({ row: fc.nat(5), low: fc.nat(), high: fc.nat() });
  await fc.assert(
    fc.property(change, fc.nat(63), ({ row, low, high }, bit) => {
      const same = registry.capabilitiesLow[row] === low && registry.capabilitiesHigh[row] === high;
      registry.capabilitiesLow[row] = low;
      registry.capabilitiesHigh[row] = high;
      expect(index.refresh() || same).toBe(true);
      const rows = [0, 1, 2, 3, 4, 5].filter((agent) => hasCapability(registry, agent, bit));
      expect([...index.having(bit)]).toEqual(rows);
    }),
  );
});

test("caches its result while nothing changes", () => {
  const registry = empty();
  const index = new CapableAgents(registry, topology);
  index.refresh();
  const before = index.having(3);
  expect(index.refresh()).toBe(false);
  expect(index.having(3)).toBe(before);
  registry.capabilitiesLow[1] = 8;
  expect(index.refresh()).toBe(true);
  expect([...index.having(3)]).toEqual([1]);
});

test("a capability that no agent has gives an empty result", () => {
  expect([...new CapableAgents(empty(), topology).having(-1)]).toEqual([]);
});
