import { checkWholeNumber, UnknownActorError } from "../../../api/actor/errors.ts";
import type { Peers } from "../../../api/mesh/peers.ts";
import type {
  ClassRecord,
  Misassignment,
  OpenTask,
  Reassignment,
  ReassignResult,
  Tasks,
  ToldTasks,
} from "../../../api/mesh/task-api.ts";
import { ACTIVE } from "../../../coordination/registry/agent-state.ts";
import { hasCapability } from "../../../coordination/registry/capability.ts";
import { reportedState } from "../../../coordination/registry/presence.ts";
import { addressOf, indexOfAddress } from "../../../coordination/topology/address.ts";
import {
  IMPEDANCE_CLASSES,
  impedanceClassName,
} from "../../../coordination/topology/impedance-class.ts";
import { withinMs } from "../../../platform/promises.ts";
import type { ControlSender } from "../../messaging/control-sender.ts";
import { type ForecastPorts, forecastTasks } from "./task-forecaster.ts";
import type { TaskTable } from "./task-table.ts";

/** A task is overdue after this multiple of its predicted p95 time. */
const OVERDUE = 2;
/** Timeouts, ms: for a worker to withdraw tasks from its agent, and for reassigned tasks to end. */
const WITHDRAW_MS = 2_000;
const TASK_MS = 60_000;

/** Dependencies of {@link meshTasks}. */
export interface TaskPorts extends ForecastPorts {
  readonly taskTable: TaskTable;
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
  const { thread, taskTable, capabilities, requests, later, peers } = ports;
  const { registry, topology, routes } = thread.view;
  const { clock } = thread.ports;

  async function withdraw(address: string, asks: readonly number[]): Promise<boolean> {
    const reply = await requests
      .ask(indexOf(address), { verb: "withdraw", asks }, WITHDRAW_MS)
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
    const done = [taskTable.done, ...peers.tasks().map(({ finished }) => finished)]
      .flat()
      .filter((one) => one.bit === bit);
    const able = IMPEDANCE_CLASSES.map(() => 0);
    const free = IMPEDANCE_CLASSES.map(() => false);
    for (let agent = 0; agent < topology.agents; agent++) {
      if (reportedState(registry, agent) !== ACTIVE || !hasCapability(registry, agent, bit))
        continue;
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

  return {
    forecast: (select) => forecastTasks(ports, select),
    withdraw,

    /** Includes other nodes' tasks. */
    list(): readonly OpenTask[] {
      const others = peers.tasks().flatMap(({ open }) => open);
      return [...this.own().open, ...others].sort((a, b) => b.sinceMs - a.sinceMs);
    },

    own(): ToldTasks {
      const nowMs = clock.nowMs();
      const open = taskTable.placed.map(({ entry, at }) => ({
        agent: addressOf(topology, at.agent),
        agentClass: impedanceClassName(registry.class[at.agent]),
        requires: entry.needs.map((bit) => capabilities.names[bit]),
        sinceMs: nowMs - at.startedMs,
        overdue: nowMs - at.startedMs > OVERDUE * at.expectedMs,
      }));
      return { open, finished: taskTable.done };
    },

    misassigned(): readonly Misassignment[] {
      const late = this.list().filter(({ overdue }) => overdue);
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
      const from = agents.map(indexOf);
      const taken = taskTable.placed
        .filter(({ at }) => from.includes(at.agent))
        .map(({ entry, at }) => ({ entry, at, to: at.move() }));
      const moved = taken.filter(({ to }) => to >= 0);
      const released = await Promise.all(
        from.map((agent) => {
          const asks = moved.flatMap(({ at }) => (at.agent === agent ? at.ask : []));
          const address = addressOf(topology, agent);
          return asks.length > 0 && (peers.withdrawTasks(address, asks) ?? withdraw(address, asks));
        }),
      );
      const tasks = await Promise.all(
        taken.map(async ({ entry, at, to }): Promise<Reassignment> => {
          const old = addressOf(topology, at.agent);
          if (to < 0) return { from: old, elapsedMs: 0 };
          const leftMs = Math.max(0, timeoutMs - (clock.nowMs() - beganMs));
          const result = await withinMs(entry.ended, leftMs, later);
          const elapsedMs = clock.nowMs() - beganMs;
          if (result === undefined) return { from: old, to: addressOf(topology, to), elapsedMs };
          return { from: old, to: result.agent, state: result.answer.state, elapsedMs };
        }),
      );
      return { tasks, released: agents.filter((_, i) => released[i]) };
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
