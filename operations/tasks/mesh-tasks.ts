import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { PendingAsks } from "../../actors/messaging/pending-asks.ts";
import { isName } from "../../actors/thread/addresses.ts";
import type { TaskRefusal } from "../../base/api/actor/delegation.ts";
import { checkWholeNumber, MeshError, UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Peers } from "../../base/api/mesh/peers.ts";
import type {
  ClassRecord,
  Misassignment,
  OpenTask,
  Reassignment,
  ReassignResult,
  Tasks,
  ToldTasks,
} from "../../base/api/mesh/task-api.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { ACTIVE } from "../../base/coordination/registry/agent-state.ts";
import { hasCapability } from "../../base/coordination/registry/capability.ts";
import { reportedState } from "../../base/coordination/registry/presence.ts";
import { addressOf, indexOfAddress } from "../../base/coordination/topology/address.ts";
import {
  IMPEDANCE_CLASSES,
  impedanceClassName,
} from "../../base/coordination/topology/impedance-class.ts";
import { withinMs } from "../../base/platform/promises.ts";
import type { Delegations } from "./delegations.ts";
import type { Attempt } from "./task.ts";
import { type ForecastPorts, forecastTasks } from "./task-forecaster.ts";

/** A task is overdue after this multiple of its predicted p95 time. */
const OVERDUE = 2;
/** Timeouts, ms: for a worker to withdraw tasks from its agent, and for reassigned tasks to end. */
const WITHDRAW_MS = 2_000;
const TASK_MS = 60_000;

/** Dependencies of {@link meshTasks}. */
export interface TaskPorts extends ForecastPorts {
  readonly delegations: Delegations;
  readonly asks: PendingAsks;
  readonly requests: ControlSender;
  readonly peers: Peers;
}

/** `mesh.tasks`, and what other nodes ask of this one. */
export interface MeshTasks extends Tasks {
  /** The tasks delegated through this node. */
  own(): ToldTasks;
  /** Withdraws tasks, by ask number, from an agent on this node; true if that ended a turn. */
  withdraw(address: string, asks: readonly number[]): Promise<boolean>;
}

/** Implements `mesh.tasks`: lists open delegations, finds misassigned ones, and reassigns them. */
export function meshTasks(ports: TaskPorts): MeshTasks {
  const { thread, delegations, asks, capabilities, requests, later, peers } = ports;
  const { queue, finished: totals } = delegations;
  const { registry, topology, routes } = thread.view;
  const { clock } = thread.ports;

  async function withdraw(address: string, ids: readonly number[]): Promise<boolean> {
    const reply = await requests
      .ask(indexOf(address), { verb: "withdraw", asks: ids }, WITHDRAW_MS)
      .catch(() => undefined);
    return (reply as { readonly released?: boolean } | undefined)?.released === true;
  }

  /**
   * For each class, by index: its record for a capability, and whether any of its agents is routable for it. `late` are
   * the overdue tasks that require the capability.
   */
  function recordsOf(
    capability: string,
    late: readonly OpenTask[],
  ): { readonly records: readonly ClassRecord[]; readonly free: readonly boolean[] } {
    const bit = capabilities.bitOf(capability);
    const done = [totals.all, ...peers.tasks().map(({ finished }) => finished)]
      .flat()
      .filter((one) => one.bit === bit);
    const able = IMPEDANCE_CLASSES.map(() => 0);
    const free = IMPEDANCE_CLASSES.map(() => false);
    for (let agent = 0; agent < topology.agents; agent++) {
      if (reportedState(registry, agent) !== ACTIVE || !hasCapability(registry, agent, bit))
        continue;
      if (registry.isUnclassified[agent] !== 0) continue;
      able[registry.class[agent]]++;
      if (routes.isRoutable(agent, bit)) free[registry.class[agent]] = true;
    }
    const records = IMPEDANCE_CLASSES.map(({ name }, index) => {
      const ofClass = done.filter(({ agentClass }) => agentClass === index);
      const finished = ofClass.reduce((sum, one) => sum + one.finished, 0);
      const meanMs = ofClass.reduce((sum, one) => sum + one.sumMs, 0) / Math.max(1, finished);
      return {
        agentClass: name,
        agents: able[index],
        finished,
        ...(finished > 0 && { meanMs }),
        overdue: late.filter(({ agentClass }) => agentClass === name).length,
      };
    });
    return { records, free };
  }

  function indexOf(address: string): number {
    const index = indexOfAddress(topology, address);
    if (index >= 0 && (index < topology.agents || index >= topology.spawnBase)) return index;
    throw new UnknownActorError(address, "the address of an agent");
  }

  function ownPaused(): TaskRefusal[] {
    return delegations.refusals().filter(({ pausedMs }) => pausedMs > 0);
  }

  function addressAt(attempt: Attempt): string {
    return delegations.sentOf(attempt).address;
  }

  /** Ends an attempt at its agent, and resolves to whether that has ended a turn. */
  async function takeBack(attempt: Attempt): Promise<boolean> {
    const { address, ask, abort } = delegations.sentOf(attempt);
    const reason = new MeshError("MESH_ABORTED", "the task was given to another agent");
    const kind = thread.view.names?.outline.find(({ name }) => name === kindOfName(address));
    if (kind?.remote === true || ask === 0) {
      // A restart of its agent would not reach a device or a service, whereas an abort does.
      abort.abort(reason);
      return ask !== 0;
    }
    const row = addressOf(topology, attempt.agent);
    const released = peers.withdrawTasks(row, [ask]) ?? withdraw(row, [ask]);
    asks.reject(ask, reason);
    return released;
  }

  async function reassignTask(
    attempt: Attempt,
    beganMs: number,
    timeoutMs: number,
  ): Promise<{ readonly task: Reassignment; readonly isReleased: boolean }> {
    const from = addressAt(attempt);
    if (!queue.move(attempt)) return { task: { from, elapsedMs: 0 }, isReleased: false };
    const isReleased = await takeBack(attempt);
    const leftMs = Math.max(0, timeoutMs - (clock.nowMs() - beganMs));
    const ending = await withinMs(attempt.task.ended.promise, leftMs, later);
    const next = ending?.attempt ?? [...attempt.task.attempts].at(-1);
    const to = next === undefined ? attempt.task.request.pool.name : addressAt(next);
    const state = ending?.outcome.answer?.state;
    const elapsedMs = clock.nowMs() - beganMs;
    return { task: { from, to, ...(state !== undefined && { state }), elapsedMs }, isReleased };
  }

  return {
    forecast: (select) => forecastTasks(ports, queue.loads(), select),
    withdraw,

    /** Includes other nodes' tasks. */
    list(): readonly OpenTask[] {
      const others = peers.tasks().flatMap(({ open }) => open);
      return [...this.own().open, ...others].sort((a, b) => b.sinceMs - a.sinceMs);
    },

    paused: () => [...ownPaused(), ...peers.tasks().flatMap(({ paused }) => paused)],

    own(): ToldTasks {
      const nowMs = clock.nowMs();
      const open = queue.running.map((attempt) => ({
        agent: delegations.sentOf(attempt).address,
        agentClass: impedanceClassName(registry.class[attempt.agent]),
        ...(registry.isUnclassified[attempt.agent] !== 0 && { isUnclassified: true as const }),
        requires: attempt.task.request.pool.needs.map((bit) => capabilities.names[bit]),
        sinceMs: nowMs - attempt.startedMs,
        overdue: nowMs - attempt.startedMs > OVERDUE * attempt.lateMs,
        ...(attempt.task.request.isIdempotent && { idempotent: true as const }),
      }));
      return { open, finished: totals.all, paused: ownPaused() };
    },

    misassigned(): readonly Misassignment[] {
      const late = this.list().filter(({ overdue, isUnclassified }) => overdue && !isUnclassified);
      const names = new Set(late.flatMap(({ requires }) => requires));
      return [...names].flatMap((name) => {
        const concerned = late.filter(({ requires }) => requires.includes(name));
        const { records, free } = recordsOf(name, concerned);
        return records.flatMap((record, index) => {
          const agents = concerned.filter(({ agentClass }) => agentClass === record.agentClass);
          const suited = suitedAmong(records, index, free);
          // A class that finishes some tasks is slow, not unable. Without a better class, nothing is misassigned.
          if (agents.length === 0 || record.finished > 0 || suited === undefined) return [];
          return {
            capability: name,
            agentClass: record.agentClass,
            description: IMPEDANCE_CLASSES[index].description,
            agents: [...new Set(agents.map(({ agent }) => agent))],
            suited: suited.agentClass,
            records: records.filter((each) => each.agents + each.finished + each.overdue > 0),
          };
        });
      });
    },

    async reassign(
      agents: readonly string[],
      { timeoutMs = TASK_MS }: { readonly timeoutMs?: number } = {},
    ): Promise<ReassignResult> {
      checkWholeNumber("timeoutMs", timeoutMs, 1, 86_400_000);
      const beganMs = clock.nowMs();
      const { running } = queue;
      const attempts = [...new Set(agents)].flatMap((agent) => {
        const row = isName(thread.view, agent) ? -1 : indexOf(agent);
        const attempt = running.find((each) => each.agent === row || addressAt(each) === agent);
        return attempt === undefined ? [] : [{ agent, attempt }];
      });
      const outcomes = await Promise.all(
        attempts.map(({ attempt }) => reassignTask(attempt, beganMs, timeoutMs)),
      );
      return {
        tasks: outcomes.map(({ task }) => task),
        released: attempts.flatMap(({ agent }, i) => (outcomes[i].isReleased ? agent : [])),
      };
    },
  };
}

/**
 * The best routable (`free`) class other than the one at index `not`: the one that finished the most tasks, else the
 * one with the most capable agents among those with no overdue task. Undefined if there is none.
 */
function suitedAmong(
  records: readonly ClassRecord[],
  not: number,
  free: readonly boolean[],
): ClassRecord | undefined {
  const others = records.filter(
    ({ finished, overdue }, index) =>
      index !== not && free[index] && (finished > 0 || overdue === 0),
  );
  return others.sort((a, b) => b.finished - a.finished || b.agents - a.agents)[0];
}
