/** An agent's registry row as a plain object, for operators and external programs. */

import { addressOf, clusterAddress, sectorAddress } from "../topology/address.ts";
import { type ImpedanceClass, impedanceClassName } from "../topology/impedance-class.ts";
import { clusterOf, sectorOf, type Topology } from "../topology/topology.ts";
import { ACTIVE, type OperationalState, operationalState } from "./agent-state.ts";
import { type CapabilityTable, capabilitiesOf } from "./capability.ts";
import { queuedAt, usualScore } from "./heartbeat.ts";
import { PRESENT, reportedState } from "./presence.ts";
import {
  FLAG_DEGRADED,
  FLAG_LATENCY_MEASURED,
  FLAG_PROCESSING_MEASURED,
  type Registry,
} from "./registry.ts";
import { isPerson } from "./timing-class.ts";

/** A snapshot of an agent's registry row. It does not follow later changes. */
export interface AgentImpedance {
  /** Address, such as `sector-7/cluster-4/agent-12`. */
  readonly agentId: string;
  readonly agentClass: ImpedanceClass;
  /** Set for a real service for which the user has chosen no class. Its `agentClass` then says nothing about it. */
  readonly isUnclassified?: true;
  /** False while its times are only those that its class assumes. */
  readonly isMeasured?: boolean;
  /** False until it has handled a message; a probe or heartbeat measures only the latency. */
  readonly isProcessingMeasured?: boolean;
  /** The status of its service's latest probe, if that is no 2xx and counts as good only because `expect` is not set. */
  readonly probeStatus?: number;
  /** Its `tcp://` service has always closed each connection at once. That counts as up, although a proxy without a server does it too. */
  readonly closesAtOnce?: true;
  /** Its container is neither up nor down: its health check has not passed yet, or it was stopped on purpose. */
  readonly containerState?: "starting" | "stopped";
  /** Its service has not been probed yet, so it is neither up nor down, although `operationalState` is `offline`. */
  readonly isUnprobed?: true;
  /** Whether it is treated as a person. A program is not, even if the default class mix labels it CLASS_F_HUMAN. */
  readonly isPerson: boolean;
  /** Address of the sector; empty for an actor outside any sector. */
  readonly sectorId: string;
  /** Address of the cluster; empty for an actor outside any cluster. */
  readonly clusterId: string;
  /** One-way latency, ms. */
  readonly currentLatencyMs: number;
  readonly currentProcessingMs: number;
  /**
   * Time for which its turns have occupied its worker, ms. Brief turns are sampled, and callbacks outside turns are not
   * counted. Absent while it is 0, and for an agent of another node.
   */
  readonly processorMs?: number;
  /** Messages waiting, including those that its remote system reports. */
  readonly currentQueueDepth: number;
  /** ISO 8601; null before the first heartbeat. */
  readonly lastHeartbeat: string | null;
  /** 0–1000, as of the last heartbeat. */
  readonly impedanceScore: number;
  /** The lowest score of the last five to ten minutes; 0 if the agent has been tracked for less than five. */
  readonly lastingScore: number;
  /** The score that is normal for this agent when no message waits for it. */
  readonly usualScore: number;
  /** The share of its recent messages that succeeded, 0–1. It is 0 while its device or service is unreachable. */
  readonly reliabilityScore: number;
  /** The latency's spread divided by the latency. */
  readonly driftCoefficient: number;
  /** Also `degraded` for an agent that works but is slow or failing, as `status` counts it. */
  readonly operationalState: OperationalState;
  /** Eight hexadecimal digits; empty when no context is loaded. */
  readonly currentContextHash: string;
  readonly capabilities: readonly string[];
}

/** Reads a row. The registry has no history, so `lastingScore` is passed in. RangeError for an invalid index. */
export function readRow(
  registry: Registry,
  topology: Topology,
  capabilities: CapabilityTable,
  index: number,
  lastingScore = 0,
  wallOffsetMs = 0,
): AgentImpedance {
  const agentId = addressOf(topology, index);
  const cluster = clusterOf(topology, index);
  const sector = sectorOf(topology, index);
  const contextHash = registry.contextHash[index];
  const heartbeatMs = registry.lastHeartbeatMs[index];
  const state = reportedState(registry, index);
  const isFlagged = state === ACTIVE && (registry.flags[index] & FLAG_DEGRADED) !== 0;
  return {
    agentId,
    agentClass: impedanceClassName(registry.class[index]),
    ...(registry.isUnclassified[index] === 1 && { isUnclassified: true }),
    isPerson: isPerson(registry, index),
    sectorId: sector < 0 ? "" : sectorAddress(sector),
    clusterId: cluster < 0 ? "" : clusterAddress(topology, cluster),
    currentLatencyMs: registry.latencyMs[index],
    currentProcessingMs: registry.processingMs[index],
    currentQueueDepth: queuedAt(registry, index),
    lastHeartbeat: heartbeatMs === 0 ? null : new Date(heartbeatMs + wallOffsetMs).toISOString(),
    impedanceScore: registry.score[index],
    lastingScore,
    usualScore: usualScore(registry, index),
    // An outage is not learned, because that would count against the agent long after its return.
    reliabilityScore: registry.presence[index] === PRESENT ? registry.reliability[index] : 0,
    driftCoefficient: registry.drift[index],
    operationalState: isFlagged ? "degraded" : operationalState(state),
    currentContextHash: contextHash === 0 ? "" : contextHash.toString(16).padStart(8, "0"),
    capabilities: capabilitiesOf(registry, index, capabilities),
  };
}

/**
 * The time until a message sent now would be handled, in ms. Unlike the score, it has no ceiling and does not depend on
 * the agent's class, so it can rank slow agents.
 */
export function totalDelayMs(latencyMs: number, processingMs: number, queueDepth: number): number {
  return latencyMs + (queueDepth + 1) * processingMs;
}

/** {@link totalDelayMs} of a row; undefined for an idle agent whose row still holds only its class's priors. */
export function totalDelayOf(registry: Registry, index: number): number | undefined {
  const { latencyMs, processingMs, queueDepth, flags, currentSinceMs } = registry;
  const isMeasured = (flags[index] & (FLAG_LATENCY_MEASURED | FLAG_PROCESSING_MEASURED)) !== 0;
  if (!isMeasured && queueDepth[index] === 0 && currentSinceMs[index] === 0) return undefined;
  return totalDelayMs(latencyMs[index], processingMs[index], queueDepth[index]);
}
