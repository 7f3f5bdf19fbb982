import type { Registry } from "../../../coordination/registry/registry.ts";
import { outstandingWork } from "../sector/lead-times.ts";

/**
 * An agent that gets no task is not measured. So its time and its failures halve whenever its group has had this many
 * tasks for each member, until it is tried again.
 */
const HALF_LIFE = 10;
/** The weight of a new time in an agent's estimate. */
const STEP = 1 / 2;
/** Failures in a row beyond this are not counted, so that an agent is soon tried again after an outage. */
const MAX_FAILURES = 8;
/** The cost of a failure while no agent of the group has finished a task, ms. */
const FIRST_FAILURE_MS = 1000;

/** How a task has ended, and how long its sender has waited for it. */
export interface TaskTime {
  readonly tookMs: number;
  /** `abandoned` is a timeout or an abort, so the whole task would have taken at least that long. */
  readonly outcome: "finished" | "failed" | "abandoned";
}

/** What an agent's tasks have shown, for one choice in its group. Both are ms. */
export interface TaskCosts {
  /** The time of its recent tasks; 0 if it has had none. */
  ownMs(agent: number): number;
  /** Corrects its predicted time for its queue and for its latest failures, each of which counts as one task. */
  correctMs(agent: number, predictedMs: number): number;
}

/**
 * Learns from the ends of delegated tasks what the predictor cannot. It does not measure a task that has queued or that
 * a run has sent, it mixes tasks with quick calls of other actions, and it takes an instant failure for speed.
 */
export class TaskTimes {
  readonly #registry: Registry;
  readonly #openTasksOf: (agent: number) => number;
  /** By row: the estimated time of a task, ms. */
  readonly #timesMs: Float32Array;
  /** By row: failed tasks since the last that it finished. */
  readonly #failures: Float32Array;
  /** By row: the generation that both belong to. A row gets a new one with each agent that it holds. */
  readonly #generations: Uint32Array;

  constructor(registry: Registry, rows: number, openTasksOf: (agent: number) => number) {
    this.#registry = registry;
    this.#openTasksOf = openTasksOf;
    this.#timesMs = new Float32Array(rows);
    this.#failures = new Float32Array(rows);
    this.#generations = new Uint32Array(rows);
  }

  /** The costs for a choice among `able`. */
  costsAmong(able: ArrayLike<number>): TaskCosts {
    let sumMs = 0;
    let timed = 0;
    for (let i = 0; i < able.length; i++) {
      this.#forgetFormerAgent(able[i]);
      sumMs += this.#timesMs[able[i]];
      if (this.#timesMs[able[i]] > 0) timed++;
    }
    const meanMs = timed === 0 ? 0 : sumMs / timed;
    return {
      ownMs: (agent) => this.#timesMs[agent],
      correctMs: (agent, predictedMs) => {
        const queued = Math.max(outstandingWork(this.#registry, agent), this.#openTasksOf(agent));
        // The queue of an agent that has had no task counts at the group's mean, or it would get a whole burst.
        const leastMs = queued === 0 ? 0 : (queued + 1) * (this.#timesMs[agent] || meanMs);
        const failuresMs = this.#failures[agent] * (meanMs || FIRST_FAILURE_MS);
        return Math.max(predictedMs, leastMs) + failuresMs;
      },
    };
  }

  /** Records that `agent` was chosen among `able`. */
  chose(agent: number, able: ArrayLike<number>): void {
    const kept = 0.5 ** (1 / (HALF_LIFE * able.length));
    for (let i = 0; i < able.length; i++) {
      if (able[i] === agent) continue;
      this.#timesMs[able[i]] *= kept;
      this.#failures[able[i]] *= kept;
    }
  }

  /** Learns from a task of `agent`. */
  ended(agent: number, { tookMs, outcome }: TaskTime): void {
    this.#forgetFormerAgent(agent);
    const beforeMs = this.#timesMs[agent];
    if (outcome === "failed") {
      this.#failures[agent] = Math.min(MAX_FAILURES, this.#failures[agent] + 1);
    } else if (outcome === "abandoned") {
      this.#timesMs[agent] = Math.max(beforeMs, tookMs);
    } else {
      this.#timesMs[agent] = beforeMs === 0 ? tookMs : beforeMs + (tookMs - beforeMs) * STEP;
      this.#failures[agent] = 0;
    }
  }

  #forgetFormerAgent(row: number): void {
    const generation = this.#registry.generation[row];
    if (this.#generations[row] === generation) return;
    this.#generations[row] = generation;
    this.#timesMs[row] = 0;
    this.#failures[row] = 0;
  }
}
