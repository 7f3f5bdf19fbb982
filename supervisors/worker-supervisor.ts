import type { Incidents } from "../actors/inspection/incidents.ts";
import type { Outbox } from "../actors/sending/outbox.ts";
import { addressIn } from "../actors/thread/addresses.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import { MeshError } from "../base/api/actor/errors.ts";
import type { MeshListeners } from "../base/api/mesh/mesh-listeners.ts";
import { isUp, OFFLINE, QUARANTINED } from "../base/coordination/registry/agent-state.ts";
import { FLAG_BLOCKED } from "../base/coordination/registry/registry.ts";
import { controlOf } from "../mailbox/lanes.ts";
import { failOverCoordinators } from "./coordinator-failover.ts";
import { type Hang, runningAgentOf } from "./watchdog.ts";
import type { PoolListener } from "./worker-host.ts";

/** What main needs to handle lost workers. */
export interface LossPorts {
  readonly thread: ThreadContext;
  readonly outbox: Outbox;
  readonly incidents: Incidents;
  readonly listeners: MeshListeners;
  /** Messages redelivered on a thread since the start. */
  readonly redelivered: (thread: number) => number;
  /** Terminates a worker; a successor takes over. */
  readonly replace: (thread: number, reason: string) => void;
  /** Tells the watchers on other nodes that a thread has been replaced. */
  readonly renewRemoteWatches: (thread: number) => void;
}

/** Main's response when a worker dies, hangs, recovers or cannot start: registry rows, incidents and events. */
export class WorkerSupervisor implements PoolListener {
  readonly #ports: LossPorts;
  /** Threads whose loss has already been reported as a hang. */
  readonly #reported = new Set<number>();
  /** By thread: the redelivery count before the last loss. */
  readonly #redeliveredBefore: number[] = [];
  /** By agent: the consecutive worker deaths that it caused, and the time of the last. One entry per agent at most. */
  readonly #kills = new Map<number, { readonly count: number; readonly atMs: number }>();
  /** By thread: the agent that its next worker starts without, and how many deaths it has caused. */
  readonly #suspects = new Map<number, { readonly agent: number; readonly count: number }>();
  #startFailure: Error | undefined;

  constructor(ports: LossPorts) {
    this.#ports = ports;
    ports.thread.departures.onAgent((agent) => {
      this.#kills.delete(agent);
      for (const [thread, suspect] of this.#suspects)
        if (suspect.agent === agent) this.#suspects.delete(thread);
    });
  }

  /** Why a worker could not start; undefined while all could. */
  get startFailure(): Error | undefined {
    return this.#startFailure;
  }

  /** Its agents have no owner until the successor starts, so main writes their registry rows. */
  onLost(threadId: number, reason: string): void {
    const { thread, incidents, listeners, redelivered } = this.#ports;
    this.#vacate(threadId);
    this.#redeliveredBefore[threadId] = redelivered(threadId);
    const worker = `worker-${threadId}`;
    if (!this.#reported.delete(threadId))
      incidents.raise(thread.ports.clock.nowMs(), worker, "replace-worker", reason);
    this.#blame(threadId);
    listeners.emit("workerLost", { worker, reason });
  }

  onStuck(threadId: number, isAbandoned: boolean): void {
    const { plan, view, ports } = this.#ports.thread;
    const agent = runningAgentOf(controlOf(plan.memory.control, threadId));
    const fields = { worker: threadId, ...(agent >= 0 && { actor: addressIn(view, agent) }) };
    const effect = isAbandoned
      ? "the mesh stops without its agents' hooks and unfinished turns, and the process cannot exit"
      : "its agents are offline";
    ports.log.error(
      fields,
      `worker-${threadId} is blocked in a native call, such as execFileSync; ${effect} until the call returns`,
    );
    if (!isAbandoned) this.#vacate(threadId, true);
  }

  /**
   * Counts the death against the agent whose code ran. One that keeps killing its worker is quarantined, like one that
   * keeps throwing: each death costs its neighbours their turn, and their state if they have no snapshot.
   */
  #blame(thread: number): void {
    const { plan, view, ports } = this.#ports.thread;
    // The worker failed to start without that agent too, so that agent was not the cause.
    const formerSuspect = this.#suspects.get(thread);
    if (formerSuspect !== undefined) view.registry.state[formerSuspect.agent] = OFFLINE;
    this.#suspects.delete(thread);
    const agent = runningAgentOf(controlOf(plan.memory.control, thread));
    if (agent < 0 || agent >= view.topology.agents) return;
    const atMs = ports.clock.nowMs();
    const { maxRestarts, withinMs } = plan.supervision.intensity;
    const before = this.#kills.get(agent);
    const count = before !== undefined && atMs - before.atMs < withinMs ? before.count + 1 : 1;
    this.#kills.set(agent, { count, atMs });
    // A single poison message must not cause a quarantine; it ends as a dead letter.
    if (count <= Math.max(maxRestarts, plan.maxDeliveries)) return;
    this.#kills.delete(agent);
    view.registry.state[agent] = QUARANTINED;
    this.#suspects.set(thread, { agent, count });
  }

  /** The worker is back without the agent that was blamed, which confirms the quarantine. */
  #confirmQuarantine(threadId: number): void {
    const accused = this.#suspects.get(threadId);
    if (accused === undefined) return;
    this.#suspects.delete(threadId);
    const { thread, incidents } = this.#ports;
    const { agent, count } = accused;
    incidents.add({
      atMs: thread.ports.clock.nowMs(),
      subject: addressIn(thread.view, agent),
      error: `it killed worker-${threadId} at least ${count} times in a row`,
      decision: "quarantine",
      delayMs: 0,
      class: "AGENT_CRASH",
      escalated: true,
    });
  }

  #vacate(thread: number, isBlocked = false): void {
    const { registry, placement, topology } = this.#ports.thread.view;
    for (let row = 0; row < topology.agents; row++) {
      if (placement[row] !== thread) continue;
      if (isUp(registry.state[row])) registry.state[row] = OFFLINE;
      if (registry.state[row] !== OFFLINE) continue;
      if (isBlocked) registry.flags[row] |= FLAG_BLOCKED;
      else registry.flags[row] &= ~FLAG_BLOCKED;
    }
    failOverCoordinators(this.#ports.thread, this.#ports.outbox, thread);
  }

  onBack(threadId: number, afterMs: number): void {
    const { thread, outbox, listeners, redelivered } = this.#ports;
    const { placement, topology } = thread.view;
    for (let other = 1; other < thread.plan.threads; other++) {
      const sector = placement.indexOf(other, topology.coordinatorBase);
      if (other !== threadId && sector >= 0)
        outbox.posts.control(sector, 0, { verb: "renew", thread: threadId });
    }
    this.#ports.renewRemoteWatches(threadId);
    thread.nudge();
    this.#confirmQuarantine(threadId);
    listeners.emit("workerBack", {
      worker: `worker-${threadId}`,
      afterMs,
      redelivered: redelivered(threadId) - (this.#redeliveredBefore[threadId] ?? 0),
    });
  }

  /**
   * Reports the agent that blocks a thread, and replaces the worker. An open turn is no evidence, because any agent's
   * callback may run while it waits. So an untraced hang names only the worker, whose successor traces the next.
   */
  onHang(hang: Hang): void {
    const { thread, incidents, replace } = this.#ports;
    const nowMs = thread.ports.clock.nowMs();
    const name =
      hang.agent < 0 ? "a callback, or code after an await," : addressIn(thread.view, hang.agent);
    const where = hang.starting ? " in its init" : "";
    const what = `${name} has not yielded for ${Math.round(nowMs - hang.sinceMs)} ms${where}`;
    const advice = `(watchdogMs is ${hang.watchdogMs}: raise it, or await during long work)`;
    this.#reported.add(hang.thread);
    const worker = `worker-${hang.thread}`;
    const error = `${what}; ${worker} is replaced ${advice}`;
    incidents.raise(nowMs, hang.agent < 0 ? worker : name, "replace-worker", error);
    replace(hang.thread, `${what} ${advice}`);
  }

  onStartFailed(threadId: number, error: Error, retryMs?: number): void {
    const { thread, incidents } = this.#ports;
    this.#vacate(threadId);
    const message = `worker-${threadId} cannot start: ${error.message}`;
    // A module's own error needs no wrapping.
    this.#startFailure ??=
      error instanceof MeshError ? error : new MeshError("MESH_WORKER", message, { cause: error });
    incidents.add({
      atMs: thread.ports.clock.nowMs(),
      subject: `worker-${threadId}`,
      error: `cannot start: ${error.message}${retryMs === undefined ? "" : `; retrying in ${retryMs / 1000} s`}`,
      decision: "escalate",
      delayMs: retryMs ?? 0,
    });
    this.#reported.delete(threadId);
    this.#blame(threadId);
  }
}
