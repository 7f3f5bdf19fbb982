import { ACTIVE } from "../../../coordination/registry/agent-state.ts";
import { PRESENT } from "../../../coordination/registry/presence.ts";
import { isPerson } from "../../../coordination/registry/timing-class.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { Forecasts } from "../orchestrator/forecasts.ts";
import { FRESH_HEARTBEATS, outstandingWork, SUPPORT_FACTOR } from "../sector/lead-times.ts";

/** At most one task in this many is a retrial. */
const TASKS_PER_RETRIAL = 10;
/** An agent's pause between retrials doubles each time that it is as slow as predicted, at most this often. */
const MAX_DOUBLINGS = 5;

/**
 * Gives an occasional task to an agent that is avoided on old measurements. An agent that gets no task is not measured,
 * so one slow period would otherwise exclude it permanently.
 */
export class Retrials {
  readonly #thread: ThreadContext;
  readonly #forecasts: Forecasts;
  /** By row: when its last task ended, ms of the mesh clock. */
  readonly #usedMs: Float64Array;
  readonly #doublings: Uint8Array;
  /** By row: see {@link factor}. It has the agents in a retrial, and those that were much faster than predicted since. */
  readonly #factors = new Map<number, number>();
  #tasks = 0;

  constructor(thread: ThreadContext, forecasts: Forecasts) {
    this.#thread = thread;
    this.#forecasts = forecasts;
    this.#usedMs = new Float64Array(thread.view.topology.rows);
    this.#doublings = new Uint8Array(thread.view.topology.rows);
  }

  /** The factor, 0 to 1, on an agent's predicted time until its estimate has caught up with a retrial. */
  factor(agent: number): number {
    return this.#factors.size === 0 ? 1 : (this.#factors.get(agent) ?? 1);
  }

  /** The agent for a new task: `best`, or the idle one among `able` whose retrial is longest overdue. */
  choose(best: number, able: ArrayLike<number>, isIdle: (agent: number) => boolean): number {
    if (++this.#tasks < TASKS_PER_RETRIAL) return best;
    const { view, plan, nowMs } = this.#thread;
    const { registry } = view;
    let chosen = best;
    let earliestMs = nowMs;
    for (let i = 0; i < able.length; i++) {
      const agent = able[i];
      const measuredMs = agent === best ? undefined : this.#forecasts.measuredMs(agent);
      if (measuredMs === undefined) continue;
      const pauseMs = FRESH_HEARTBEATS * plan.heartbeatMs * (1 << this.#doublings[agent]);
      const dueMs = Math.max(measuredMs, this.#usedMs[agent]) + pauseMs;
      if (dueMs >= earliestMs || isPerson(registry, agent)) continue;
      if (registry.state[agent] !== ACTIVE || registry.presence[agent] !== PRESENT) continue;
      if (outstandingWork(registry, agent) > 0 || !isIdle(agent)) continue;
      chosen = agent;
      earliestMs = dueMs;
    }
    if (chosen === best) return best;
    this.#tasks = 0;
    this.#factors.set(chosen, 1);
    return chosen;
  }

  /** Records the end of a task. `tookMs` is Infinity if the agent did not finish it. */
  finished(agent: number, tookMs: number, predictedMs: number): void {
    this.#usedMs[agent] = this.#thread.nowMs;
    const before = this.#factors.get(agent);
    if (before === undefined) return;
    const factor = (SUPPORT_FACTOR * tookMs) / predictedMs;
    const wasSlowAgain = before === 1 && !(factor < 1);
    this.#doublings[agent] = wasSlowAgain ? Math.min(MAX_DOUBLINGS, this.#doublings[agent] + 1) : 0;
    if (factor < 1) this.#factors.set(agent, factor);
    else this.#factors.delete(agent);
  }
}
