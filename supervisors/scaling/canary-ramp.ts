import type { Population } from "./population.ts";

/** Cumulative shares of the new agents in the routing pool. Each step begins a heartbeat after the last is reached. */
const STEPS: readonly number[] = [0.1, 0.25, 0.5, 1];
/** Admission halts when more than this share of the admitted agents report conflicts. */
const MAX_CONFLICTED = 0.05;

/** The dependencies of gradual admission. */
export interface EntryPorts {
  readonly population: Population;
  readonly agentsPerCluster: number;
  /** Interval between steps, ms. */
  readonly periodMs: number;
  /** The number of new agents, including those that are not stable yet. */
  readonly expected: number;
  readonly hasConflicted: (agent: number) => boolean;
}

/** A canary ramp into the routing pool: admits a few agents first, and halts if they report conflicts. */
export class CanaryRamp {
  readonly admitted: Set<number> = new Set();
  /** The refused agents, with the reason. */
  readonly refused: Map<number, string> = new Map();
  /** The reason why admission has halted; undefined while it continues. */
  halted: string | undefined;
  readonly #ports: EntryPorts;
  readonly #waiting: number[] = [];
  /** The agents considered so far. */
  readonly #tried: number[] = [];
  #step = 0;
  #nextMs = 0;

  constructor(ports: EntryPorts) {
    this.#ports = ports;
  }

  /** Queues agents for admission. */
  queue(agents: readonly number[]): void {
    for (const agent of agents) this.#waiting.push(agent);
  }

  /** True when admission has halted, or the queue is empty and the last group has been watched for a heartbeat. */
  isQuiet(nowMs: number): boolean {
    return this.halted !== undefined || (this.#waiting.length === 0 && nowMs >= this.#nextMs);
  }

  /** Admits the next group if it is due, and returns whether it did. `nowMs` may have any origin. */
  step(nowMs: number): boolean {
    if (this.halted !== undefined || nowMs < this.#nextMs) return false;
    this.#withdrawConflicted();
    if (this.halted !== undefined || this.#waiting.length === 0) return false;
    const { population, agentsPerCluster, periodMs, expected, hasConflicted } = this.#ports;
    const most = Math.ceil(STEPS[this.#step] * expected);
    // Take one agent from every cluster before a second from any, so that a step is small everywhere.
    this.#waiting.sort((a, b) => (a % agentsPerCluster) - (b % agentsPerCluster) || a - b);
    const next = this.#waiting.splice(0, most - this.#tried.length);
    this.#tried.push(...next);
    // An agent that reported a conflict before it had any traffic gets none.
    const good = next.filter((agent) => !hasConflicted(agent));
    population.keepOutside(good, false);
    for (const agent of good) this.admitted.add(agent);
    if (this.#tried.length === most) this.#step = Math.min(this.#step + 1, STEPS.length - 1);
    this.#nextMs = nowMs + periodMs;
    return true;
  }

  #withdrawConflicted(): void {
    const bad = this.#tried.filter(this.#ports.hasConflicted);
    this.#ports.population.keepOutside(bad, true);
    for (const agent of bad) {
      this.admitted.delete(agent);
      this.refused.set(agent, "has reported a conflict");
    }
    if (bad.length <= MAX_CONFLICTED * this.#tried.length) return;
    for (const agent of this.#waiting)
      this.refused.set(agent, "was not admitted because the ramp halted");
    this.halted = `${bad.length} of the ${this.#tried.length} canary agents have reported conflicts`;
  }
}
