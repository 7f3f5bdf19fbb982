import type {
  RestartType,
  Supervision,
  SupervisionPolicy,
} from "../../base/api/mesh/supervision.ts";
import { waitGraphBytes, waitGraphSize } from "../../base/coordination/deadlocks/wait-edges.ts";
import { WaitGraph } from "../../base/coordination/deadlocks/wait-graph.ts";
import {
  createEstimateMemory,
  type EstimateMemory,
} from "../../base/coordination/prediction/estimates.ts";
import {
  type PredictorKind,
  predictorBytes,
} from "../../base/coordination/prediction/prediction.ts";
import { VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import {
  createRegistry,
  type Registry,
  registryBytes,
  registryColumns,
} from "../../base/coordination/registry/registry.ts";
import {
  createRemoteSigns,
  type RemoteSigns,
  remoteSignsBytes,
} from "../../base/coordination/registry/remote-signs.ts";
import {
  type ClusterSummaries,
  clusterSummariesBytes,
  createClusterSummaries,
  createSectorSummaries,
  type SectorSummaries,
  sectorSummariesBytes,
} from "../../base/coordination/registry/summary-columns.ts";
import { RouteMarks, routesBytes } from "../../base/coordination/routing/routes.ts";
import {
  createReportCounts,
  type ReportCounts,
  reportCountsBytes,
} from "../../base/coordination/safeguards/report-counts.ts";
import {
  type PlacedChild,
  placeIndices,
  sectorsOfWorker,
} from "../../base/coordination/topology/placement.ts";
import {
  createTopology,
  type Topology,
  type TopologyOptions,
} from "../../base/coordination/topology/topology.ts";
import { hasAgentAt } from "../../base/coordination/topology/tree.ts";
import { scratchFile } from "../../base/platform/files/scratch-file.ts";
import type { TrustPlan } from "../../base/trust/lanes/trust-plan.ts";
import { Custody, custodyBytes } from "../../mailbox/custody.ts";
import { FRAME_BYTES } from "../../mailbox/frame.ts";
import {
  controlDoublesOf,
  controlOf,
  type LaneSizes,
  Lanes,
  laneSizes,
  lanesBytes,
} from "../../mailbox/lanes.ts";
import { CONTROL_WORDS } from "../../mailbox/layout.ts";
import { MessageTrace, TRACE_BYTES } from "../../mailbox/message-trace.ts";
import type { MailboxBounds } from "../../mailbox/overflow.ts";
import {
  createOverflowMemory,
  OverflowGauge,
  type OverflowMemory,
  type OverflowOptions,
} from "../../mailbox/overflow-memory.ts";
import { OverflowStore } from "../../mailbox/overflow-store.ts";
import { ShapeTable, shapesBytes } from "../../mailbox/values/shapes.ts";
import { ChildNames, childNamesBytes } from "./child-names.ts";
import type { AttemptPlan } from "./journal-attempts.ts";
import { LastErrors, lastErrorsBytes } from "./last-errors.ts";
import { NameTable } from "./name-table.ts";
import { RoleTable, roleTableBytes } from "./role-table.ts";
import { gatesBytes, WaveGates } from "./wave-gate.ts";

/** The journal settings that every thread receives; cloneable. */
export interface JournalPlan {
  /** Identifies this run of the mesh; unique across runs and journals. */
  readonly run: number;
  /** Bytes of the ring from each thread to the writer. */
  readonly ringBytes: number;
  /** True if the mesh's initial state is already in the journal. */
  readonly restored: boolean;
  /** The number of messages that the start reads from the journal; 0 if absent. */
  readonly restoredMessages?: number;
  /** Interval at which changed states that nothing waits for are passed to the writer, ms. */
  readonly checkpointMs: number;
  /** See `storage/journal/attempt-notes.ts`; only after a crash. */
  readonly attemptFile?: AttemptPlan | undefined;
  /** By worker: the descriptor of its overflow file. A simulated journal has none. */
  readonly overflowFiles?: readonly number[];
  readonly memory: SharedArrayBuffer;
}

/** The configuration that every thread receives at its start; cloneable. */
export interface MeshPlan {
  readonly topology: TopologyOptions;
  /** Threads, main included. */
  readonly threads: number;
  /** The cores that they share; a CPU quota can make it a fraction. Absent in virtual time. */
  readonly cores?: number;
  readonly lanes: LaneSizes;
  readonly bounds: MailboxBounds;
  readonly maxPayloadBytes: number;
  readonly maxDeliveries: number;
  readonly heartbeatMs: number;
  readonly watchdogMs: number;
  readonly supervision: Supervision;
  /** Whether agents that stop are restarted. */
  readonly restart: RestartType;
  /** The sectors and clusters that differ in those two, by address. */
  readonly regions?: ReadonlyMap<string, SupervisionPolicy> | undefined;
  /** Distinct behavior modules, as URLs. */
  readonly modules: readonly string[];
  /** Module of each agent: an index into `modules`; all 0 when absent. */
  readonly moduleOf?: Uint16Array;
  /** By module: the roles that it exports, with their paths in the options. Only the module of a tree has any. */
  readonly moduleRoles?: readonly (Readonly<Record<string, string>> | undefined)[];
  /** By module: its options, and the memory that its agents share across threads. */
  readonly moduleOptions: readonly unknown[];
  readonly moduleMemory: readonly SharedArrayBuffer[];
  readonly capabilities: readonly string[];
  /** Spawned children present at the start, each listed after its parent. */
  readonly children?: readonly PlacedChild[];
  readonly seed: number;
  /** 32 random bytes that are never stored, so what they encrypt is unreadable once the mesh has stopped. */
  readonly passingKey: Uint8Array;
  /** True if the agents are spread over several nodes. */
  readonly hasNodes?: boolean;
  /** How arrivals are predicted. */
  readonly predictor: PredictorKind;
  readonly memory: MeshMemory;
  /** Absent without a data directory. */
  readonly journal?: JournalPlan;
  /** Absent when signing is off. */
  readonly trust?: TrustPlan;
}

/** Makes a {@link MeshPlan.passingKey}. It does not follow the seed, which is no secret. */
export function newPassingKey(): Uint8Array {
  return crypto.getRandomValues(new Uint8Array(32));
}

/** All shared memory of a mesh. Main allocates it once, and it outlives every worker. */
export interface MeshMemory {
  readonly control: SharedArrayBuffer;
  readonly lanes: SharedArrayBuffer;
  /** By thread. */
  readonly custody: readonly SharedArrayBuffer[];
  readonly overflow: OverflowMemory;
  readonly registry: SharedArrayBuffer;
  readonly remoteSigns: SharedArrayBuffer;
  readonly lastErrors: SharedArrayBuffer;
  /** See `child-names.ts`. */
  readonly childNames: SharedArrayBuffer;
  /** See `base/coordination/topology/member-table.ts`. Empty for a tree without live places. */
  readonly members: SharedArrayBuffer;
  /** By row: the time for which its agent has occupied its worker, ms (Float64). Unlike the registry, it is never stored. */
  readonly processorMs: SharedArrayBuffer;
  /** By row: its agent's open promises of `later` (Int32). */
  readonly openLaters: SharedArrayBuffer;
  /** By row: the last cycle of its worker in which its agent has done or learned something that the disk must have (Float64). */
  readonly markedIn: SharedArrayBuffer;
  /** By row: the messages for it that the mesh's stop has dropped (Int32). */
  readonly droppedAtStop: SharedArrayBuffer;
  /** By row: its worker's time for it in an operation, ms; 0 until measured. See `base/coordination/planning/worker-speed.ts`. */
  readonly workMs: SharedArrayBuffer;
  /** By thread: the bytes in use in a worker's heap, as of the last heartbeat period (Float64). */
  readonly heapBytes: SharedArrayBuffer;
  readonly clusters: SharedArrayBuffer;
  readonly sectors: SharedArrayBuffer;
  readonly waits: SharedArrayBuffer;
  /** Shapes of messages: see `shapes.ts`. */
  readonly shapes: SharedArrayBuffer;
  /** Thread of every index (Uint8). */
  readonly placement: SharedArrayBuffer;
  /** The gates of operations in flight: see `wave-gate.ts`. */
  readonly gates: SharedArrayBuffer;
  /** The holder of each role: see `actors/thread/role-table.ts`. */
  readonly roleTable: SharedArrayBuffer;
  /** The targets that traffic is routed around: see `base/coordination/routing/routes.ts`. */
  readonly routes: SharedArrayBuffer;
  /** Agents' self-reported timing: see `base/coordination/safeguards/report-counts.ts`. */
  readonly reports: SharedArrayBuffer;
  /** By thread: the arrival predictor's state for its agents; empty for main. */
  readonly arrivals: readonly SharedArrayBuffer[];
  /** By thread: the evidence behind those predictions, and the predictions by action. */
  readonly estimates: readonly EstimateMemory[];
  /** By thread: recently sent messages and their causes. See `message-trace.ts`. */
  readonly traces: readonly SharedArrayBuffer[];
}

/** Allocates the memory of a mesh, whose members `topology` knows from then on. Pages are touched only when used. */
export function createMemory(
  topology: Topology,
  threads: number,
  lanes: LaneSizes,
  custodyCapacityBytes: number,
  predictor: PredictorKind,
  children?: readonly PlacedChild[],
  overflow?: OverflowOptions,
): MeshMemory {
  const placement = new SharedArrayBuffer(topology.rows);
  const threadOf = placeIndices(topology, threads - 1, children);
  new Uint8Array(placement).set(threadOf);
  const registry = new SharedArrayBuffer(registryBytes(topology.rows));
  const { state, waitsOn, unused } = registryColumns(registry, topology.rows);
  waitsOn.fill(-1, 0, topology.spawnBase);
  unused[0] = topology.spawnCapacity;
  // Mark the growth reserve and the named rows as vacant before any worker starts its agents.
  const { agents, agentsPerSector, startingClusters, agentsPerCluster } = topology;
  for (let from = 0; from < agents; from += agentsPerSector)
    state.fill(VACANT_SLOT, from + startingClusters * agentsPerCluster, from + agentsPerSector);
  const { tree } = topology;
  const members = new SharedArrayBuffer(tree?.members?.bytes ?? 0);
  tree?.members?.attach(members);
  for (let row = 0; tree !== undefined && row < agents; row++)
    if (!hasAgentAt(tree, row)) state[row] = VACANT_SLOT;
  const roleTable = new SharedArrayBuffer(roleTableBytes(topology));
  new RoleTable(roleTable, topology).begin((sector) => threadOf[topology.coordinatorBase + sector]);
  const agentsOf = Array.from({ length: threads }, (_, thread) => {
    if (thread === 0) return 0;
    const { from, to } = sectorsOfWorker(topology.sectors, threads - 1, thread);
    return (to - from) * agentsPerSector;
  });
  return {
    control: new SharedArrayBuffer(threads * CONTROL_WORDS * 4),
    lanes: new SharedArrayBuffer(lanesBytes(threads, lanes)),
    custody: Array.from(
      { length: threads },
      () => new SharedArrayBuffer(custodyBytes(custodyCapacityBytes)),
    ),
    overflow: createOverflowMemory(threads, topology.rows, overflow),
    registry,
    remoteSigns: new SharedArrayBuffer(remoteSignsBytes(topology.rows)),
    lastErrors: new SharedArrayBuffer(lastErrorsBytes(topology)),
    childNames: new SharedArrayBuffer(childNamesBytes(topology)),
    members,
    processorMs: new SharedArrayBuffer(topology.rows * Float64Array.BYTES_PER_ELEMENT),
    openLaters: new SharedArrayBuffer(topology.rows * Int32Array.BYTES_PER_ELEMENT),
    markedIn: new SharedArrayBuffer(topology.rows * Float64Array.BYTES_PER_ELEMENT),
    droppedAtStop: new SharedArrayBuffer(topology.rows * Int32Array.BYTES_PER_ELEMENT),
    workMs: new SharedArrayBuffer(topology.rows * Float32Array.BYTES_PER_ELEMENT),
    heapBytes: new SharedArrayBuffer(threads * Float64Array.BYTES_PER_ELEMENT),
    clusters: new SharedArrayBuffer(clusterSummariesBytes(topology)),
    sectors: new SharedArrayBuffer(sectorSummariesBytes(topology)),
    waits: createWaits(topology, threads, WATCHED_ASKS),
    shapes: new SharedArrayBuffer(shapesBytes(threads)),
    placement,
    gates: new SharedArrayBuffer(gatesBytes(topology.sectors)),
    roleTable,
    routes: new SharedArrayBuffer(routesBytes(topology)),
    reports: new SharedArrayBuffer(reportCountsBytes(topology)),
    arrivals: agentsOf.map(
      (agents) => new SharedArrayBuffer(agents && predictorBytes({ agents, kind: predictor })),
    ),
    estimates: agentsOf.map((agents) => createEstimateMemory(agents, topology.named > 0)),
    traces: Array.from({ length: threads }, () => new SharedArrayBuffer(TRACE_BYTES)),
  };
}

/** Maximum concurrent asks per thread that deadlock detection tracks. A cycle through further asks ends in MESH_TIMEOUT. */
const WATCHED_ASKS = 65_536;

/** Allocates a wait graph that tracks at most `asks` concurrent asks per thread. */
export function createWaits({ rows }: Topology, threads: number, asks: number): SharedArrayBuffer {
  return new SharedArrayBuffer(waitGraphBytes({ rows, threads, edgesPerThread: asks }));
}

/** Lane sizes that suit the plan's largest message. */
export function planLanes(threads: number, maxPayloadBytes: number): LaneSizes {
  return laneSizes(threads, maxPayloadBytes + 2 * FRAME_BYTES);
}

/** One thread's views of the shared memory. */
export interface ThreadView {
  readonly thread: number;
  readonly topology: Topology;
  readonly control: Int32Array;
  readonly controlDoubles: Float64Array;
  readonly lanes: Lanes;
  readonly custody: Custody;
  readonly overflow: OverflowStore;
  readonly gauge: OverflowGauge;
  /** Words and bytes of every thread's custody, to read payloads that another thread holds. */
  readonly custodyWords: readonly Int32Array[];
  readonly custodyBytes: readonly Uint8Array[];
  readonly registry: Registry;
  readonly remoteSigns: RemoteSigns;
  readonly lastErrors: LastErrors;
  readonly childNames: ChildNames;
  readonly processorMs: Float64Array;
  readonly openLaters: Int32Array;
  readonly markedIn: Float64Array;
  readonly droppedAtStop: Int32Array;
  readonly workMs: Float32Array;
  readonly heapBytes: Float64Array;
  readonly clusters: ClusterSummaries;
  readonly sectors: SectorSummaries;
  readonly waits: WaitGraph;
  readonly shapes: ShapeTable;
  readonly placement: Uint8Array;
  readonly gates: WaveGates;
  readonly roleTable: RoleTable;
  readonly routes: RouteMarks;
  readonly reports: ReportCounts;
  readonly traces: MessageTrace;
  /** Undefined without named agents. Its memory is that of the last module. */
  readonly names: NameTable | undefined;
  /** Every thread's Float64 control block, which includes its Lamport clock. */
  readonly threadDoubles: readonly Float64Array[];
}

/** Opens the two places where a thread's messages are stored. */
export function openMessages(
  { memory }: MeshPlan,
  thread: number,
  { orchestrator: outside }: Topology,
): Pick<ThreadView, "custody" | "overflow"> {
  const custody = new Custody(memory.custody[thread]);
  const descriptor = memory.overflow.files?.[thread - 1];
  const file = descriptor === undefined ? undefined : scratchFile(descriptor);
  const gauge = new OverflowGauge(memory.overflow);
  const parts = { memory: memory.overflow, thread, custody, gauge, file, outside };
  return { custody, overflow: new OverflowStore(parts) };
}

/** Opens the memory as `thread` in its incarnation `epoch`. */
export function viewMemory(plan: MeshPlan, thread: number, epoch: number): ThreadView {
  const { memory } = plan;
  const topology = createTopology(plan.topology);
  topology.tree?.members?.attach(memory.members);
  const registry = createRegistry(memory.registry, topology.rows);
  const { custody, overflow } = openMessages(plan, thread, topology);
  const names = topology.named > 0 ? plan.moduleMemory.at(-1) : undefined;
  return {
    thread,
    topology,
    control: controlOf(memory.control, thread),
    controlDoubles: controlDoublesOf(memory.control, thread),
    lanes: new Lanes(memory.lanes, memory.control, thread, plan.threads, plan.lanes, epoch),
    custody,
    overflow,
    gauge: new OverflowGauge(memory.overflow),
    custodyWords: memory.custody.map((buffer) => new Int32Array(buffer)),
    custodyBytes: memory.custody.map((buffer) => new Uint8Array(buffer)),
    registry,
    remoteSigns: createRemoteSigns(memory.remoteSigns, topology.rows),
    lastErrors: new LastErrors(memory.lastErrors, topology),
    childNames: new ChildNames(memory.childNames, topology),
    processorMs: new Float64Array(memory.processorMs),
    openLaters: new Int32Array(memory.openLaters),
    markedIn: new Float64Array(memory.markedIn),
    droppedAtStop: new Int32Array(memory.droppedAtStop),
    workMs: new Float32Array(memory.workMs),
    heapBytes: new Float64Array(memory.heapBytes),
    clusters: createClusterSummaries(memory.clusters, topology),
    sectors: createSectorSummaries(memory.sectors, topology),
    waits: new WaitGraph(
      memory.waits,
      waitGraphSize(memory.waits, topology.rows, plan.threads),
      thread,
    ),
    shapes: new ShapeTable(memory.shapes, thread),
    placement: new Uint8Array(memory.placement),
    gates: new WaveGates(memory.gates, topology.sectors),
    roleTable: new RoleTable(memory.roleTable, topology),
    routes: new RouteMarks(memory.routes, topology, registry.class),
    reports: createReportCounts(memory.reports, topology),
    traces: new MessageTrace(memory.traces, thread),
    names: names?.byteLength ? new NameTable(names, topology) : undefined,
    threadDoubles: Array.from({ length: plan.threads }, (_, each) =>
      controlDoublesOf(memory.control, each),
    ),
  };
}
