/** Decides which free agent gets a task now, or that the task waits. It changes nothing. */
import type { AgentFacts, Attempt, Task } from "./task.ts";
import type { AgentRecord, TypeHistory } from "./task-history.ts";

/** An agent is late at this quantile of its predicted time, or at this multiple of its longest recent task. */
const LATE_QUANTILE = 0.95;
const LATE_FACTOR = 2;
/** Delays up to this come from timers and scheduling, ms. */
const NOISE_MS = 20;
/** When a task is late if nothing is known about its pool, ms. */
const UNKNOWN_LATE_MS = 1000;
/** No task waits for a busy agent that has exceeded its usual time by this factor. */
const OVERRUN_FACTOR = 1.5;
/** An agent whose turn on another message has run this long gets a task only if no other agent is up, ms. */
const LONG_TURN_MS = 1000;
/** An agent keeps failing after this many failures in a row, if the others would fail as often with at most this chance. */
const MIN_FAILURES = 2;
const BY_CHANCE = 0.01;
/** One task in this many may be a slow agent's trial. It is prime, so that pools which take turns all get trials. */
const TASKS_PER_SLOW_TRIAL = 11;
/** A failing agent's first pause before a trial task, in other tasks and in ms. */
const FAILING_PAUSE_TASKS = 10;
const FAILING_PAUSE_MS = 1000;
/** How often the time between an agent's trial tasks doubles, and how often the number of tasks between them. */
const MAX_PAUSE_DOUBLINGS = 5;
const MAX_TASK_DOUBLINGS = 3;

/** What a choice is made from. */
export interface ChoiceInput {
  readonly facts: AgentFacts;
  readonly history: TypeHistory;
  /** The running attempt of each busy agent. */
  readonly attempts: ReadonlyMap<number, Attempt>;
  /** For how long a measurement is a reason to pass an agent over, ms. */
  readonly freshMs: number;
  readonly nowMs: number;
}

/** The agent for a task. `isSlowTrial`: it gets the task only to show whether it has become faster. */
export interface Choice {
  readonly agent: number;
  readonly isSlowTrial: boolean;
}

/** The agents that may get a task, now or when they are free. */
class Candidates {
  size = 0;
  readonly free: number[] = [];
  /** The free agents whose latest task has failed. */
  readonly failed: number[] = [];
  readonly busy: Attempt[] = [];
  /** The usual times of those that have one, for a weight of 1, ms. */
  readonly timesMs: number[] = [];
  /** How many have neither failed nor handed back their latest task, and the sum of their failure rates. */
  working = 0;
  failureRateSum = 0;

  add(
    agent: number,
    attempt: Attempt | undefined,
    record: AgentRecord | undefined,
    nowMs: number,
  ): void {
    const isFree = attempt === undefined && (record?.pausedUntilMs ?? 0) <= nowMs;
    this.size++;
    if (isFree) this.free.push(agent);
    else if (attempt !== undefined) this.busy.push(attempt);
    if (record === undefined || record.failures + record.refusals === 0) {
      this.working++;
      this.failureRateSum += record?.failureRate ?? 0;
    } else if (isFree && record.failures > 0) this.failed.push(agent);
    const usualMs = record?.usualMs;
    if (usualMs !== undefined) this.timesMs.push(usualMs);
  }
}

/** The choice of an agent for one task at one moment. */
export class AgentChoice {
  readonly #input: ChoiceInput;
  readonly #task: Task;
  readonly #members: ArrayLike<number>;
  readonly #candidates: Candidates;

  constructor(input: ChoiceInput, task: Task, members: ArrayLike<number>) {
    this.#input = input;
    this.#task = task;
    this.#members = members;
    const { attempts, history, nowMs } = input;
    const { excluded, request } = task;
    const [up, doubtful] = [new Candidates(), new Candidates()];
    // One pass, because a pool may have 30,000 agents.
    for (let i = 0; i < members.length; i++) {
      const agent = members[i];
      const status = request.pool.statusOf(agent);
      if (status === "down" || (excluded.size > 0 && excluded.has(agent))) continue;
      const group = status === "up" && this.#otherTurnMs(agent) < LONG_TURN_MS ? up : doubtful;
      group.add(agent, attempts.get(agent), history.of(agent), nowMs);
    }
    this.#candidates = up.size > 0 ? up : doubtful;
  }

  /** Whether any agent could take the task, now or later. */
  get isPossible(): boolean {
    if (this.#candidates.size > 0) return true;
    const { attempts, last, request } = this.#task;
    const isUntried = attempts.size === 0 && last === undefined;
    return isUntried && request.waitsForAgent?.(this.#members) === true;
  }

  /**
   * The agent that gets the task now; undefined if it waits. `waiting` counts the task and those behind it, and
   * `stalledMs` is for how long their line has not moved.
   */
  forWaiting(waiting: number, stalledMs: number): Choice | undefined {
    if (this.#task.isSuspect) return this.#forSuspect();
    const isFirstTry = this.#task.last === undefined;
    const failing = this.#candidates.failed.find(
      (agent) => isFirstTry && this.#isFailing(agent) && this.#isFailingTrialDue(agent),
    );
    if (failing !== undefined) return { agent: failing, isSlowTrial: false };
    const working = this.#freeAndWorking();
    let best = this.#fastest(working);
    if (best !== undefined && this.#othersFinishSooner(best, waiting, stalledMs)) best = undefined;
    const slow = isFirstTry ? this.#slowTrialAmong(working, best) : undefined;
    if (slow !== undefined) return { agent: slow, isSlowTrial: true };
    return best === undefined ? undefined : { agent: best, isSlowTrial: false };
  }

  /** Whether an agent's latest task has succeeded, and did so after this task first failed. */
  hasShownToWork(agent: number): boolean {
    const record = this.#input.history.of(agent);
    const failedMs = this.#task.failures.at(0)?.startedMs ?? Infinity;
    return record?.failures === 0 && record.finishedMs > failedMs;
  }

  /** The free agent that has finished a task most recently, which is the most likely to work. */
  #forSuspect(): Choice | undefined {
    const { history, nowMs } = this.#input;
    const ageMs = (agent: number): number => nowMs - (history.of(agent)?.finishedMs ?? -Infinity);
    const agent = leastBy(this.#freeAndWorking(), ageMs);
    if (agent === undefined) return undefined;
    const isPaused = nowMs < history.suspectsPausedUntilMs && !this.hasShownToWork(agent);
    return isPaused ? undefined : { agent, isSlowTrial: false };
  }

  /** The agent for a further attempt of a late task; undefined if none is free that could finish it in time. */
  forHedge(): Choice | undefined {
    const agent = this.#fastest(this.#freeAndWorking());
    if (agent === undefined || this.#finishMs(agent) >= this.#leftMs) return undefined;
    return { agent, isSlowTrial: false };
  }

  /** The task's likely time at an agent, ms; undefined if that has finished no such task. */
  usualMs(agent: number): number | undefined {
    const usualMs = this.#input.history.of(agent)?.usualMs;
    return usualMs === undefined ? undefined : usualMs * this.#task.request.weightAt(agent);
  }

  /** The time after which the task is late at an agent, ms. */
  lateMs(agent: number): number {
    const ownMs = this.#ownLateMs(agent);
    if (ownMs !== undefined) return this.#backlogMs(agent) + ownMs;
    const known = this.#candidates.timesMs.toSorted((a, b) => a - b);
    if (known.length === 0) return UNKNOWN_LATE_MS;
    return LATE_FACTOR * known[known.length >> 1] * this.#task.request.weightAt(agent) + NOISE_MS;
  }

  get #leftMs(): number {
    return this.#task.request.deadlineMs - this.#input.nowMs;
  }

  #ownLateMs(agent: number): number | undefined {
    const { request } = this.#task;
    const record = this.#input.history.of(agent);
    if (record?.usualMs === undefined) return request.predictMs(agent, LATE_QUANTILE);
    return LATE_FACTOR * record.longestMs * request.weightAt(agent) + NOISE_MS;
  }

  #freeAndWorking(): readonly number[] {
    const { free, failed } = this.#candidates;
    return failed.length === 0 ? free : free.filter((agent) => !this.#isFailing(agent));
  }

  /** Whether an agent keeps failing while others do not. If all fail, the tasks may be at fault, and none does. */
  #isFailing(agent: number): boolean {
    const { working, failureRateSum } = this.#candidates;
    const failures = this.#input.history.of(agent)?.failures ?? 0;
    if (failures === 0 || working === 0) return false;
    // A task that has already failed takes no further risk.
    if (this.#task.failures.length > 0) return true;
    return failures >= MIN_FAILURES && (failureRateSum / working) ** failures <= BY_CHANCE;
  }

  /** For how long a free agent has been in a turn that it has not answered, ms. Another node's row may be outdated. */
  #otherTurnMs(agent: number): number {
    const { facts, attempts, history, nowMs } = this.#input;
    const sinceMs = facts.turnSinceMs(agent);
    if (sinceMs === 0 || attempts.has(agent)) return 0;
    return sinceMs > (history.of(agent)?.answeredMs ?? 0) ? nowMs - sinceMs : 0;
  }

  /** The time that a free agent needs for messages from other senders, ms. One of them may be another node's task. */
  #backlogMs(agent: number): number {
    const { facts } = this.#input;
    const all = facts.messagesOf(agent);
    if (all === 0) return 0;
    const turnMs = this.#otherTurnMs(agent);
    const isTurnOver = turnMs === 0 && facts.turnSinceMs(agent) > 0;
    const messages = all - Number(isTurnOver);
    if (messages <= 0) return 0;
    return Math.max(messages * facts.messageMs(agent), turnMs, this.usualMs(agent) ?? 0);
  }

  /** An agent about which nothing is known counts as fast, so that it gets a task and becomes known. */
  #finishMs(agent: number): number {
    const ownMs = this.usualMs(agent) ?? this.#task.request.predictMs(agent, 0.5) ?? 0;
    return this.#backlogMs(agent) + ownMs;
  }

  #fastest(agents: readonly number[]): number | undefined {
    const best = leastBy(agents, (agent) => this.#finishMs(agent));
    if (best === undefined || (this.#ownLateMs(best) ?? 0) <= this.#leftMs) return best;
    // Among many agents whose times vary widely, such as people, some median is always far too low.
    return leastBy(agents, (agent) => this.#backlogMs(agent) + (this.#ownLateMs(agent) ?? 0));
  }

  /**
   * Whether the busy agents would finish all `waiting` tasks before `agent` has finished one. A wrong yes leaves an agent
   * idle, so `agent` counts at its best, and a busy agent only while it keeps to its usual time.
   */
  #othersFinishSooner(agent: number, waiting: number, stalledMs: number): boolean {
    const { history, nowMs } = this.#input;
    const { request } = this.#task;
    const record = history.of(agent);
    const leastMs =
      record?.usualMs === undefined
        ? (request.predictMs(agent, 0.5) ?? 0)
        : record.leastMs * request.weightAt(agent);
    const finishMs = this.#backlogMs(agent) + leastMs;
    // The busy agents may be serving earlier tasks of other pools.
    if (stalledMs >= finishMs) return false;
    let finished = 0;
    for (const attempt of this.#candidates.busy) {
      if (attempt.usualMs === undefined || this.#isFailing(attempt.agent)) continue;
      const eachMs = this.usualMs(attempt.agent);
      const ranMs = nowMs - attempt.startedMs;
      if (eachMs === undefined || ranMs > OVERRUN_FACTOR * attempt.usualMs + NOISE_MS) continue;
      const spareMs = finishMs - Math.max(0, attempt.usualMs - ranMs);
      if (spareMs > eachMs) finished += Math.ceil(spareMs / eachMs) - 1;
    }
    return finished >= waiting;
  }

  /** A trial waits for both time and other tasks, so that few tasks fail in a fast stream and in a slow one. */
  #isFailingTrialDue(agent: number): boolean {
    const { history, nowMs } = this.#input;
    const { failures = 0, endedMs = 0, assignedAt = 0 } = history.of(agent) ?? {};
    const trials = failures - MIN_FAILURES;
    const pauseMs = FAILING_PAUSE_MS * 2 ** Math.min(MAX_PAUSE_DOUBLINGS, trials);
    const tasks = FAILING_PAUSE_TASKS * 2 ** Math.min(MAX_TASK_DOUBLINGS, trials);
    return nowMs >= endedMs + pauseMs && history.assigned >= assignedAt + tasks;
  }

  /**
   * The idle agent other than `best` whose trial task is longest overdue. An agent that gets no task is not measured, so one slow period
   * would otherwise exclude it permanently.
   */
  #slowTrialAmong(agents: readonly number[], best: number | undefined): number | undefined {
    const { facts, history, freshMs, nowMs } = this.#input;
    if (history.assigned % TASKS_PER_SLOW_TRIAL !== TASKS_PER_SLOW_TRIAL - 1) return undefined;
    const dueMs = (agent: number): number => {
      if (agent === best || facts.isPerson(agent) || this.#backlogMs(agent) > 0) return Infinity;
      const record = history.of(agent);
      const knownMs = record?.endedMs ?? facts.measuredMs(agent) ?? Infinity;
      return knownMs + freshMs * 2 ** Math.min(MAX_PAUSE_DOUBLINGS, record?.slowTrials ?? 0);
    };
    const agent = leastBy(agents, dueMs);
    return agent !== undefined && dueMs(agent) < nowMs ? agent : undefined;
  }
}

/** The first agent with the least cost. NaN counts as infinite. */
function leastBy(agents: readonly number[], costOf: (agent: number) => number): number | undefined {
  let best = agents.at(0);
  let least = Infinity;
  for (const agent of agents) {
    const cost = costOf(agent);
    if (!(cost < least)) continue;
    best = agent;
    least = cost;
  }
  return best;
}
