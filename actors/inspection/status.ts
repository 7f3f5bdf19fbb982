import type { Clock } from "../../base/api/actor/ports.ts";
import type {
  AgentFilter,
  AgentListFilter,
  Inspection,
  ListedAgent,
} from "../../base/api/mesh/inspection-api.ts";
import type { Peers } from "../../base/api/mesh/peers.ts";
import type { MeshStatus, WorkerStatus } from "../../base/api/mesh/status-api.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import type { AgentCounts } from "../../base/api/services/live-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import {
  type AgentHealth,
  downReason,
  severityOf,
} from "../../base/coordination/registry/agent-health.ts";
import {
  type AgentImpedance,
  readRow,
  totalDelayOf,
} from "../../base/coordination/registry/agent-impedance.ts";
import {
  ACTIVE,
  DEGRADED,
  operationalState,
} from "../../base/coordination/registry/agent-state.ts";
import {
  type CapabilityTable,
  hasCapability,
} from "../../base/coordination/registry/capability.ts";
import { reportedState } from "../../base/coordination/registry/presence.ts";
import {
  FLAG_DEGRADED,
  FLAG_PROCESSING_MEASURED,
  type Registry,
} from "../../base/coordination/registry/registry.ts";
import {
  type ClusterSummary,
  type GlobalStats,
  readClusterSummary,
  readSectorSummary,
  type SectorSummary,
} from "../../base/coordination/registry/summary.ts";
import { FROZEN_MARKS, SKIP_MARKS } from "../../base/coordination/routing/routes.ts";
import { LastingScores } from "../../base/coordination/safeguards/lasting-scores.ts";
import { impedanceClassName } from "../../base/coordination/topology/impedance-class.ts";
import { clusterOf, kindOf, sectorOf } from "../../base/coordination/topology/topology.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { toDateMs, withDates } from "../../base/platform/dates.ts";
import { readCounts } from "../../mailbox/cycle-counters.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import {
  CONTROL_CURRENT,
  CONTROL_FROZEN,
  CONTROL_PARKED,
  CONTROL_SINCE_F64,
  CONTROL_STATE,
  CONTROL_STUCK,
  CONTROL_TURNS,
  COUNT_COUNT,
  Count,
  ThreadState,
} from "../../mailbox/layout.ts";
import { addressIn } from "../thread/addresses.ts";
import { countAgents, countFailingSectors } from "../thread/census.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { MeshPlan, ThreadView } from "../thread/memory.ts";
import { hasCrashed, restartsOf } from "./restarts.ts";
import type { ProbedHealth, ServiceWatch } from "./service-watch.ts";
import { StateTimes } from "./state-times.ts";

/** A turn shown as "blocked" has run longer than this, ms. */
const BLOCKED_MS = 200;

/** How often the worker of each thread was replaced. */
export interface WorkerRestarts {
  restartsOf(thread: number): number;
}

/** Reads a mesh's status from shared memory, so it works even when the threads do not answer. */
export class StatusReader {
  /** Set once the mesh probes its services. */
  services: ServiceWatch | undefined;
  readonly #plan: MeshPlan;
  readonly #view: ThreadView;
  readonly #workers: WorkerRestarts;
  readonly #clock: Clock;
  readonly #startedMs: number;
  readonly #lasting: LastingScores;
  readonly #stateTimes: StateTimes;
  readonly #peers: Peers;
  readonly #counts = new Float64Array(COUNT_COUNT);
  #hasOnlyServices: boolean | undefined;

  constructor(
    { plan, view, ports, departures }: ThreadContext,
    workers: WorkerRestarts,
    peers: Peers,
  ) {
    this.#peers = peers;
    this.#plan = plan;
    this.#view = view;
    this.#workers = workers;
    this.#clock = ports.clock;
    this.#startedMs = ports.clock.nowMs();
    this.#lasting = new LastingScores(view.topology.agents);
    this.#stateTimes = new StateTimes(view);
    departures.onAgent((row) => {
      this.#lasting.forget(row);
      this.#stateTimes.forget(row);
    });
  }

  /** Samples the agents' scores and states; called about once a second while the mesh runs. */
  sample(): void {
    this.#stateTimes.sample(this.#clock.nowMs());
    this.#lasting.sample(this.#view.registry.score);
  }

  read(state: MeshStatus["state"], stats: GlobalStats): MeshStatus {
    const sums = this.#sum();
    const { topology } = this.#view;
    const accounted =
      sums[Count.HANDLED] + sums[Count.EXPIRED] + sums[Count.DEAD_LETTERED] + sums[Count.IN_FLIGHT];
    const { agents: counted, byThread } = this.#countAgents();
    const unprobed = counted.offline > 0 ? this.countUnprobed() : 0;
    const agents = {
      ...counted,
      total: counted.total - unprobed,
      offline: counted.offline - unprobed,
    };
    const mayBeEmpty = topology.named > 0 || topology.tree?.members !== undefined;
    const failing = mayBeEmpty ? this.#countFailingSectors(agents.offline, stats) : 0;
    const workers = byThread.slice(1).map((members, i) => this.#worker(i + 1, members));
    return {
      agents,
      sectors: {
        total: topology.sectors,
        // A sector of named agents or of members is healthy while it is empty, too.
        healthy: mayBeEmpty ? topology.sectors - failing : stats.sectorsHealthy,
      },
      meanImpedance: stats.globalMeanImpedance,
      p95Impedance: stats.globalP95Impedance,
      heartbeats: sums[Count.HEARTBEATS],
      messages: {
        sent: sums[Count.SENT],
        accepted: sums[Count.ACCEPTED],
        handled: sums[Count.HANDLED],
        expired: sums[Count.EXPIRED],
        deadLettered: sums[Count.DEAD_LETTERED],
        inFlight: sums[Count.IN_FLIGHT],
        redelivered: sums[Count.REDELIVERED],
        shed: [sums[Count.SHED], sums[Count.SHED + 1], sums[Count.SHED + 2]],
        conflicts: sums[Count.CONFLICTS],
        corrupt: sums[Count.CORRUPT],
      },
      lost: sums[Count.ACCEPTED] - accounted,
      restarts: {
        agents: sums[Count.RESTARTS],
        workers: workers.reduce((total, worker) => total + worker.restarts, 0),
      },
      workers,
      uptimeMs: this.#clock.nowMs() - this.#startedMs,
      state,
    };
  }

  /** The services that have a row, but are neither up nor down yet. No count of agents includes them. */
  countUnprobed(): number {
    const { names, registry } = this.#view;
    let count = 0;
    for (const name of this.services?.notDown() ?? []) {
      const row = names?.rowOf(name) ?? -1;
      if (row >= 0 && downReason(registry, row) === "unreachable") count++;
    }
    return count;
  }

  /** Whether a row has a service that is unreachable only because it has not been probed yet. */
  isUnprobed(row: number): boolean {
    if (this.services === undefined) return false;
    return (
      downReason(this.#view.registry, row) === "unreachable" && this.#probed(row)?.isDown === false
    );
  }

  /** Undefined unless the row has a service of this node. */
  #probed(row: number): ProbedHealth | undefined {
    const name = this.services && this.#view.names?.nameOf(row);
    return name === undefined ? undefined : this.services?.healthOf(name);
  }

  #countFailingSectors(offline: number, { sectorsDegraded }: GlobalStats): number {
    const { names, placement } = this.#view;
    if (this.services === undefined || offline === 0)
      return sectorsDegraded > 0 ? Math.min(sectorsDegraded, countFailingSectors(this.#view)) : 0;
    // The rows of other nodes have no names here, so a service can be told from a device only if there are no devices.
    this.#hasOnlyServices ??= names?.outline.every(({ remote, http }) => !remote || http) === true;
    return countFailingSectors(this.#view, (row) =>
      placement[row] === 0 ? this.#hasOnlyServices === true : this.#probed(row)?.isDown === true,
    );
  }

  /** Messages in custody or in transit, mesh-wide, as of the last commits. */
  inFlight(): number {
    const sums = this.#sum();
    return sums[Count.IN_FLIGHT] + Math.max(0, sums[Count.SENT] - sums[Count.ACCEPTED]);
  }

  /** Messages redelivered on `thread` since the start. */
  redelivered(thread: number): number {
    return this.#sum([this.#view.threadDoubles[thread]])[Count.REDELIVERED];
  }

  /** The sums of the counters in these threads' control blocks. */
  #sum(threads: readonly Float64Array[] = this.#view.threadDoubles): Float64Array {
    const sums = new Float64Array(COUNT_COUNT);
    for (const control of threads) {
      readCounts(control, this.#counts);
      for (let i = 0; i < COUNT_COUNT; i++) sums[i] += this.#counts[i];
    }
    return sums;
  }

  /** One pass over all rows, which main makes every second. */
  #countAgents(): { readonly agents: MeshStatus["agents"]; readonly byThread: number[] } {
    const { topology, placement } = this.#view;
    const byThread = new Array<number>(this.#plan.threads).fill(0);
    const sum = { total: 0, active: 0, degraded: 0, offline: 0, quarantined: 0 };
    for (let from = 0; from < topology.agents; from += topology.agentsPerSector) {
      const counts = countAgents(this.#view, from, from + topology.agentsPerSector);
      for (const key of Object.keys(sum) as (keyof typeof sum)[]) sum[key] += counts[key];
      // A sector is never split across threads.
      byThread[placement[from]] += counts.total;
    }
    return { agents: sum, byThread };
  }

  /** A worker as the watchdog sees it. */
  worker(thread: number): WorkerStatus {
    return this.#worker(thread, this.#countAgents().byThread[thread]);
  }

  #worker(thread: number, agents: number): WorkerStatus {
    const control = controlOf(this.#plan.memory.control, thread);
    const current = Atomics.load(control, CONTROL_CURRENT);
    const sinceMs = this.#clock.nowMs() - this.#view.threadDoubles[thread][CONTROL_SINCE_F64];
    const isStuck = Atomics.load(control, CONTROL_STUCK) === 1;
    return {
      name: `worker-${thread}`,
      state: isStuck ? "blocked" : stateName(control, current !== 0 && sinceMs > BLOCKED_MS),
      ...(isStuck && { isInNativeCall: true }),
      agents,
      turns: Atomics.load(control, CONTROL_TURNS) >>> 0,
      restarts: this.#workers.restartsOf(thread),
      ...defined({ heapBytes: this.#view.heapBytes[thread] || undefined }),
      ...(current !== 0 && {
        current: { address: addressIn(this.#view, current - 1), sinceMs: Math.max(0, sinceMs) },
      }),
    };
  }

  /** `worker-1`, `main`, or the node that runs its sector. */
  workerOf(index: number): string {
    const { placement, topology } = this.#view;
    const thread = placement[index];
    if (thread !== 0) return `worker-${thread}`;
    const sector = sectorOf(topology, index);
    const node = sector < 0 ? undefined : this.#peers.hostOfSector(sector);
    return node === undefined ? "main" : `node ${node}`;
  }

  /** An inspection without the agent's own state. */
  inspect(
    index: number,
    capabilities: CapabilityTable,
    incidents: readonly Incident[],
  ): Omit<Inspection, "state"> {
    const { registry, topology } = this.#view;
    const cluster = clusterOf(topology, index);
    const sector = sectorOf(topology, index);
    const running = this.running(index);
    return {
      address: addressIn(this.#view, index),
      kind: kindOf(topology, index),
      worker: this.workerOf(index),
      impedance: this.#row(index, capabilities),
      ...((index < topology.agents || index >= topology.spawnBase) && this.troubleOf(index)),
      restarts: registry.restarts[index],
      generation: registry.generation[index],
      handled:
        this.#view.names?.ownCount(index, registry.handled[index]) ?? registry.handled[index],
      failed: registry.failed[index],
      ...(running === undefined ? {} : { current: running }),
      queue: { depth: registry.queueDepth[index], bytes: registry.queueBytes[index] },
      incidents,
      ...(cluster >= 0 && { cluster: this.clusterSummary(cluster) }),
      ...(sector < 0 ? {} : { sector: this.sectorSummary(sector) }),
    };
  }

  sectorSummary(sector: number): SectorSummary {
    const { sectors, topology } = this.#view;
    const summary = readSectorSummary(sectors, topology, sector);
    const now = this.#countNow(sector, topology.agentsPerSector);
    const counts = now && { totalAgents: now.total, activeAgents: now.active };
    return withDates(this.#clock, { ...summary, ...counts }, "lastUpdatedMs");
  }

  /** The agents of the `nth` run of rows, in a tree with members. A summary would lack those added since its heartbeat. */
  #countNow(nth: number, rows: number): AgentCounts | undefined {
    const view = this.#view;
    return view.topology.tree?.members && countAgents(view, nth * rows, (nth + 1) * rows);
  }

  /** A cluster's summary, with the names of named agents. */
  clusterSummary(cluster: number): ClusterSummary {
    const { clusters, topology } = this.#view;
    const now = this.#countNow(cluster, topology.agentsPerCluster);
    const counts = now && { agentCount: now.total, activeCount: now.active };
    const summary = withDates(
      this.#clock,
      { ...readClusterSummary(clusters, topology, cluster), ...counts },
      "lastUpdatedMs",
    );
    if (summary.slowestAgent === null) return summary;
    return {
      ...summary,
      slowestAgent: addressIn(this.#view, clusters.slowestAgent[cluster]),
      fastestAgent: addressIn(this.#view, clusters.fastestAgent[cluster]),
    };
  }

  /** The agent's open turn, if any. */
  running(index: number): Inspection["current"] | undefined {
    const { registry, placement } = this.#view;
    const thread = placement[index];
    const nowMs = this.#clock.nowMs();
    const waitsOn =
      registry.waitsOn[index] < 0 ? [] : [addressIn(this.#view, registry.waitsOn[index])];
    if (registry.currentSinceMs[index] > 0) {
      const sinceMs = nowMs - registry.currentSinceMs[index];
      return { sequence: registry.currentMessage[index], sinceMs, waitsOn, suspended: true };
    }
    const control = controlOf(this.#plan.memory.control, thread);
    if (thread === 0 || Atomics.load(control, CONTROL_CURRENT) !== index + 1) return undefined;
    const sinceMs = nowMs - this.#view.threadDoubles[thread][CONTROL_SINCE_F64];
    return { sequence: registry.currentMessage[index], sinceMs, waitsOn: [], suspended: false };
  }

  agents(
    filter: AgentFilter,
    capabilities: CapabilityTable,
    candidates: Iterable<number>,
  ): readonly AgentImpedance[] {
    return this.#find(filter, capabilities, candidates).map((row) => this.#row(row, capabilities));
  }

  /** Like {@link agents}, with their health. */
  listAgents(
    filter: AgentListFilter,
    capabilities: CapabilityTable,
    candidates: Iterable<number>,
  ): readonly ListedAgent[] {
    const { routes, registry, topology } = this.#view;
    return this.#find(filter, capabilities, candidates).map((row) => ({
      ...this.#row(row, capabilities),
      ...this.healthOf(row),
      ...(row >= topology.spawnBase && { childOf: addressIn(this.#view, routes.homeOf(row)) }),
      ...defined({
        restarts: restartsOf(registry, row) || undefined,
        childRestarts: registry.childRestarts[row] || undefined,
      }),
      isAvoided: routes.isAvoided(row, SKIP_MARKS | FROZEN_MARKS),
    }));
  }

  healthOf(row: number): AgentHealth {
    const { registry, lastErrors } = this.#view;
    const found = this.#probed(row);
    const error = lastErrors.of(row);
    const down = this.isUnprobed(row)
      ? (found?.containerState ?? "starting")
      : downReason(registry, row);
    const { isDown, downSinceMs, ...probed } = found ?? {};
    return {
      ...probed,
      ...defined({ downReason: down, lastError: error && withDates(this.#clock, error, "atMs") }),
      ...(down === undefined && lastErrors.isFailing(row) && { isFailing: true as const }),
      stateSinceMs: toDateMs(
        this.#clock,
        downSinceMs ?? this.#stateTimes.sinceMs(row, this.#clock.nowMs()),
      ),
    };
  }

  /** The `health` member of a report on one agent; empty if the agent is up and nothing is amiss. */
  troubleOf(row: number): { readonly health?: AgentHealth } {
    const health = this.healthOf(row);
    const { stateSinceMs, ...trouble } = health;
    return Object.keys(trouble).length === 0 ? {} : { health };
  }

  #find(
    filter: AgentListFilter,
    capabilities: CapabilityTable,
    candidates: Iterable<number>,
  ): readonly number[] {
    const { registry, remoteSigns, lastErrors } = this.#view;
    const isRemote = (row: number): boolean =>
      remoteSigns.hasRemote[row] === 1 || downReason(registry, row) === "unreachable";
    const found = [...candidates].filter(
      (row) =>
        matches(filter, registry, capabilities, row) &&
        (filter.state === undefined || !this.isUnprobed(row)) &&
        (filter.remote !== true || isRemote(row)),
    );
    if (filter.restarts === true) return this.#byRestarts(found).slice(0, filter.limit ?? 100);
    if (filter.slow === true || filter.worst === true) {
      const nowMs = this.#clock.nowMs();
      // Read once: workers write these columns while the sort runs.
      const ranks = new Float64Array(registry.state.length);
      for (const row of found) {
        const delayMs = totalDelayOf(registry, row) ?? -1;
        const isDown = downReason(registry, row) !== undefined && !this.isUnprobed(row);
        ranks[row] = filter.worst
          ? severityOf(isDown, nowMs - lastErrors.timeOf(row), delayMs, lastErrors.isFailing(row))
          : delayMs;
      }
      found.sort((a, b) => ranks[b] - ranks[a]);
    }
    return found.slice(0, filter.limit ?? 100);
  }

  #byRestarts(rows: readonly number[]): number[] {
    const { registry } = this.#view;
    return rows
      .map((row) => ({ row, restarts: restartsOf(registry, row) }))
      .filter(
        ({ row, restarts }) =>
          restarts > 0 ||
          (downReason(registry, row) !== undefined && hasCrashed(this.healthOf(row))),
      )
      .sort((a, b) => b.restarts - a.restarts)
      .map(({ row }) => row);
  }

  #row(
    index: number,
    capabilities: CapabilityTable,
  ): AgentImpedance & Pick<ListedAgent, "isMeasured" | "isProcessingMeasured"> {
    const { registry, topology, names } = this.#view;
    const row = {
      ...readRow(
        registry,
        topology,
        capabilities,
        index,
        this.#lasting.of(index),
        wallOffsetMs(this.#clock),
      ),
      ...defined({ processorMs: this.#view.processorMs[index] || undefined }),
      isMeasured: totalDelayOf(registry, index) !== undefined,
      isProcessingMeasured: (registry.flags[index] & FLAG_PROCESSING_MEASURED) !== 0,
    };
    const name = names?.nameOf(index);
    if (name === undefined)
      return index < topology.spawnBase ? row : { ...row, agentId: addressIn(this.#view, index) };
    const { probeStatus, closesAtOnce, containerState } = this.services?.healthOf(name) ?? {};
    return {
      ...row,
      agentId: name,
      ...defined({ probeStatus, closesAtOnce, containerState }),
      ...(this.isUnprobed(index) && { isUnprobed: true }),
    };
  }
}

function matches(
  { state: wanted, class: agentClass, capability }: AgentFilter,
  registry: Registry,
  capabilities: CapabilityTable,
  index: number,
): boolean {
  const state = reportedState(registry, index);
  if (wanted === "degraded") {
    const flagged = state === ACTIVE && (registry.flags[index] & FLAG_DEGRADED) !== 0;
    if (state !== DEGRADED && !flagged) return false;
  } else if (wanted !== undefined && operationalState(state) !== wanted) return false;
  if (agentClass !== undefined) {
    const isDeclared = registry.isUnclassified[index] === 0;
    if (!isDeclared || impedanceClassName(registry.class[index]) !== agentClass) return false;
  }
  return capability === undefined || hasCapability(registry, index, capabilities.bitOf(capability));
}

function stateName(control: Int32Array, blocked: boolean): WorkerStatus["state"] {
  switch (Atomics.load(control, CONTROL_STATE)) {
    case ThreadState.RUNNING:
      if (blocked) return "blocked";
      if (Atomics.load(control, CONTROL_FROZEN) !== 0) return "frozen";
      return Atomics.load(control, CONTROL_PARKED) === 1 ? "parked" : "running";
    case ThreadState.LOST:
      return "restarting";
    case ThreadState.STARTING:
      return "starting";
    default:
      return "stopped";
  }
}
