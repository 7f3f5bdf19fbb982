import type { Registry } from "../../../coordination/registry/registry.ts";
import { outstandingWork } from "../sector/lead-times.ts";

/**
 * An agent that gets no task is not measured. So its estimate halves whenever its group has had this many tasks for
 * each member, until it is tried again.
 */
const HALF_LIFE = 10;
/** The weight of a new time in an agent's estimate. */
const STEP = 1 / 2;

/** How long a run has waited for a task. */
export interface TaskTime {
  readonly tookMs: number;
  /** False after a timeout, an abort or an error. The whole task would have taken at least that long. */
  readonly isFinished: boolean;
}

/**
 * Ranks agents for the tasks of runs. Main only chooses the agent, and the run calls it, so the predictor never sees
 * such a task end. The run reports its time instead.
 */
export class ChosenTasks {
  readonly #registry: Registry;
  readonly #openTasksOf: (agent: number) => number;
  /** By row: the estimate from the reported times, ms. */
  readonly #reportedMs: Float32Array;
  /** By row: the generation that the estimate belongs to. A row gets a new one with each agent that it holds. */
  readonly #generations: Uint32Array;

  constructor(registry: Registry, rows: number, openTasksOf: (agent: number) => number) {
    this.#registry = registry;
    this.#openTasksOf = openTasksOf;
    this.#reportedMs = new Float32Array(rows);
    this.#generations = new Uint32Array(rows);
  }

  /** Corrects `predictMs`, an agent's predicted time to finish in ms, for one choice among `able`. */
  ranking(
    able: ArrayLike<number>,
    predictMs: (agent: number) => number,
  ): (agent: number) => number {
    // An agent without a report looks fast, so that it is tried. Its queue counts at the group's mean, or it would get
    // a whole burst.
    const meanMs = this.#meanMs(able);
    return (agent) => {
      const queued = Math.max(outstandingWork(this.#registry, agent), this.#openTasksOf(agent));
      const ownMs = this.#estimateMs(agent);
      return predictMs(agent) + ownMs + queued * (ownMs || meanMs);
    };
  }

  /** Records that `agent` was chosen among `able`. */
  chose(agent: number, able: ArrayLike<number>): void {
    const kept = 0.5 ** (1 / (HALF_LIFE * able.length));
    for (let i = 0; i < able.length; i++) if (able[i] !== agent) this.#reportedMs[able[i]] *= kept;
  }

  /** Learns from a task that `agent` was chosen for. */
  ended(agent: number, { tookMs, isFinished }: TaskTime): void {
    const beforeMs = this.#estimateMs(agent);
    if (!isFinished && tookMs <= beforeMs) return;
    const isReplaced = beforeMs === 0 || !isFinished;
    this.#reportedMs[agent] = isReplaced ? tookMs : beforeMs + (tookMs - beforeMs) * STEP;
    this.#generations[agent] = this.#registry.generation[agent];
  }

  /** 0 if no time has been reported for the agent that is in this row now. */
  #estimateMs(agent: number): number {
    const isCurrent = this.#generations[agent] === this.#registry.generation[agent];
    return isCurrent ? this.#reportedMs[agent] : 0;
  }

  #meanMs(able: ArrayLike<number>): number {
    let sumMs = 0;
    let reported = 0;
    for (let i = 0; i < able.length; i++) {
      const ms = this.#estimateMs(able[i]);
      sumMs += ms;
      if (ms > 0) reported++;
    }
    return reported === 0 ? 0 : sumMs / reported;
  }
}
