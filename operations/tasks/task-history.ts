import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import type { AgentFacts, Attempt, Outcome, TaskRequest } from "./task.ts";

/** Types of task whose history is kept. The least recently assigned type is forgotten first. */
const MAX_TYPES = 64;
/** An agent's estimates come from this many of its latest tasks. */
const SAMPLES = 3;
/** The weight of a new outcome in an agent's failure rate. */
const RATE_STEP = 1 / 8;
/** The pause after an agent has handed a task back, ms. It doubles each time in a row. */
const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 5000;
/** The longest pause that an agent can ask for, ms. */
const MAX_RETRY_AFTER_MS = 300_000;

/**
 * What one agent's tasks of one type have shown. The predictor cannot tell that: it mixes tasks with quick calls of other
 * actions, does not see those that a run sends, and takes an instant failure for speed.
 */
export class AgentRecord {
  readonly generation: number;
  /** The times of its latest tasks for a weight of 1, oldest first, ms. */
  timesMs: number[] = [];
  /** What was predicted for its first task, for a weight of 1, ms; 0 without a prediction. */
  firstPredictedMs = 0;
  /** Consecutive failed tasks. */
  failures = 0;
  /** The share of its recent tasks that failed, 0 to 1. */
  failureRate = 0;
  /** Consecutive tasks that it has handed back. */
  refusals = 0;
  pausedUntilMs = 0;
  /** Consecutive trial tasks that were as slow as expected. */
  slowTrials = 0;
  /** The value of {@link TypeHistory.assigned} at its latest task. */
  assignedAt = 0;
  /** When its latest task ended, when it last answered one, and when it last finished one. */
  endedMs = 0;
  answeredMs = 0;
  finishedMs: number = Number.NEGATIVE_INFINITY;

  constructor(generation: number) {
    this.generation = generation;
  }

  /** Its likely time, ms; undefined before its first task. It follows a speed-up at once, and ignores one long task. */
  get usualMs(): number | undefined {
    const { timesMs } = this;
    if (timesMs.length < 2) return timesMs.at(0);
    if (timesMs.length === 2) return Math.min(timesMs[0], timesMs[1]);
    return Math.min(timesMs[2], Math.max(timesMs[0], timesMs[1]));
  }

  /** A time that it is unlikely to beat, ms. A single long task may say more about that task than about the agent. */
  get leastMs(): number {
    const leastMs = Math.min(...this.timesMs);
    return this.timesMs.length > 1 ? leastMs : Math.min(leastMs, this.firstPredictedMs);
  }

  /** The longest of its latest tasks, ms. */
  get longestMs(): number {
    return Math.max(...this.timesMs);
  }

  /** Learns from the end of one of its attempts. */
  learn({ task, agent, startedMs, lateMs }: Attempt, outcome: Outcome, nowMs: number): void {
    const { kind, retryAfterMs } = outcome;
    const tookMs = (nowMs - startedMs) / task.request.weightAt(agent);
    this.endedMs = nowMs;
    if (kind === "abandoned") {
      // The whole task would have taken at least this long.
      if (nowMs - startedMs > lateMs) this.timesMs = [tookMs, tookMs];
      return;
    }
    this.answeredMs = nowMs;
    if (kind === "notBegun") {
      const backOffMs = Math.min(MAX_PAUSE_MS, FIRST_PAUSE_MS * 2 ** this.refusals++);
      const askedMs = Math.min(MAX_RETRY_AFTER_MS, retryAfterMs ?? 0);
      this.pausedUntilMs = nowMs + Math.max(FIRST_PAUSE_MS, askedMs || backOffMs);
      return;
    }
    this.refusals = 0;
    if (kind === "answered") return;
    const isFailure = kind !== "finished";
    this.failureRate += (Number(isFailure) - this.failureRate) * RATE_STEP;
    this.failures = isFailure ? this.failures + 1 : 0;
    if (isFailure) return;
    this.finishedMs = nowMs;
    if (this.slowTrials > 0 && 2 * tookMs < (this.usualMs ?? this.firstPredictedMs)) {
      // Its slow period is over, so the older times no longer apply.
      this.slowTrials = 0;
      this.timesMs = [];
    }
    if (this.timesMs.push(tookMs) > SAMPLES) this.timesMs.shift();
  }
}

/** The history of one type of task. */
export class TypeHistory {
  readonly #facts: AgentFacts;
  readonly #records = new Map<number, AgentRecord>();
  /** The number of attempts so far. */
  assigned = 0;
  /** Until then, a suspect task goes only to an agent that has just shown that it works. */
  suspectsPausedUntilMs = 0;

  constructor(facts: AgentFacts) {
    this.#facts = facts;
  }

  /** Undefined if the agent that is now in this row has had no such task. */
  of(agent: number): AgentRecord | undefined {
    const record = this.#records.get(agent);
    return record && record.generation === this.#facts.generationOf(agent) ? record : undefined;
  }

  /** Counts an attempt at `agent`, and returns that agent's record. */
  assign(agent: number, request: TaskRequest): AgentRecord {
    let record = this.of(agent);
    if (record === undefined) {
      record = new AgentRecord(this.#facts.generationOf(agent));
      record.firstPredictedMs = (request.predictMs(agent, 0.5) ?? 0) / request.weightAt(agent);
      this.#records.set(agent, record);
    }
    record.assignedAt = ++this.assigned;
    return record;
  }
}

/** The times and failures of the tasks that this node has assigned. */
export class TaskHistory {
  readonly #facts: AgentFacts;
  readonly #types = new Map<string, TypeHistory>();

  constructor(facts: AgentFacts) {
    this.#facts = facts;
  }

  /** The history of the tasks of this request's type. */
  of({ pool: { type } }: TaskRequest): TypeHistory {
    const history = this.#types.get(type) ?? new TypeHistory(this.#facts);
    setNewest(this.#types, type, history, MAX_TYPES);
    return history;
  }
}
