import { expect, test } from "vitest";
import { createCapabilityTable } from "../../base/coordination/registry/capability.ts";
import { createRegistry, registryBytes } from "../../base/coordination/registry/registry.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { selectAgents } from "./selection.ts";

const topology = createTopology({ sectors: 2, clustersPerSector: 2, agentsPerCluster: 2 });
const registry = createRegistry(new ArrayBuffer(registryBytes(topology.rows)), topology.rows);

test.each([
  ["sector-2/cluster-1/agent-2", [5]],
  ["sector-2/cluster-1", [4, 5]],
  ["sector-2", [4, 5, 6, 7]],
  ["orchestrator", [0, 1, 2, 3, 4, 5, 6, 7]],
])("%s selects all agents below it", (address, agents) => {
  const selected = selectAgents({ topology, registry }, createCapabilityTable([]), address);
  expect([...selected]).toEqual(agents);
});
