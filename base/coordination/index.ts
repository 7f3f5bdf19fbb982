/**
 * `mesh-30k/coordination`: the mesh's pure logic, without threads or clocks. Topology, the impedance registry, profiles
 * and heartbeats, summaries, routing, and the wait-for graph.
 */

export { ClockOffset, type ClockReading } from "./clocks/clock-offset.ts";
export { NO_EDGE, type WaitGraphSize, waitGraphBytes } from "./deadlocks/wait-edges.ts";
export { WaitGraph } from "./deadlocks/wait-graph.ts";
export type { Kpi, RecoveryScope } from "./kpis/kpi.ts";
export type { ArrivalErrors, KpiSet, RecoveryTimes } from "./kpis/kpi-period.ts";
export {
  KpiStats,
  type KpiStatsOptions,
  type Kpis,
  type OperationKpis,
  type PeriodKpis,
} from "./kpis/kpis.ts";
export type { OperationKind, OperationRecord } from "./kpis/operation-record.ts";
export {
  decideQuorum,
  type QuorumCounts,
  type QuorumDecision,
  type QuorumOf,
  type QuorumThresholds,
} from "./planning/quorum.ts";
export {
  agentsFor,
  earliestArrivalMs,
  expectedReady,
  leadForShareMs,
  quorumProbability,
} from "./planning/schedule.ts";
export {
  createPredictor,
  type Load,
  type Observation,
  PREDICTOR_KINDS,
  type Predictor,
  type PredictorKind,
  type PredictorOptions,
  predictorBytes,
} from "./prediction/prediction.ts";
export { Histogram, type HistogramJson } from "./primitives/histogram.ts";
export { type AgentImpedance, readRow } from "./registry/agent-impedance.ts";
export {
  ACTIVE,
  AGENT_STATES,
  type AgentState,
  type AgentStateCode,
  DEGRADED,
  isOver,
  NOT_STARTED,
  OFFLINE,
  type OperationalState,
  operationalState,
  QUARANTINED,
  STARTING,
  STOPPED,
  VACANT_SLOT,
} from "./registry/agent-state.ts";
export { foldCluster, foldSector } from "./registry/aggregate.ts";
export {
  type CapabilityTable,
  capabilitiesOf,
  createCapabilityTable,
  hasCapability,
  MAX_CAPABILITIES,
  setCapabilities,
} from "./registry/capability.ts";
export { CapableAgents } from "./registry/capable-agents.ts";
export { computeScore, heartbeat, heartbeatRange, isBeating } from "./registry/heartbeat.ts";
export {
  observeLatency,
  observeOutcome,
  observeProcessing,
  seedProfile,
} from "./registry/profile.ts";
export {
  createRegistry,
  FLAG_DEGRADED,
  FLAG_LATENCY_MEASURED,
  FLAG_PROCESSING_MEASURED,
  FLAG_SPIKING,
  FLAG_UNSTABLE,
  type Registry,
  registryBytes,
} from "./registry/registry.ts";
export {
  type ClusterSummary,
  type GlobalStats,
  HEALTHY_ACTIVE_RATE,
  readClusterSummary,
  readGlobalStats,
  readSectorSummary,
  type SectorSummary,
} from "./registry/summary.ts";
export {
  type ClusterSummaries,
  clusterSummariesBytes,
  createClusterSummaries,
  createSectorSummaries,
  type SectorSummaries,
  sectorSummariesBytes,
} from "./registry/summary-columns.ts";
export {
  type AvoidedTarget,
  RouteMark,
  RouteMarks,
  RouteTable,
  routesBytes,
} from "./routing/routes.ts";
export {
  bestInCluster,
  type CapableCounts,
  countCapable,
  DEFAULT_MAX_IMPEDANCE,
  earliestToFinish,
  type FinishPorts,
  findBestAgents,
  NoCapableAgentError,
  routeWithinCluster,
} from "./routing/routing.ts";
export { addressOf, clusterAddress, indexOfAddress, sectorAddress } from "./topology/address.ts";
export type { ClassShares } from "./topology/class-mix.ts";
export {
  IMPEDANCE_CLASSES,
  type ImpedanceClass,
  type ImpedanceClassProfile,
  impedanceClassIndex,
  impedanceClassName,
} from "./topology/impedance-class.ts";
export {
  type IndexRange,
  placeIndices,
  placeSectors,
} from "./topology/placement.ts";
export {
  agentIndex,
  clusterOf,
  coordinatorOf,
  createTopology,
  kindOf,
  leadOf,
  type NodeKind,
  parentOf,
  sectorOf,
  type Topology,
  type TopologyOptions,
} from "./topology/topology.ts";
