import type { AgentCell } from "../actors/cell/cell.ts";
import type { CellTable } from "../actors/cell/cell-table.ts";
import type { Checkpoints } from "../actors/cell/checkpoints.ts";
import type { DetectedFault, Hooks, SupervisorHooks } from "../actors/hooks.ts";
import { printedMessage } from "../actors/inspection/printed.ts";
import type { ActorLifecycle } from "../actors/lifecycle/actor-lifecycle.ts";
import type { EndReason } from "../actors/lifecycle/cell-terminator.ts";
import type { PayloadReader } from "../actors/messaging/payload-reader.ts";
import type { Outbox } from "../actors/sending/outbox.ts";
import { addressIn } from "../actors/thread/addresses.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import { describeError, type ErrorDetails, summaryOf } from "../base/api/actor/error-details.ts";
import type { SupervisionPolicy } from "../base/api/mesh/supervision.ts";
import type { FailureClass } from "../base/api/services/failure-api.ts";
import { BY_OPERATOR, type Incident } from "../base/api/services/incident-api.ts";
import { getOrCreate } from "../base/coordination/primitives/bounded-map.ts";
import { defined } from "../base/coordination/primitives/values.ts";
import {
  isOver,
  OFFLINE,
  STARTING,
  VACANT_SLOT,
} from "../base/coordination/registry/agent-state.ts";
import {
  agentsOfCluster,
  clusterOf,
  coordinatorOf,
  isNamedRow,
  leadOf,
} from "../base/coordination/topology/topology.ts";
import { FailureDetector } from "./failure-detector.ts";
import { policyOf } from "./policies.ts";
import { type ExitReason, wantsRestart } from "./restart.ts";
import { type RestartDecision, Supervisor } from "./supervisor.ts";

/** An incident as a worker reports it. Main formats the subject's address, to keep that off the restart path. */
export interface WorkerIncident extends Omit<Incident, "subject" | "parents"> {
  /** Index of an agent, or of a lead for its cluster; with the decision `continue`, of the thread. */
  readonly subject: number;
  readonly parents?: readonly number[];
  /** Turns that the subject had completed by then: one more shows that it has recovered. */
  readonly handled?: number;
}

/** Failed restores that a thread logs as errors; all of them are incidents. */
const LOGGED_RESTORES = 10;
/** Characters of a failure's text that are kept. */
const MAX_ERROR_TEXT = 500;
/** Spawned ancestors that an incident names. */
const MAX_PARENTS = 8;
/** Characters of the message in an incident. */
const MAX_INCIDENT_MESSAGE = 500;
/** Maximum size of an incident's exception, bytes. */
const MAX_EXCEPTION_BYTES = 4096;
/** Encoded bytes of an incident at most, without its text, exception and message. */
const INCIDENT_BYTES = 300;
/** Incidents that may wait for main before stray errors are no longer added: a frozen thread reports nothing. */
const MAX_WAITING_STRAYS = 1_000;

/** The error fields of an incident, other than its text. */
type Thrown = Pick<Incident, "exception" | "message" | "isStartFailure">;

/** The collaborators of {@link SupervisionTree}. */
export interface SupervisionTreeParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "roles">;
  readonly cells: CellTable;
  readonly checkpoints: Checkpoints;
  readonly payloadReader: PayloadReader;
  readonly outbox: Outbox;
  readonly lifecycle: ActorLifecycle;
}

/**
 * The supervision tree: when an agent fails, asks its supervisor, carries out the decision and reports to main. A
 * cluster lead supervises its agents, a coordinator its leads, and a parent its spawned children. Supervisors are
 * created on demand, because most agents never fail.
 */
export class SupervisionTree implements SupervisorHooks {
  readonly #thread: ThreadContext;
  readonly #parts: SupervisionTreeParts;
  readonly #lifecycle: ActorLifecycle;
  readonly #leads = new Map<number, Supervisor>();
  readonly #coordinators = new Map<number, Supervisor>();
  readonly #parents = new Map<number, Supervisor>();
  readonly #silences = new FailureDetector();
  /** Incidents to report once no agent waits for a turn, so that answers go out before reports. */
  #unreported: WorkerIncident[] = [];
  #failedRestores = 0;
  /** Each is called with an agent whose `init` or `restore` has failed, and the error's text. */
  readonly startFailureListeners: Set<(agent: number, error: string) => void> = new Set();

  constructor(parts: SupervisionTreeParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    this.#lifecycle = parts.lifecycle;
    const { departures, view } = parts.thread;
    departures.onAgent((agent) => this.#silences.forget(agent));
    departures.onCluster((cluster) => {
      const { clustersPerSector } = view.topology;
      this.forgetLead(cluster);
      this.#coordinators
        .get(Math.floor(cluster / clustersPerSector))
        ?.revive(cluster % clustersPerSector);
    });
  }

  fail(
    cell: AgentCell,
    error: unknown,
    message: string | undefined = this.describeMessage(cell),
  ): void {
    if (!cell.alive) return;
    const exception = this.#describe(error);
    const isStarting = this.#thread.view.registry.state[cell.self] === STARTING;
    const thrown: Thrown = {
      exception,
      ...defined({ message }),
      ...(isStarting && cell.parent < 0 && { isStartFailure: true }),
    };
    const text = summaryOf(exception).slice(0, MAX_ERROR_TEXT);
    if (isStarting) for (const listener of this.startFailureListeners) listener(cell.self, text);
    this.#end(cell, "failed", text, error, thrown);
  }

  /** Reports an error outside any turn, which is no agent's failure; `skipped` more were not reported. */
  reportStrayError(error: unknown, skipped: number): void {
    if (this.#unreported.length >= MAX_WAITING_STRAYS) return;
    const { view } = this.#thread;
    const exception = this.#describe(error);
    const more = skipped === 0 ? "" : ` (${skipped} more were not listed)`;
    const text = `${summaryOf(exception).slice(0, MAX_ERROR_TEXT - more.length)}${more}`;
    this.#thread.refreshClock();
    this.#report(view.thread, text, "continue", 0, { exception });
    this.#thread.nudge();
  }

  /** A named agent's calls stay out of incidents, where they would outlast its `destroy`. */
  describeMessage({ self, slot }: AgentCell): string | undefined {
    const { view } = this.#thread;
    if (slot === 0 || isNamedRow(view.topology, self)) return undefined;
    const limit = Math.min(MAX_INCIDENT_MESSAGE, Math.floor(this.#room / 12));
    return printedMessage(view, this.#parts.payloadReader, slot, limit);
  }

  #describe(error: unknown): ErrorDetails {
    return describeError(error, Math.min(MAX_EXCEPTION_BYTES, this.#room / 2));
  }

  /**
   * Bytes of a frame for an incident's texts. The exception gets half, the message up to a quarter, and the error's text
   * the rest. A character takes up to three bytes.
   */
  get #room(): number {
    return this.#thread.plan.maxPayloadBytes - INCIDENT_BYTES;
  }

  restoreFailed(cell: AgentCell, error: unknown): void {
    const exception = this.#describe(error);
    const summary = summaryOf(exception).slice(0, MAX_ERROR_TEXT);
    const text = `its snapshot could not be restored: ${summary}`;
    if (++this.#failedRestores <= LOGGED_RESTORES) {
      this.#thread.ports.log.error(
        { actor: cell.label, error: summary, stack: exception.stack },
        "restore failed: the agent is stopped and its snapshot is kept",
      );
    }
    for (const listener of this.startFailureListeners) listener(cell.self, text);
    this.#report(cell.self, text, "keep-state", 0, { exception });
  }

  rolledBack(cell: AgentCell, error: Error): void {
    const message = this.describeMessage(cell);
    const thrown = { exception: this.#describe(error), ...defined({ message }) };
    this.#report(cell.self, error.message.slice(0, MAX_ERROR_TEXT), "rollback", 0, thrown);
  }

  /** The operator ends the incarnation; whether another follows is the supervisor's decision. */
  kill(agent: number): void {
    const cell = this.#parts.cells.cellOf(agent);
    if (cell?.alive !== true) return;
    const message = this.describeMessage(cell);
    this.#end(cell, "killed", BY_OPERATOR, undefined, defined({ message }));
  }

  quarantine(agent: number, text: string, failure: FailureClass): void {
    const { topology } = this.#thread.view;
    const cluster = clusterOf(topology, agent);
    if (cluster >= 0) this.#lead(cluster).quarantine(agent - cluster * topology.agentsPerCluster);
    this.#lifecycle.stopper.quarantine(agent, "failed");
    this.reportIncident({ agent, text, decision: "quarantine", failure, escalated: true });
  }

  silent(agent: number): void {
    const { registry } = this.#thread.view;
    if (this.#silences.note(agent, registry.handled[agent]) !== "escalated") return;
    const text = "3 consecutive asks were not answered";
    const failure = "TRANSIENT_NETWORK";
    this.reportIncident({ agent, text, decision: "escalate", failure, escalated: true });
  }

  reportIncident({ agent, text, decision, failure, escalated = false }: DetectedFault): void {
    this.#thread.view.lastErrors.set(agent, text, this.#thread.nowMs);
    this.#unreported.push({
      atMs: this.#thread.nowMs,
      subject: agent,
      ...this.#parentsOf(agent),
      handled: this.#thread.view.registry.handled[agent],
      error: text.slice(0, MAX_ERROR_TEXT),
      decision,
      delayMs: 0,
      ...(failure !== undefined && { class: failure }),
      escalated,
    });
    this.#thread.touch();
  }

  ended(cell: AgentCell): void {
    this.#end(cell, "stopped", "stopped by itself", undefined);
  }

  clearFailures(agent: number): void {
    const { topology } = this.#thread.view;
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
    const { nowMs, view } = this.#thread;
    const agent = cell.self;
    view.registry.stoppedItself[agent] = reason === "stopped" ? 1 : 0;
    if (reason === "failed") this.#lifecycle.stopper.willEnd(cell, { reason, error });
    else
      this.#lifecycle.stopper.willEnd(cell, { reason: reason === "killed" ? reason : "stopped" });
    // Now, not at the restart: a back-off, a quarantine or the death of the worker may come between.
    if (reason !== "stopped" && !this.#parts.checkpoints.survivesFailure(cell.behavior))
      this.#parts.checkpoints.forget(agent);
    const cluster = clusterOf(view.topology, agent);
    if (cluster < 0) {
      this.#endChild(cell, reason, text, error, thrown);
      return;
    }
    const first = cluster * view.topology.agentsPerCluster;
    const lead = this.#lead(cluster);
    const decision = lead.decide(agent - first, exitOf(reason), nowMs);
    if (reason !== "stopped") this.#report(agent, text, decision.action, decision.delayMs, thrown);
    if (decision.action === "escalate") this.#escalate(cluster, text, agent, reason);
    else
      this.#applyDecision(decision, first, agent, reason, () => this.#leads.get(cluster) === lead);
  }

  /** Ends a spawned child. Its parent is its supervisor, and gets a signal. */
  #endChild(
    cell: AgentCell,
    reason: EndReason,
    text: string,
    error: unknown,
    thrown?: Thrown,
  ): void {
    const { nowMs } = this.#thread;
    const child = cell.self;
    const policy = this.#policyOf(cell.identity);
    // The usual end of a child needs no supervisor.
    if (reason === "stopped" && !wantsRestart(policy.restart, "normal")) {
      this.#parents.delete(child);
      this.#lifecycle.stopper.stop(cell, reason);
      return;
    }
    const supervisor = getOrCreate(this.#parents, child, () => this.#newSupervisor(1, policy));
    const decision = supervisor.decide(0, exitOf(reason), nowMs);
    const { parent } = cell;
    if (reason !== "stopped") {
      this.#report(child, text, decision.action, decision.delayMs, thrown);
      if (parent >= 0) {
        this.#parts.outbox.signal(child, parent, {
          type: "child-failed",
          actor: cell.context.self,
          error: text,
          decision: decision.action,
        });
      }
    }
    if (decision.action !== "restart") this.#parents.delete(child);
    const parentCell = this.#parts.cells.cellOf(parent);
    if (decision.action === "escalate" && parentCell !== undefined) {
      this.#lifecycle.stopper.stopIndex(child, reason);
      this.fail(parentCell, error ?? new Error(`child ${cell.label} failed too often`));
      return;
    }
    this.#applyDecision(decision, child, child, reason, () => true);
  }

  /** `isInForce` says whether the deciding supervisor still holds its role when a delayed restart is due. */
  #applyDecision(
    decision: RestartDecision,
    first: number,
    failed: number,
    reason: EndReason,
    isInForce: () => boolean,
  ): void {
    const { wheel, nowMs, view, departures } = this.#thread;
    switch (decision.action) {
      case "restart": {
        const children = decision.children.map((child) => first + child);
        this.#reportInterrupted(children, failed);
        if (decision.delayMs === 0) {
          this.#lifecycle.restartInOrder(children);
          return;
        }
        this.#lifecycle.stopper.suspend(children);
        const { count } = departures;
        const suspended = children.filter((agent) => view.registry.state[agent] === OFFLINE);
        const onTimer = (): void => {
          // Skip agents that were restarted, stopped, quarantined or replaced meanwhile.
          const offline = suspended.filter(
            (agent) =>
              view.registry.state[agent] === OFFLINE && !departures.hasLeftSince(agent, count),
          );
          if (isInForce()) this.#lifecycle.restartInOrder(offline);
        };
        wheel.schedule(nowMs + decision.delayMs, { onTimer }, 0);
        return;
      }
      case "quarantine": {
        const siblings = decision.stopFirst.map((child) => first + child);
        this.#reportInterrupted(siblings, failed);
        if (siblings.length > 0)
          this.#lifecycle.stopper.suspend([failed, ...siblings].sort((a, b) => a - b));
        this.#lifecycle.stopper.quarantine(failed, reason);
        for (const agent of siblings) this.#lifecycle.stopper.stopIndex(agent, "stopped");
        return;
      }
      case "stop":
        this.#lifecycle.stopper.stopIndex(failed, reason);
    }
  }

  /** A lead has failed: its coordinator restarts the whole cluster, or the sector, or gives it up. */
  #escalate(cluster: number, text: string, ended: number, reason: EndReason): void {
    const { view, nowMs, departures } = this.#thread;
    const { topology } = view;
    const sector = Math.floor(cluster / topology.clustersPerSector);
    const firstCluster = sector * topology.clustersPerSector;
    const coordinator = getOrCreate(this.#coordinators, sector, () =>
      this.#newSupervisor(
        topology.clustersPerSector,
        this.#policyOf(coordinatorOf(topology, sector)),
      ),
    );
    const decision = coordinator.decide(cluster - firstCluster, "failed", nowMs);
    this.#report(leadOf(topology, cluster), text, decision.action, decision.delayMs);
    if (decision.action !== "restart") {
      this.#failOverCluster(cluster, ended, reason);
      return;
    }
    const clusters = decision.children.map((child) => firstCluster + child);
    const agents = clusters
      .flatMap((each) => [...agentsOfCluster(topology, each)])
      .filter((agent) => view.registry.state[agent] !== VACANT_SLOT);
    const { count } = departures;
    const hasStayed = (row: number): boolean => !departures.hasLeftSince(row, count);
    this.#reportInterrupted(agents, ended);
    const restart = (): void => {
      if (this.#coordinators.get(sector) !== coordinator) return;
      const stayed = clusters.filter((each) => hasStayed(leadOf(topology, each)));
      for (const each of stayed) this.#leads.delete(each);
      const suspended = new Set(agents.filter(hasStayed));
      // An agent that has joined since may wait for a restart that the earlier lead had decided.
      const isDue = (agent: number): boolean =>
        suspended.has(agent) || view.registry.state[agent] === OFFLINE;
      this.#lifecycle.restartInOrder(
        stayed.flatMap((each) => agentsOfCluster(topology, each)).filter(isDue),
      );
      // Their leads have failed with them.
      for (const each of stayed) this.#parts.hooks.roles.elect(each);
    };
    if (decision.delayMs === 0) restart();
    else {
      this.#thread.wheel.schedule(nowMs + decision.delayMs, { onTimer: restart }, 0);
      this.#lifecycle.stopper.suspend(agents);
    }
  }

  /**
   * The cluster has failed permanently. The agent that failed last is quarantined, and another lead of the sector
   * adopts the others. Without such a lead the whole cluster is quarantined, and left to an operator.
   */
  #failOverCluster(cluster: number, ended: number, reason: EndReason): void {
    this.#lifecycle.stopper.quarantine(ended, reason);
    if (this.#parts.hooks.roles.adopt(cluster, "failed too often")) return;
    this.#reportInterrupted(agentsOfCluster(this.#thread.view.topology, cluster), ended);
    this.#eachOf(cluster, (agent) => this.#lifecycle.stopper.quarantine(agent, "failed"));
  }

  /**
   * Call before `agents` end because of `cause`. The message of an open turn is not retried, because the turn may have sent
   * `cause` its fatal message, and would then make it fail again and again.
   */
  #reportInterrupted(agents: Iterable<number>, cause: number): void {
    const reason = `it ends with ${addressIn(this.#thread.view, cause)}`;
    for (const agent of agents) if (agent !== cause) this.reportOpenTurn(agent, reason);
  }

  /** Call before an agent ends for this `reason`. Raises an incident if that interrupts a turn. */
  reportOpenTurn(agent: number, reason: string): void {
    const cell = this.#parts.cells.cellOf(agent);
    if (cell === undefined || cell.slot === 0) return;
    const text = `its turn was interrupted, because ${reason}`;
    this.#report(agent, text, "abort", 0, defined({ message: this.describeMessage(cell) }));
  }

  #eachOf(cluster: number, act: (agent: number) => void): void {
    for (const agent of agentsOfCluster(this.#thread.view.topology, cluster)) act(agent);
  }

  #lead(cluster: number): Supervisor {
    const known = this.#leads.get(cluster);
    if (known !== undefined) return known;
    const { registry, topology, roleTable } = this.#thread.view;
    const policy = this.#policyOf(leadOf(topology, cluster));
    // An adopted agent never escalates to its adopter.
    const whenExceeded = roleTable.adopterOf(cluster) >= 0 ? "quarantine" : policy.whenExceeded;
    const lead = this.#newSupervisor(topology.agentsPerCluster, { ...policy, whenExceeded });
    this.#leads.set(cluster, lead);
    // On a replacement worker: a sibling's restart must not revive agents that the previous lead had ended.
    this.#eachOf(cluster, (agent) => {
      if (isOver(registry.state[agent])) lead.quarantine(agent % topology.agentsPerCluster);
    });
    return lead;
  }

  #policyOf(index: number): SupervisionPolicy {
    return policyOf(this.#thread.plan, this.#thread.view.topology, index);
  }

  #newSupervisor(children: number, policy: SupervisionPolicy): Supervisor {
    return new Supervisor(children, policy.restart, policy, this.#thread.ports.random);
  }

  #report(
    subject: number,
    error: string,
    decision: Incident["decision"],
    delayMs: number,
    thrown?: Thrown,
  ): void {
    if (decision !== "continue")
      this.#thread.view.lastErrors.set(subject, error, this.#thread.nowMs);
    const room = this.#room / (thrown?.exception ? 6 : 3) - (thrown?.message?.length ?? 0);
    this.#unreported.push({
      atMs: this.#thread.nowMs,
      subject,
      ...(decision !== "continue" && this.#parentsOf(subject)),
      handled: this.#thread.view.registry.handled[subject],
      error: error.slice(0, Math.floor(room)),
      ...thrown,
      decision,
      delayMs,
    });
    this.#thread.touch();
  }

  #parentsOf(agent: number): Pick<WorkerIncident, "parents"> {
    if (agent < this.#thread.view.topology.spawnBase) return {};
    const parents = [...this.#parts.cells.ancestorsOf(agent)];
    return { parents: parents.filter((_, i) => i < MAX_PARENTS || i === parents.length - 1) };
  }

  /** True if there are incidents that main has not been sent. */
  get hasUpdates(): boolean {
    return this.#unreported.length > 0;
  }

  /** Sends the incidents since the last report to main, many per frame. */
  report(): void {
    const { plan } = this.#thread;
    let batch: WorkerIncident[] = [];
    let bytes = 0;
    for (const incident of this.#unreported) {
      const size =
        INCIDENT_BYTES +
        Buffer.byteLength(JSON.stringify([incident.error, incident.exception, incident.message]));
      if (batch.length === 64 || (batch.length > 0 && bytes + size > plan.maxPayloadBytes)) {
        this.#parts.outbox.posts.incidents(batch);
        batch = [];
        bytes = 0;
      }
      batch.push(incident);
      bytes += size;
    }
    if (batch.length > 0) this.#parts.outbox.posts.incidents(batch);
    this.#unreported = [];
  }
}

function exitOf(reason: EndReason): ExitReason {
  return reason === "stopped" ? "normal" : "failed";
}
