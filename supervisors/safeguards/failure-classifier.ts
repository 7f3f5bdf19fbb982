import { addressIn } from "../../actors/thread/addresses.ts";
import type { CircuitFailure } from "../../base/api/services/circuit-failure.ts";
import type {
  FailureClass,
  FailureCount,
  FailureReport,
} from "../../base/api/services/failure-api.ts";
import { BY_OPERATOR, type Incident } from "../../base/api/services/incident-api.ts";
import { getOrCreate, setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { isBeating } from "../../base/coordination/registry/heartbeat.ts";
import { isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { FLAG_SPIKING, type Registry } from "../../base/coordination/registry/registry.ts";
import { isPerson } from "../../base/coordination/registry/timing-class.ts";
import { FROZEN_MARKS, RouteMark } from "../../base/coordination/routing/routes.ts";
import { FailureGrowth } from "../../base/coordination/safeguards/failure-growth.ts";
import { SpikeWatch } from "../../base/coordination/safeguards/spike-watch.ts";
import { clusterAddress, sectorAddress } from "../../base/coordination/topology/address.ts";
import { clusterOf, isNamedRow, sectorOf } from "../../base/coordination/topology/topology.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_CURRENT } from "../../mailbox/layout.ts";
import type { Gather } from "../../operations/orchestrator/gather.ts";
import { ProgressMap } from "../../operations/sector/sector-progress.ts";
import { FAILURE_CLASSES, failureClass } from "../failure-classes.ts";
import { FailureDetector } from "../failure-detector.ts";
import type { WorkerIncident } from "../supervision-tree.ts";
import type { MeshCircuits } from "./circuits.ts";
import type { SafeguardPorts } from "./safeguard-ports.ts";

/** A second failure of an agent within this time counts as consecutive, ms. */
const REPLACED_MS = 60_000;
/** Limits on the agents whose last failure is remembered, and on the list of recently failing sectors. */
const REMEMBERED = 10_000;
const RECENT = 256;
/** Characters of an answer that are kept as evidence. */
const EVIDENCE = 200;

/**
 * Classifies failures, feeds them to the circuit breakers, and carries out main's response to each class: it routes
 * around impedance spikes, quarantines Byzantine agents and isolates a sector from which failures spread.
 */
export class FailureClassifier implements FailureReport {
  readonly #ports: SafeguardPorts;
  readonly #circuits: MeshCircuits;
  readonly #counts = new Map<FailureClass, { count: number; escalated: number; lastMs: number }>();
  /** By agent: the time of its last failure, and the number of consecutive failures. */
  readonly #crashes = new Map<number, { readonly atMs: number; readonly onEnd: number }>();
  readonly #silences = new FailureDetector();
  readonly #growth = new FailureGrowth();
  readonly #spikes: SpikeWatch;
  /** The sectors of recent failures, oldest first. */
  readonly #recent: number[] = [];

  constructor(ports: SafeguardPorts, circuits: MeshCircuits) {
    this.#circuits = circuits;
    this.#ports = ports;
    const { agents, agentsPerCluster } = ports.thread.view.topology;
    const { escalateAt } = failureClass("IMPEDANCE_SPIKE");
    this.#spikes = new SpikeWatch(agents, agentsPerCluster, escalateAt);
    ports.thread.departures.onAgent((agent) => {
      this.#crashes.delete(agent);
      this.#silences.forget(agent);
      if (this.#spikes.forget(agent)) ports.routes.setMark(agent, 1, RouteMark.SPIKE, false);
    });
  }

  classes(): readonly FailureCount[] {
    const none = { count: 0, escalated: 0 };
    return FAILURE_CLASSES.map((entry) => ({
      ...entry,
      ...(this.#counts.get(entry.class) ?? none),
    }));
  }

  /** Classifies a worker's incident. A kill by an operator, or an agent that is only watched, is not a failure. */
  take({ handled, parents, ...incident }: WorkerIncident): Incident {
    const { topology } = this.#ports.thread.view;
    const { subject, atMs, error, decision } = incident;
    if (decision === "continue") return { ...incident, subject: `worker-${subject}` };
    const whole = {
      ...incident,
      subject: this.#addressOf(subject),
      ...defined({ parents: parents?.map((row) => this.#addressOf(row)) }),
    };
    if (error === BY_OPERATOR || decision === "watch") return whole;
    // A hung action, or a snapshot that cannot be saved or restored, says nothing about the agent's neighbours.
    if (decision === "abort" || decision === "rollback" || decision === "keep-state") return whole;
    const failure = incident.class ?? "AGENT_CRASH";
    // A lead fails as the result of its agents' failures, which have already been counted.
    const isAgent = subject < topology.agents || subject >= topology.spawnBase;
    const escalated =
      incident.escalated ??
      (!isAgent || this.#consecutiveFailures(subject, atMs) >= failureClass(failure).escalateAt);
    this.#count(failure, escalated, atMs);
    // Of the agents' network failures, only a probe is retried.
    const missedProbe = failure === "TRANSIENT_NETWORK" && decision === "retry";
    if (isAgent)
      this.#failed(subject, `${failure}: ${error}`, atMs, { ...defined({ handled }), missedProbe });
    return { ...whole, class: failure, ...(escalated && { escalated }) };
  }

  /** Records an outside ask that got no answer within `waitedMs`, from an agent that is at fault or remote. */
  silent(agent: number, waitedMs: number): void {
    const { departures } = this.#ports.thread;
    if (this.#ports.isPaused() || departures.hasLeftAfter(agent, this.#ports.nowMs() - waitedMs))
      return;
    const { registry, placement } = this.#ports.thread.view;
    const reason = "TRANSIENT_NETWORK: an ask was not answered";
    if (placement[agent] === 0) {
      const unanswered = { agents: [agent], least: 1, waitedMs };
      this.#circuits.report({ of: "agent", index: agent, reason, unanswered });
      return;
    }
    const nowMs = this.#ports.nowMs();
    const verdict = this.#silences.note(agent, registry.handled[agent]);
    if (verdict === "known") return;
    this.#count("TRANSIENT_NETWORK", verdict === "escalated", nowMs);
    this.#failed(agent, reason, nowMs);
    if (verdict === "escalated")
      this.#reportIncident("TRANSIENT_NETWORK", this.#addressOf(agent), "escalate", SILENT);
  }

  /** Checks a finished operation: a cluster in which most agents did not answer has failed. */
  gathered({ shares, plan }: Gather): void {
    if (this.#ports.isPaused()) return;
    const { topology, registry, routes } = this.#ports.thread.view;
    const waitedMs = this.#ports.nowMs() - plan.createdMs;
    for (const share of shares.values()) {
      const heard = share.count(ProgressMap.DONE) + share.count(ProgressMap.SKIPPED);
      if (heard === share.selected) continue;
      const asked = new Map<number, { agents: number[]; all: number }>();
      for (const bit of share.bits()) {
        const agent = share.sector * topology.agentsPerSector + bit;
        if (isPerson(registry, agent) || share.has(ProgressMap.SKIPPED, bit)) continue;
        if ((routes.marks[agent] & FROZEN_MARKS) !== 0) continue;
        const cluster = clusterOf(topology, agent);
        const counts = getOrCreate(asked, cluster, () => ({ agents: [], all: 0 }));
        counts.all++;
        // A failed agent is already counted through its incident, and an absent one is not silent.
        if (!share.has(ProgressMap.DONE, bit) && isBeating(registry.state[agent]))
          counts.agents.push(agent);
      }
      for (const [index, { agents, all }] of asked) {
        const least = Math.max(2, Math.floor(all / 2) + 1);
        if (agents.length < least) continue;
        const reason = `TRANSIENT_NETWORK: ${agents.length} of ${all} agents did not answer an operation`;
        const unanswered = { agents, least, waitedMs };
        if (this.#circuits.report({ of: "cluster", index, reason, unanswered }))
          this.#count("TRANSIENT_NETWORK", false, this.#ports.nowMs());
      }
    }
  }

  /** Counts an unplanned worker loss as a failure of only the agent whose turn or `init` was running. */
  workerLost(threadId: number, reason: string): void {
    if (reason === BY_OPERATOR) return;
    const { thread } = this.#ports;
    this.#count("AGENT_CRASH", false, this.#ports.nowMs());
    const control = controlOf(thread.plan.memory.control, threadId);
    const index = Atomics.load(control, CONTROL_CURRENT) - 1;
    if (index >= 0)
      this.#circuits.report({
        of: "agent",
        index,
        reason: `AGENT_CRASH: worker-${threadId}: ${reason}`,
      });
  }

  /** Has the workers quarantine agents that contradicted their peers on a question with one right answer. */
  contradicted(dissenters: readonly (readonly [agent: number, answer: string])[]): void {
    const { thread, outbox } = this.#ports;
    for (const [agent, answer] of dissenters) {
      const reason = `its answer contradicts its peers: ${answer.slice(0, EVIDENCE)}`;
      const failure: FailureClass = "BYZANTINE_BEHAVIOR";
      outbox.posts.control(agent, 0, { verb: "quarantine", reason, failure });
    }
    thread.nudge();
  }

  /** Checks for impedance spikes; called about once a second. */
  tick(): void {
    const { thread, routes, log } = this.#ports;
    const { registry, topology, placement } = thread.view;
    const spiking: number[] = [];
    const { flags, state } = registry;
    for (let agent = 0, { agents } = topology; agent < agents; agent++) {
      if ((flags[agent] & FLAG_SPIKING) === 0 || !isBeating(state[agent])) continue;
      // No other agent can stand in for a named one or a device, so routing around it would only lose its calls.
      if (!isNamedRow(topology, agent)) spiking.push(agent);
    }
    const { around, back, clusters } = this.#spikes.check(spiking, this.#ports.nowMs());
    for (const agent of around) {
      routes.setMark(agent, 1, RouteMark.SPIKE, true);
      // Every node routes around the agent, but only its own node reports it.
      if (placement[agent] === 0) continue;
      this.#count("IMPEDANCE_SPIKE", false, this.#ports.nowMs());
      const spike = spikeOf(registry, agent);
      this.#reportIncident("IMPEDANCE_SPIKE", this.#addressOf(agent), "route-around", spike);
    }
    for (const agent of back) {
      routes.setMark(agent, 1, RouteMark.SPIKE, false);
      log.info({ agent: this.#addressOf(agent) }, "readmitted after an impedance spike");
    }
    for (const cluster of clusters) {
      if (placement[cluster * topology.agentsPerCluster] === 0) continue;
      this.#count("IMPEDANCE_SPIKE", true, this.#ports.nowMs());
      const address = clusterAddress(topology, cluster);
      this.#reportIncident("IMPEDANCE_SPIKE", address, "escalate", "several of its agents spike");
    }
  }

  #addressOf(row: number): string {
    return addressIn(this.#ports.thread.view, row);
  }

  #count(failure: FailureClass, escalated: boolean, atMs: number): void {
    const known = getOrCreate(this.#counts, failure, () => ({ count: 0, escalated: 0, lastMs: 0 }));
    known.count++;
    if (escalated) known.escalated++;
    known.lastMs = toDateMs(this.#ports.thread.ports.clock, atMs);
  }

  /** Records a failure and returns the agent's number of consecutive failures, including this one. */
  #consecutiveFailures(agent: number, atMs: number): number {
    if (isVacantPlace(this.#ports.thread.view, agent)) return 1;
    const before = this.#crashes.get(agent);
    const onEnd = before !== undefined && atMs - before.atMs < REPLACED_MS ? before.onEnd + 1 : 1;
    setNewest(this.#crashes, agent, { atMs, onEnd }, REMEMBERED);
    return onEnd;
  }

  /** Reports an agent's failure to the breakers, and checks whether failures are spreading. */
  #failed(
    agent: number,
    reason: string,
    nowMs: number,
    details: Pick<CircuitFailure, "handled" | "missedProbe"> = {},
  ): void {
    const { thread } = this.#ports;
    const sector = sectorOf(thread.view.topology, agent);
    this.#circuits.report({ of: "agent", index: agent, reason, ...details });
    if (sector < 0) return;
    this.#recent.push(sector);
    if (this.#recent.length > RECENT) this.#recent.shift();
    if (!this.#growth.fail(nowMs)) return;
    const worst = mostFrequent(this.#recent);
    const counts = this.#growth.counts.join(", ");
    const spread = `failures spread: ${counts} in windows of 5 s`;
    const text = `${spread}; the sector with most of them is isolated`;
    this.#count("CASCADE_FAILURE", true, nowMs);
    if (this.#circuits.report({ of: "sector", index: worst, reason: `CASCADE_FAILURE: ${text}` }))
      this.#reportIncident("CASCADE_FAILURE", sectorAddress(worst), "isolate", text);
    else {
      const spared = `${spread}; the sector with most of them is mostly healthy, and is not isolated`;
      this.#reportIncident("CASCADE_FAILURE", sectorAddress(worst), "escalate", spared);
    }
  }

  #reportIncident(
    failure: FailureClass,
    subject: string,
    decision: Incident["decision"],
    error: string,
  ): void {
    const { onIncident } = this.#ports;
    const escalated = decision !== "route-around";
    const reported = { atMs: this.#ports.nowMs(), subject, error, decision, delayMs: 0 };
    onIncident({ ...reported, class: failure, ...(escalated && { escalated }) });
  }
}

const SILENT = "3 consecutive asks were not answered, and nothing was handled in between";

function spikeOf(registry: Registry, agent: number): string {
  const [score, usual] = [registry.score[agent], registry.baselineScore[agent]].map(Math.round);
  return `impedance ${score}, usually ${usual}`;
}

function mostFrequent(sectors: readonly number[]): number {
  const counts = new Map<number, number>();
  for (const sector of sectors) counts.set(sector, (counts.get(sector) ?? 0) + 1);
  return [...counts].reduce((most, entry) => (entry[1] > most[1] ? entry : most))[0];
}
