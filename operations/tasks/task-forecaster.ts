import type { TaskForecast, Tasks } from "../../base/api/mesh/task-api.ts";
import { ACTIVE } from "../../base/coordination/registry/agent-state.ts";
import {
  type CapabilityTable,
  hasCapability,
} from "../../base/coordination/registry/capability.ts";
import { reportedState } from "../../base/coordination/registry/presence.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import type { OperationPorts } from "../orchestrator/operation-ports.ts";
import { outstandingWork } from "../sector/lead-times.ts";

/** Dependencies of {@link forecastTasks}. */
export interface ForecastPorts extends OperationPorts {
  readonly capabilities: CapabilityTable;
}

/** The load of a group of agents, and the agent that would finish one more task first. */
class Group {
  agents = 0;
  available = 0;
  queued = 0;
  queuedMs = 0;
  first = -1;
  firstMs = Infinity;

  add(queued: number, queuedMs: number): void {
    this.agents++;
    this.queued += queued;
    this.queuedMs += queuedMs;
  }

  /** Adds an available agent, with the predicted time at which it would finish the task. */
  offer(agent: number, doneMs: number): void {
    this.available++;
    if (this.first >= 0 && !(doneMs < this.firstMs)) return;
    this.first = agent;
    this.firstMs = doneMs;
  }
}

/**
 * Forecasts tasks that are delegated now, for all capabilities in one pass over the registry. `loads` has each agent's
 * tasks, of which its registry row shows at most one.
 */
export function forecastTasks(
  { thread, selector, forecasts, capabilities }: ForecastPorts,
  loads: ReadonlyMap<number, number>,
  select: string | undefined,
): ReturnType<Tasks["forecast"]> {
  const nowMs = thread.ports.clock.nowMs();
  const { registry, routes, topology } = thread.view;
  const openTasksOf = (agent: number): number => loads.get(agent) ?? 0;
  const all = new Group();
  const groups = capabilities.names.map(() => new Group());
  for (const agent of selector.withCapabilities(select, [])) {
    const queued = Math.max(outstandingWork(registry, agent), openTasksOf(agent));
    const queuedMs = queued * registry.processingMs[agent];
    const isFree = reportedState(registry, agent) === ACTIVE && routes.isRoutable(agent);
    const doneMs = isFree ? forecasts.finishMs(agent, 0.5, 1, nowMs, openTasksOf(agent)) : Infinity;
    all.add(queued, queuedMs);
    if (isFree) all.offer(agent, doneMs);
    for (let bit = 0; bit < groups.length; bit++) {
      if (!hasCapability(registry, agent, bit)) continue;
      groups[bit].add(queued, queuedMs);
      if (isFree && routes.isRoutable(agent, bit)) groups[bit].offer(agent, doneMs);
    }
  }
  const forecastOf = ({ first, firstMs, ...load }: Group): TaskForecast => {
    if (first < 0) return load;
    const p95Ms = forecasts.finishMs(first, 0.95, 1, nowMs, openTasksOf(first));
    return {
      ...load,
      first: { agent: selector.nameAt(first) ?? addressOf(topology, first), p50Ms: firstMs, p95Ms },
    };
  };
  const named = groups.flatMap((group, bit) =>
    group.agents === 0 ? [] : [[capabilities.names[bit], forecastOf(group)] as const],
  );
  return { all: forecastOf(all), byCapability: Object.fromEntries(named) };
}
