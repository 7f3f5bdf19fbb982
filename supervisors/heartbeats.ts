import type { AgentCell } from "../actors/cell/cell.ts";
import type { CellTable } from "../actors/cell/cell-table.ts";
import type { Hooks, Probes } from "../actors/hooks.ts";
import type { ContextIntegrity } from "../actors/lifecycle/context-integrity.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import type { TimerTarget } from "../actors/thread/timer-wheel.ts";
import type { Probe, UntimedWait } from "../base/api/actor/behavior.ts";
import { ACTIVE } from "../base/coordination/registry/agent-state.ts";
import { foldCluster, foldSector } from "../base/coordination/registry/aggregate.ts";
import { MODES } from "../base/coordination/safeguards/operating-mode.ts";
import { Count } from "../mailbox/layout.ts";
import type { ArrivalPlanner } from "../operations/sector/arrival-planner.ts";
import { initialProbes, type StartProbes } from "./initial-probes.ts";
import { ProbeRetries } from "./probe-retries.ts";
import type { SupervisionTree } from "./supervision-tree.ts";

/**
 * Slices of the heartbeat period over which the clusters are spread. Waking a thread costs as much as a thousand
 * heartbeats, so there are few: with a 5 s period, one every 250 ms.
 */
const PARTS = 20;
/** Agents without a `probe` only have their rows refreshed, so fewer slices do, of up to this many agents. */
const MIN_PARTS = 5;
const AGENTS_PER_PART = 3_000;

/** While the mode suspends background work, agents are probed once in this many rounds: every 30 s by default. */
const SPARSE_ROUNDS = 6;

/** The collaborators of {@link Heartbeats}. */
export interface HeartbeatsParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "freezeGate" | "named">;
  readonly cells: CellTable;
  readonly contextIntegrity: ContextIntegrity;
  readonly arrivalPlanner: ArrivalPlanner;
  readonly supervisionTree: SupervisionTree;
}

/**
 * The heartbeats of this thread's agents. Once a period each lead refreshes its rows and folds them into its summary;
 * after a sector's last cluster, the coordinator folds those summaries. Clusters are spread evenly over the period.
 */
export class Heartbeats implements Probes, TimerTarget {
  readonly #thread: ThreadContext;
  readonly #parts: HeartbeatsParts;
  #firstCluster = 0;
  #clusters = 0;
  #next = 0;
  #startMs = 0;
  /** Cluster heartbeats since the start. */
  #heartbeatCount = 0;
  #hasProbes = false;
  readonly #unanswered: ProbeRetries;
  readonly #initialProbes: StartProbes;

  constructor(parts: HeartbeatsParts) {
    const { thread, arrivalPlanner } = parts;
    this.#parts = parts;
    this.#thread = thread;
    this.#unanswered = new ProbeRetries(parts, (agent) => this.#probeAgain(agent));
    this.#initialProbes = initialProbes(parts, this.#unanswered, this);
    // An operation does not measure the agents that it skips. An estimate that is too high by chance would stay so,
    // while the others keep changing, and the earliest T would rise with every operation.
    const prober: TimerTarget = { onTimer: (agent) => this.probe(agent) };
    arrivalPlanner.onTooSlow = (agent) => {
      if (this.#hasProbes && MODES[thread.view.routes.mode].limits.background)
        thread.wheel.schedule(thread.nowMs, prober, agent);
    };
  }

  /** Folds all clusters of this thread once, and then each once a period. */
  start(firstCluster: number, clusters: number): void {
    this.#firstCluster = firstCluster;
    this.#clusters = clusters;
    this.#startMs = this.#thread.nowMs;
    for (let i = 0; i < clusters; i++) {
      // Probe first, before any prediction relies on these agents.
      this.#probe(firstCluster + i);
      this.#fold(firstCluster + i);
    }
    this.#beginInitialProbes();
    this.#schedule();
  }

  onTimer(_data: number, nowMs: number): void {
    const { heartbeatMs } = this.#thread.plan;
    const due = Math.floor(((nowMs - this.#startMs) / heartbeatMs) * this.#clusters);
    // After a long pause, one full round is enough to catch up.
    if (due - this.#heartbeatCount > this.#clusters) this.#heartbeatCount = due - this.#clusters;
    while (this.#heartbeatCount < due) {
      this.#beat(this.#firstCluster + this.#next);
      this.#next = (this.#next + 1) % this.#clusters;
      this.#heartbeatCount++;
    }
    this.#parts.hooks.named?.checkClock();
    this.#schedule();
  }

  /** Probes and folds a cluster whose agents have just started, ahead of its regular heartbeat. */
  refresh(cluster: number): void {
    this.#probe(cluster);
    this.#beginInitialProbes();
    this.#fold(cluster, true);
  }

  #beginInitialProbes(): void {
    if (!this.#hasProbes) return;
    const { agentsPerCluster } = this.#thread.view.topology;
    const from = this.#firstCluster * agentsPerCluster;
    this.#initialProbes(from, from + this.#clusters * agentsPerCluster);
  }

  #schedule(): void {
    if (this.#clusters === 0) return;
    const { plan, view, wheel, nowMs } = this.#thread;
    const agents = this.#clusters * view.topology.agentsPerCluster;
    const parts = this.#hasProbes ? PARTS : Math.max(MIN_PARTS, agents / AGENTS_PER_PART);
    const part = plan.heartbeatMs / Math.min(parts, PARTS, this.#clusters);
    wheel.schedule(nowMs + part, this, 0);
  }

  #beat(cluster: number): void {
    const { counters, view } = this.#thread;
    this.#probe(cluster);
    this.#fold(cluster);
    counters.counts[Count.HEARTBEATS] += view.clusters.activeCount[cluster];
    this.#thread.touch();
  }

  /** Also folds its sector, after the sector's last cluster or if `isUrgent`. */
  #fold(cluster: number, isUrgent = false): void {
    const { view, nowMs } = this.#thread;
    const { topology } = view;
    foldCluster(view.registry, topology, view.clusters, cluster, nowMs);
    if (!isUrgent && (cluster + 1) % topology.clustersPerSector !== 0) return;
    const sector = Math.floor(cluster / topology.clustersPerSector);
    foldSector(view.clusters, topology, view.sectors, sector, nowMs);
  }

  /** Probes a cluster's remote agents and checks its agents' contexts. */
  #probe(cluster: number): void {
    const { view } = this.#thread;
    const { agentsPerCluster } = view.topology;
    const from = cluster * agentsPerCluster;
    const round = Math.floor(this.#heartbeatCount / Math.max(1, this.#clusters));
    // Probing is background work, but missed heartbeats are still checked in every round.
    const isDue = MODES[view.routes.mode].limits.background || round % SPARSE_ROUNDS === 0;
    for (let agent = from; agent < from + agentsPerCluster; agent++) {
      const cell = this.#parts.cells.cellOf(agent);
      if (cell === undefined || !cell.alive) continue;
      if (cell.behavior.context !== undefined && view.registry.state[agent] === ACTIVE)
        this.#parts.contextIntegrity.isWhole(cell);
      if (cell.behavior.probe !== undefined && !this.#unanswered.isMissed(agent) && isDue)
        this.#ask(cell);
    }
  }

  /** Probes one agent, if it has a `probe`, is up and has answered its last one. */
  probe(agent: number): void {
    if (!this.#unanswered.has(agent)) this.#probeAgain(agent);
  }

  #probeAgain(agent: number): void {
    const cell = this.#parts.cells.cellOf(agent);
    if (cell?.alive === true) this.#ask(cell);
  }

  #ask(cell: AgentCell): void {
    const { view, ports } = this.#thread;
    if (cell.behavior.probe === undefined || view.registry.state[cell.self] !== ACTIVE) return;
    this.#hasProbes = true;
    let sentMs = ports.clock.nowMs();
    let queued: Promise<unknown> | undefined;
    const untimed: UntimedWait = (ready) => {
      const left = Promise.resolve(ready).finally(() => {
        sentMs = ports.clock.nowMs();
      });
      queued = left;
      return left;
    };
    const onAnswer = (probe: Probe | undefined): void => {
      this.#unanswered.clear(cell.self);
      view.remoteSigns.probedMs[cell.self] = ports.clock.nowMs();
      this.#observe(cell.self, probe, sentMs);
    };
    try {
      const probe = cell.behavior.probe(cell.state, cell.context, untimed);
      if (probe === undefined) return;
      if (probe instanceof Promise) {
        // A probe that ends first no longer waits.
        this.#unanswered.sent(cell, sentMs, queued && Promise.race([queued, probe]));
        this.#await(cell, probe, onAnswer);
      } else onAnswer(probe);
    } catch (error) {
      this.#parts.supervisionTree.fail(cell, error);
    }
  }

  #await(
    cell: AgentCell,
    probe: Promise<Probe | undefined>,
    onAnswer: (probe: Probe | undefined) => void,
  ): void {
    probe.then(
      (value) => {
        if (cell.alive) onAnswer(value);
      },
      (error) =>
        this.#parts.hooks.freezeGate.whenRunning(() => {
          if (!cell.alive) return;
          this.#thread.readClock();
          this.#unanswered.failed(cell.self, error);
        }),
    );
  }

  #observe(agent: number, probe: Probe | undefined, sentMs: number): void {
    if (probe === undefined) return;
    const { clockMs, queueDepth, rttMs = 0 } = probe;
    if (queueDepth !== undefined) this.#thread.remotes.setQueueDepth(agent, queueDepth);
    // Only the round trip and the remote time are known, so assume that the probe arrived halfway.
    if (clockMs !== undefined)
      this.#thread.remotes.clocks.observe(agent, sentMs, clockMs, clockMs, sentMs + rttMs);
    this.#parts.arrivalPlanner.selfReported.probed(agent, probe);
  }
}
