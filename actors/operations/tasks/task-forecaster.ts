import type { TaskForecast, Tasks } from "../../../api/mesh/task-api.ts";
import { ACTIVE } from "../../../coordination/registry/agent-state.ts";
import { type CapabilityTable, hasCapability } from "../../../coordination/registry/capability.ts";
import { reportedState } from "../../../coordination/registry/presence.ts";
import { addressOf } from "../../../coordination/topology/address.ts";
import type { ThreadView } from "../../thread/memory.ts";
import type { Forecasts } from "../orchestrator/forecasts.ts";
import type { Selector } from "../orchestrator/selection.ts";
import { outstandingWork } from "../sector/lead-times.ts";

/** Dependencies of {@link TaskForecaster}. */
export interface OutlookPorts {
  readonly view: ThreadView;
  readonly selector: Selector;
  readonly forecasts: Forecasts;
  readonly capabilities: CapabilityTable;
  /** Tasks in transit to an agent, which its registry row does not show yet. */
  readonly openTasksOf: (agent: number) => number;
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

/** Forecasts tasks that are delegated now, for all capabilities in one pass over the registry. */
export class TaskForecaster {
  readonly #ports: OutlookPorts;

  constructor(ports: OutlookPorts) {
    this.#ports = ports;
  }

  of(select: string | undefined, nowMs: number): ReturnType<Tasks["forecast"]> {
    const { view, selector, forecasts, capabilities, openTasksOf } = this.#ports;
    const { registry, routes } = view;
    const all = new Group();
    const groups = capabilities.names.map(() => new Group());
    for (const agent of selector.withCapabilities(select, [])) {
      const queued = Math.max(outstandingWork(registry, agent), openTasksOf(agent));
      const queuedMs = queued * registry.processingMs[agent];
      const isFree = reportedState(registry, agent) === ACTIVE && routes.isRoutable(agent);
      const doneMs = isFree ? forecasts.leadMs(agent, 0.5, 1, nowMs, openTasksOf(agent)) : Infinity;
      all.add(queued, queuedMs);
      if (isFree) all.offer(agent, doneMs);
      for (let bit = 0; bit < groups.length; bit++) {
        if (!hasCapability(registry, agent, bit)) continue;
        groups[bit].add(queued, queuedMs);
        if (isFree && routes.isRoutable(agent, bit)) groups[bit].offer(agent, doneMs);
      }
    }
    const named = groups.flatMap((group, bit) =>
      group.agents === 0 ? [] : [[capabilities.names[bit], this.#forecast(group, nowMs)] as const],
    );
    return { all: this.#forecast(all, nowMs), byCapability: Object.fromEntries(named) };
  }

  #forecast(group: Group, nowMs: number): TaskForecast {
    const { view, forecasts, openTasksOf } = this.#ports;
    const { agents, available, queued, queuedMs, first, firstMs } = group;
    if (first < 0) return { agents, available, queued, queuedMs };
    const p95Ms = forecasts.leadMs(first, 0.95, 1, nowMs, openTasksOf(first));
    const agent = addressOf(view.topology, first);
    return { agents, available, queued, queuedMs, first: { agent, p50Ms: firstMs, p95Ms } };
  }
}
