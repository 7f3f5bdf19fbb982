import type { EndReason } from "../actors/actor-lifecycle.ts";
import type { AgentCell } from "../actors/cell.ts";
import { describeError, type ErrorDetails, summaryOf } from "../api/actor/error-details.ts";
import type { FailureClass } from "../api/mesh/failure-api.ts";
import { BY_OPERATOR, type Incident } from "../api/mesh/incident-api.ts";
import type { Supervision } from "../api/mesh/supervision.ts";
import { isOver, OFFLINE, STARTING } from "../coordination/agent-state.ts";
import { clusterOf, leadOf } from "../coordination/topology.ts";
import type { Dispatcher } from "../runtime/dispatch/dispatcher.ts";
import { FailureDetector } from "./failure-detector.ts";
import type { ExitReason } from "./restart.ts";
import { type ChildSpec, type RestartDecision, Supervisor } from "./supervisor.ts";

/** An incident as a shard reports it. Main formats the subject's address, to keep that off the restart path. */
export interface ShardIncident extends Omit<Incident, "subject"> {
  /** Index of an agent, or of a lead for its cluster; with the decision `continue`, of the thread. */
  readonly subject: number;
  /** Turns that the subject had completed by then: one more shows that it has recovered. */
  readonly handled?: number;
}

/** Failed restores that a thread logs as errors; all of them are incidents. */
const LOGGED_RESTORES = 10;
/** Characters of a failure's text that are kept. */
const MAX_ERROR_TEXT = 500;
/** Maximum size of an incident's exception, bytes. */
const MAX_EXCEPTION_BYTES = 4096;
/** Encoded bytes of an incident at most, without its text and exception. */
const INCIDENT_BYTES = 300;
/** Incidents that may wait for main before stray errors are no longer added: a frozen thread reports nothing. */
const MAX_WAITING_STRAYS = 1_000;

/** The error fields of an incident, other than its text. */
type Thrown = Pick<Incident, "exception" | "isStartFailure">;

/**
 * The supervision tree: when an agent fails, asks its supervisor, carries out the decision and reports to main. A
 * cluster lead supervises its agents, a coordinator its leads, and a parent its spawned children. Supervisors are
 * created on demand, because most agents never fail.
 */
export class SupervisionTree {
  readonly #dispatcher: Dispatcher;
  readonly #leads = new Map<number, Supervisor>();
  readonly #coordinators = new Map<number, Supervisor>();
  readonly #parents = new Map<number, Supervisor>();
  readonly #silences = new FailureDetector();
  /** Incidents to report once no agent waits for a turn, so that answers go out before reports. */
  #unreported: ShardIncident[] = [];
  readonly #agentSpecs: readonly ChildSpec[];
  readonly #leadSpecs: readonly ChildSpec[];
  #failedRestores = 0;

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
    const { topology } = dispatcher.view;
    const { restart } = dispatcher.plan;
    const specs = (name: string, count: number): ChildSpec[] =>
      Array.from({ length: count }, (_, i) => ({ name: `${name}-${i + 1}`, restart }));
    this.#agentSpecs = specs("agent", topology.agentsPerCluster);
    this.#leadSpecs = specs("cluster", topology.clustersPerSector);
  }

  /** The agent's behavior threw. */
  fail(cell: AgentCell, error: unknown): void {
    if (!cell.alive) return;
    const exception = this.#describe(error);
    const isStarting = this.#dispatcher.view.registry.state[cell.self] === STARTING;
    const thrown: Thrown = {
      exception,
      ...(isStarting && cell.parent < 0 && { isStartFailure: true }),
    };
    this.#end(cell, "failed", summaryOf(exception).slice(0, MAX_ERROR_TEXT), error, thrown);
  }

  /** Reports an error outside any turn, which is no agent's failure; `skipped` more were not reported. */
  stray(error: unknown, skipped: number): void {
    if (this.#unreported.length >= MAX_WAITING_STRAYS) return;
    const { view, ports } = this.#dispatcher;
    const exception = this.#describe(error);
    const more = skipped === 0 ? "" : ` (${skipped} more were not listed)`;
    const text = `${summaryOf(exception).slice(0, MAX_ERROR_TEXT - more.length)}${more}`;
    this.#dispatcher.nowMs = ports.clock.nowMs();
    this.#report(view.thread, text, "continue", 0, { exception });
    this.#dispatcher.nudge();
  }

  /** The exception and the text of an incident each get half of a frame's space. */
  #describe(error: unknown): ErrorDetails {
    const room = (this.#dispatcher.plan.maxPayloadBytes - INCIDENT_BYTES) / 2;
    return describeError(error, Math.min(MAX_EXCEPTION_BYTES, room));
  }

  /** Reports an agent that was stopped because its snapshot could not be restored. */
  restoreFailed(cell: AgentCell, error: unknown): void {
    const exception = this.#describe(error);
    const summary = summaryOf(exception).slice(0, MAX_ERROR_TEXT);
    const text = `its snapshot could not be restored: ${summary}`;
    if (++this.#failedRestores <= LOGGED_RESTORES) {
      this.#dispatcher.ports.log.error(
        { actor: cell.address, error: summary, stack: exception.stack },
        "restore failed: the agent is stopped and its snapshot is kept",
      );
    }
    this.#report(cell.self, text, "keep-state", 0, { exception });
  }

  /** Reports a turn that was rolled back because its snapshot could not be saved. */
  rolledBack(agent: number, error: Error): void {
    const exception = this.#describe(error);
    this.#report(agent, error.message.slice(0, MAX_ERROR_TEXT), "rollback", 0, { exception });
  }

  /** The operator ends the incarnation; whether another follows is the supervisor's decision. */
  kill(agent: number): void {
    const cell = this.#dispatcher.agents.cellOf(agent);
    if (cell?.alive === true) this.#end(cell, "killed", BY_OPERATOR, undefined);
  }

  /** Quarantines an agent for a detected fault, until an operator restarts it. */
  quarantine(agent: number, text: string, failure: FailureClass): void {
    const { view, agents } = this.#dispatcher;
    const cluster = clusterOf(view.topology, agent);
    if (cluster >= 0)
      this.#lead(cluster).quarantine(agent - cluster * view.topology.agentsPerCluster);
    agents.quarantine(agent, "failed");
    this.found(agent, text, "quarantine", failure, true);
  }

  /** Records an ask from this thread that the agent could have answered and did not. */
  silent(agent: number): void {
    const { registry } = this.#dispatcher.view;
    if (this.#silences.note(agent, registry.handled[agent]) === "escalated")
      this.found(
        agent,
        "3 consecutive asks were not answered",
        "escalate",
        "TRANSIENT_NETWORK",
        true,
      );
  }

  /** Queues an incident for main about a fault detected in an agent. */
  found(
    subject: number,
    text: string,
    decision: Incident["decision"],
    failure: FailureClass | undefined,
    escalated: boolean,
  ): void {
    const atMs = this.#dispatcher.nowMs;
    const error = text.slice(0, MAX_ERROR_TEXT);
    this.#unreported.push({
      atMs,
      subject,
      handled: this.#dispatcher.view.registry.handled[subject],
      error,
      decision,
      delayMs: 0,
      ...(failure !== undefined && { class: failure }),
      escalated,
    });
    this.#dispatcher.touch();
  }

  /** The agent stopped itself. */
  ended(cell: AgentCell): void {
    this.#end(cell, "stopped", "stopped by itself", undefined);
  }

  /** Clears an agent's failure record at an operator's restart; its supervisor counts it as running. */
  forgive(agent: number): void {
    const { topology } = this.#dispatcher.view;
    const cluster = clusterOf(topology, agent);
    if (cluster < 0) {
      this.#parents.delete(agent);
      return;
    }
    this.#leads.get(cluster)?.revive(agent - cluster * topology.agentsPerCluster);
    const sector = Math.floor(cluster / topology.clustersPerSector);
    this.#coordinators.get(sector)?.release(cluster - sector * topology.clustersPerSector);
  }

  /** Resets a cluster's restart counts, because its lead or its adoption has changed. */
  forgetLead(cluster: number): void {
    this.#leads.delete(cluster);
  }

  /** Resets a sector's restart counts, because its coordinator has changed. */
  forgetCoordinator(sector: number): void {
    this.#coordinators.delete(sector);
  }

  /** Reports a role change to main. */
  note(subject: number, text: string, decision: "promote" | "adopt"): void {
    this.#report(subject, text, decision, 0);
  }

  /** `reason` is what watchers get if no restart follows. The supervisor treats a kill as a failure. */
  #end(cell: AgentCell, reason: EndReason, text: string, error: unknown, thrown?: Thrown): void {
    if (!cell.alive) return;
    const { nowMs, view, agents } = this.#dispatcher;
    const agent = cell.self;
    view.registry.stoppedItself[agent] = reason === "stopped" ? 1 : 0;
    if (reason === "failed") agents.willEnd(cell, { reason, error });
    else agents.willEnd(cell, { reason: reason === "killed" ? reason : "stopped" });
    // Now, not at the restart: a back-off, a quarantine or the death of the worker may come between.
    if (reason !== "stopped" && !agents.checkpoints.survivesFailure(cell.behavior))
      agents.checkpoints.forget(agent);
    const cluster = clusterOf(view.topology, agent);
    if (cluster < 0) {
      this.#endChild(cell, reason, text, error, thrown);
      return;
    }
    const first = cluster * view.topology.agentsPerCluster;
    const lead = this.#lead(cluster);
    const decision = lead.decide(agent - first, exitOf(reason), nowMs);
    if (reason !== "stopped") this.#tell(agent, text, decision, thrown);
    if (decision.action === "escalate") this.#escalate(cluster, text, agent, reason);
    else this.#carryOut(decision, first, agent, reason, () => this.#leads.get(cluster) === lead);
  }

  /** Ends a spawned child. Its parent is its supervisor, and gets a signal. */
  #endChild(
    cell: AgentCell,
    reason: EndReason,
    text: string,
    error: unknown,
    thrown?: Thrown,
  ): void {
    const { nowMs, agents, plan, ports, outbox } = this.#dispatcher;
    const child = cell.self;
    let supervisor = this.#parents.get(child);
    if (supervisor === undefined) {
      supervisor = new Supervisor(
        [{ name: `spawned-${child}`, restart: plan.restart }],
        plan.supervision,
        ports.random,
      );
      supervisor.start();
      this.#parents.set(child, supervisor);
    }
    const decision = supervisor.decide(0, exitOf(reason), nowMs);
    const { parent } = cell;
    if (reason !== "stopped") {
      this.#tell(child, text, decision, thrown);
      if (parent >= 0) {
        const { action } = decision;
        outbox.signal(child, parent, {
          type: "child-failed",
          actor: cell.context.self,
          error: text,
          decision: action,
        });
      }
    }
    if (decision.action !== "restart") this.#parents.delete(child);
    const parentCell = agents.cellOf(parent);
    if (decision.action === "escalate" && parentCell !== undefined) {
      agents.stopIndex(child, reason);
      this.fail(parentCell, error ?? new Error(`child ${cell.address} failed too often`));
      return;
    }
    this.#carryOut(decision, child, child, reason, always);
  }

  /** `isInForce` says whether the deciding supervisor still holds its role when a delayed restart is due. */
  #carryOut(
    decision: RestartDecision,
    first: number,
    failed: number,
    reason: EndReason,
    isInForce: () => boolean,
  ): void {
    const { agents, wheel, nowMs } = this.#dispatcher;
    for (const child of decision.stopFirst) agents.suspend(first + child);
    switch (decision.action) {
      case "restart": {
        const children = decision.children.map((child) => first + child);
        if (decision.delayMs === 0) {
          for (const agent of children) agents.restart(agent);
          return;
        }
        for (const agent of children) agents.suspend(agent);
        wheel.schedule(
          nowMs + decision.delayMs,
          { onTimer: () => isInForce() && this.#restartLater(children) },
          0,
        );
        return;
      }
      case "quarantine":
        agents.quarantine(failed, reason);
        for (const child of decision.stopFirst) agents.stopIndex(first + child, "stopped");
        return;
      case "stop":
        agents.stopIndex(failed, reason);
        return;
      default:
        return;
    }
  }

  #restartLater(agents: readonly number[]): void {
    const { state } = this.#dispatcher.view.registry;
    for (const agent of agents) {
      // Skip agents that were restarted, stopped or quarantined meanwhile.
      if (state[agent] === OFFLINE) this.#dispatcher.agents.restart(agent);
    }
  }

  /** A lead has failed: its coordinator restarts the whole cluster, or the sector, or gives it up. */
  #escalate(cluster: number, text: string, ended: number, reason: EndReason): void {
    const { view, nowMs } = this.#dispatcher;
    const { topology } = view;
    const sector = Math.floor(cluster / topology.clustersPerSector);
    const firstCluster = sector * topology.clustersPerSector;
    const coordinator = this.#coordinator(sector);
    const decision = coordinator.decide(cluster - firstCluster, "failed", nowMs);
    this.#tell(leadOf(topology, cluster), text, decision);
    const clusters =
      decision.action === "restart"
        ? decision.children.map((child) => firstCluster + child)
        : [cluster];
    const restart = (): void => {
      for (const each of clusters) this.#restartCluster(each);
    };
    if (decision.action === "restart" && decision.delayMs === 0) restart();
    else if (decision.action === "restart") {
      const onTimer = (): void => {
        if (this.#coordinators.get(sector) === coordinator) restart();
      };
      this.#dispatcher.wheel.schedule(nowMs + decision.delayMs, { onTimer }, 0);
      for (const each of clusters)
        this.#eachOf(each, (agent) => this.#dispatcher.agents.suspend(agent));
    } else {
      this.#giveUp(cluster, ended, reason);
    }
  }

  /**
   * The cluster has failed permanently. The agent that failed last is quarantined, and another lead of the sector
   * adopts the others. Without such a lead the whole cluster is quarantined, and left to an operator.
   */
  #giveUp(cluster: number, ended: number, reason: EndReason): void {
    const { agents, roles } = this.#dispatcher;
    agents.quarantine(ended, reason);
    if (roles.adopt(cluster, "failed too often")) return;
    this.#eachOf(cluster, (agent) => agents.quarantine(agent, "failed"));
  }

  #restartCluster(cluster: number): void {
    const { agents, roles } = this.#dispatcher;
    this.#leads.delete(cluster);
    this.#eachOf(cluster, (agent) => agents.restart(agent));
    // Its lead has failed with it.
    roles.elect(cluster);
  }

  #eachOf(cluster: number, act: (agent: number) => void): void {
    const { agentsPerCluster } = this.#dispatcher.view.topology;
    for (let i = 0; i < agentsPerCluster; i++) act(cluster * agentsPerCluster + i);
  }

  #lead(cluster: number): Supervisor {
    const known = this.#leads.get(cluster);
    if (known !== undefined) return known;
    const isGuest = this.#dispatcher.view.seats.adopterOf(cluster) >= 0;
    const lead = this.#made(this.#leads, cluster, this.#agentSpecs, isGuest);
    // On a replacement worker: a sibling's restart must not revive agents that the previous lead had ended.
    const { registry, topology } = this.#dispatcher.view;
    for (let child = 0; child < topology.agentsPerCluster; child++) {
      if (isOver(registry.state[cluster * topology.agentsPerCluster + child]))
        lead.quarantine(child);
    }
    return lead;
  }

  #coordinator(sector: number): Supervisor {
    return this.#made(this.#coordinators, sector, this.#leadSpecs);
  }

  #made(
    map: Map<number, Supervisor>,
    key: number,
    specs: readonly ChildSpec[],
    ofGuests = false,
  ): Supervisor {
    const known = map.get(key);
    if (known !== undefined) return known;
    const { plan, ports } = this.#dispatcher;
    // An adopted agent never escalates to its adopter.
    const supervision: Supervision = ofGuests
      ? { ...plan.supervision, whenExceeded: "quarantine" }
      : plan.supervision;
    const supervisor = new Supervisor(specs, supervision, ports.random);
    supervisor.takeOver();
    map.set(key, supervisor);
    return supervisor;
  }

  #tell(subject: number, error: string, decision: RestartDecision, thrown?: Thrown): void {
    this.#report(subject, error, decision.action, decision.delayMs, thrown);
  }

  #report(
    subject: number,
    error: string,
    decision: Incident["decision"],
    delayMs: number,
    thrown?: Thrown,
  ): void {
    // A character takes up to three bytes.
    const room = (this.#dispatcher.plan.maxPayloadBytes - INCIDENT_BYTES) / (thrown ? 6 : 3);
    this.#unreported.push({
      atMs: this.#dispatcher.nowMs,
      subject,
      handled: this.#dispatcher.view.registry.handled[subject],
      error: error.slice(0, Math.floor(room)),
      ...thrown,
      decision,
      delayMs,
    });
    this.#dispatcher.touch();
  }

  /** True if there are incidents that main has not been sent. */
  get hasNews(): boolean {
    return this.#unreported.length > 0;
  }

  /** Sends the incidents since the last report to main, many per frame. */
  report(): void {
    const { outbox, plan } = this.#dispatcher;
    let batch: ShardIncident[] = [];
    let bytes = 0;
    for (const incident of this.#unreported) {
      const size =
        INCIDENT_BYTES + Buffer.byteLength(JSON.stringify([incident.error, incident.exception]));
      if (batch.length === 64 || (batch.length > 0 && bytes + size > plan.maxPayloadBytes)) {
        outbox.incidents(batch);
        batch = [];
        bytes = 0;
      }
      batch.push(incident);
      bytes += size;
    }
    if (batch.length > 0) outbox.incidents(batch);
    this.#unreported = [];
  }
}

const always = (): boolean => true;

function exitOf(reason: EndReason): ExitReason {
  return reason === "stopped" ? "normal" : "failed";
}
