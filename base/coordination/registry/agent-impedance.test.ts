import { describe, expect, test } from "vitest";
import { agentIndex, createTopology } from "../topology/topology.ts";
import { readRow } from "./agent-impedance.ts";
import { ACTIVE, AGENT_STATES, operationalState, QUARANTINED } from "./agent-state.ts";
import { createCapabilityTable, setCapabilities } from "./capability.ts";
import { ABSENT, PRESENT, UNCONFIRMED } from "./presence.ts";
import { createRegistry, registryBytes } from "./registry.ts";

const topology = createTopology({ sectors: 2, clustersPerSector: 2, agentsPerCluster: 3 });
const registry = createRegistry(new ArrayBuffer(registryBytes(topology.rows)), topology.rows);
const capabilities = createCapabilityTable(["summarise", "vision"]);

describe("an agent's impedance report", () => {
  test("has the reliability 0 while an adapter's remote system is unreachable", () => {
    const index = agentIndex(topology, 0, 1, 1);
    registry.reliability[index] = 0.5;
    const listed = [ABSENT, UNCONFIRMED, PRESENT].map((presence) => {
      registry.presence[index] = presence;
      return readRow(registry, topology, capabilities, index).reliabilityScore;
    });
    expect(listed).toEqual([0, 0, 0.5]);
  });

  test("has the expected field names", () => {
    const index = agentIndex(topology, 1, 0, 2);
    registry.class[index] = 3;
    registry.state[index] = ACTIVE;
    registry.latencyMs[index] = 12.5;
    registry.processingMs[index] = 40;
    registry.queueDepth[index] = 2;
    registry.score[index] = 132.5;
    registry.reliability[index] = 0.75;
    registry.drift[index] = 0.25;
    registry.contextHash[index] = 0xa1b2c3;
    registry.lastHeartbeatMs[index] = Date.UTC(2024, 10, 30, 12);
    setCapabilities(registry, index, capabilities, ["vision"]);
    expect(readRow(registry, topology, capabilities, index, 80)).toEqual({
      agentId: "sector-2/cluster-1/agent-3",
      agentClass: "CLASS_D_GPU",
      sectorId: "sector-2",
      clusterId: "sector-2/cluster-1",
      currentLatencyMs: 12.5,
      currentProcessingMs: 40,
      currentQueueDepth: 2,
      lastHeartbeat: "2024-11-30T12:00:00.000Z",
      impedanceScore: 132.5,
      isPerson: false,
      lastingScore: 80,
      usualScore: 52.5,
      reliabilityScore: 0.75,
      driftCoefficient: 0.25,
      operationalState: "active",
      currentContextHash: "00a1b2c3",
      capabilities: ["vision"],
    });
  });

  test("an agent that never reported is offline, without heartbeat or context", () => {
    const row = readRow(registry, topology, capabilities, 0);
    expect(row.operationalState).toBe("offline");
    expect(row.lastHeartbeat).toBeNull();
    expect(row.currentContextHash).toBe("");
  });

  test("the orchestrator is in no sector and in no cluster", () => {
    const row = readRow(registry, topology, capabilities, topology.orchestrator);
    expect([row.agentId, row.sectorId, row.clusterId]).toEqual(["orchestrator", "", ""]);
  });

  test("the eight agent states map to four operational states", () => {
    expect(AGENT_STATES.map((_, code) => operationalState(code))).toEqual([
      "offline",
      "offline",
      "offline",
      "active",
      "degraded",
      "offline",
      "quarantined",
      "offline",
    ]);
    expect(AGENT_STATES[QUARANTINED]).toBe("quarantined");
  });
});
