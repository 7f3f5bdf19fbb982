/**
 * Invariant: an agent has at most one attempt at a time, and a task ends exactly once. A task is in a line if and only if
 * its state is `waiting`, and no step leads back from `over`.
 *
 *   add ─▶ waiting ◀──▶ active
 *             └─▶ over ◀──┘
 *
 * A task returns to `waiting` when its attempt ends without deciding it, when it is moved, or when it is idempotent and
 * its agents are down. An attempt can outlast its task, and occupies its agent until it has an outcome.
 */
import { MeshError } from "../../base/api/actor/errors.ts";
import type { TaskCounts } from "../../base/api/mesh/task-api.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { AgentChoice, type Choice } from "./agent-choice.ts";
import { type AgentFacts, type Attempt, type Ending, Task, type TaskRequest } from "./task.ts";
import { type AgentRecord, TaskHistory } from "./task-history.ts";
import { type Line, TaskLines } from "./task-lines.ts";
import { TaskRefusals } from "./task-refusals.ts";

/** Tasks that may wait on one node, and their total size, bytes. */
export const MAX_WAITING_TASKS = 100_000;
const MAX_WAITING_TASK_BYTES = 256 * 1024 * 1024;
/** A task that is not idempotent ends after this many agents were unable to do it, or have crashed on it. */
const MAX_TRIES = 3;
/**
 * An idempotent task becomes a suspect after this many such tries, crashes in all, or errors. In an idle mesh nothing shows
 * whether the task or those agents are at fault, and each further try may crash a healthy agent.
 */
const MAX_IDEMPOTENT_TRIES = 8;
const MAX_CRASHES = 32;
const MAX_ERRORS = 256;
/** All suspects of one type together try one agent in this time, besides agents that have just shown that they work, ms. */
const MIN_SUSPECT_PAUSE_MS = 1000;
/** A task ends once this many agents that failed it have since finished another task. */
const MAX_WORKING_AGENTS = 3;
/** How many tasks of a line are passed over because no free agent may take them. */
const MAX_PASSED = 64;
/**
 * Agents join, return and get stuck without an event here, so the queue polls. It does so ten times in the time since its
 * latest event, within these limits, ms.
 */
const MIN_POLL_MS = 20;
const MAX_POLL_MS = 1000;
/** How often the agents of other nodes are listed while tasks wait for them, ms. */
const REFRESH_MS = 1000;
/** A reservation ends once its agent has been idle for this long, because its run may be suspended or lost, ms. */
const IDLE_RESERVATION_MS = 2000;

/** Dependencies of {@link TaskQueue}. */
export interface TaskQueuePorts {
  readonly facts: AgentFacts;
  readonly nowMs: () => number;
  readonly later: Scheduler;
  /** For how long a measurement is a reason to pass an agent over, ms. */
  readonly freshMs: number;
  /** False while the mesh stops: waiting tasks are still assigned, but no task is hedged. */
  readonly isRunning: () => boolean;
  /** Makes the `send` of a reservation resolve as `abandoned`. */
  readonly endReservation: (attempt: Attempt) => void;
}

/**
 * A shared queue of tasks. An agent has at most one of its tasks at a time, so every other task can still go to whichever
 * agent becomes free. {@link AgentChoice} says which agent that is.
 */
export class TaskQueue {
  readonly #ports: TaskQueuePorts;
  readonly #history: TaskHistory;
  readonly #lines: TaskLines;
  /** By agent. An attempt stays after another has decided its task, because its agent is still busy. */
  readonly #attempts = new Map<number, Attempt>();
  /** The running attempts that a poll has to look at: those of idempotent tasks, and reservations. */
  readonly #watched = new Set<Attempt>();
  readonly refusals: TaskRefusals;
  #sequence = 0;
  /** No waiting task expires earlier. */
  #expiryMs = Infinity;
  #eventMs = 0;
  #refreshedMs = 0;
  #poll: { readonly dueMs: number; readonly cancel: () => void } | undefined;
  #closed: Ending | undefined;

  constructor(ports: TaskQueuePorts) {
    this.#ports = ports;
    this.#history = new TaskHistory(ports.facts);
    this.#lines = new TaskLines(ports.facts);
    this.refusals = new TaskRefusals(ports.facts);
  }

  get counts(): TaskCounts {
    return { waiting: this.#lines.size, running: this.running.length, limit: MAX_WAITING_TASKS };
  }

  /** The attempts of open tasks, oldest first. */
  get running(): Attempt[] {
    return [...this.#attempts.values()].filter((attempt) => attempt.task.attempts.has(attempt));
  }

  /** The tasks of each agent: its running one, and an equal share of those that wait for its pools. */
  loads(): Map<number, number> {
    const loads = new Map(Array.from(this.#attempts.keys(), (agent) => [agent, 1]));
    for (const { pool, tasks, members } of this.#lines.all) {
      const up = Array.from(members).filter((agent) => pool.statusOf(agent) !== "down");
      for (const [i, agent] of up.entries())
        loads.set(agent, (loads.get(agent) ?? 0) + Math.ceil((tasks.length - i) / up.length));
    }
    return loads;
  }

  /**
   * Adds a task, and sends it at once if an agent is free. Returns undefined if no agent of its pool is up. Throws
   * MESH_TASKS_FULL, and what the request's `members` or `retain` throws.
   */
  add(request: TaskRequest): Task | undefined {
    if (this.#closed !== undefined) throw this.#closed.outcome.error;
    const nowMs = this.#ports.nowMs();
    const task = new Task(request, this.#sequence++);
    task.departures = this.#ports.facts.departures.count;
    const line = this.#enqueue(task, nowMs);
    this.#assign([line], nowMs);
    const isAnyUp = (members: ArrayLike<number>): boolean =>
      this.#choiceFor(task, members, nowMs).isPossible;
    // The line's listing may lack an agent that has just joined.
    if (task.state === "waiting" && !isAnyUp(line.members) && !isAnyUp(request.pool.members())) {
      this.#lines.remove(task);
      return undefined;
    }
    try {
      if (task.state === "waiting") this.#admit(task);
    } catch (error) {
      this.#lines.remove(task);
      throw error;
    }
    this.#noteEvent(nowMs);
    return task;
  }

  #admit(task: Task): void {
    const lines = this.#lines;
    lines.weigh(task, task.request.retain());
    if (lines.size <= MAX_WAITING_TASKS && lines.bytes <= MAX_WAITING_TASK_BYTES) return;
    const text = `the queue of tasks is full (${MAX_WAITING_TASKS} tasks or ${MAX_WAITING_TASK_BYTES / 2 ** 20} MiB); delegate fewer tasks at once, or add agents`;
    throw new MeshError("MESH_TASKS_FULL", text);
  }

  /** Ends a task with an error. The caller aborts its running attempts. */
  cancel(task: Task, error: unknown): void {
    this.#end(task, { outcome: { kind: "abandoned", error } });
    this.#armPoll(this.#ports.nowMs());
  }

  /** Takes a task from its agent, and queues it for the others. False if none of them could take it. */
  move(attempt: Attempt): boolean {
    const { task } = attempt;
    if (task.state === "over") return false;
    const nowMs = this.#ports.nowMs();
    const members = task.request.pool.members();
    if (task.request.isReservation || !this.#choiceFor(task, members, nowMs).isPossible)
      return false;
    task.attempts.delete(attempt);
    if (task.attempts.size === 0) this.#assign([this.#enqueue(task, nowMs)], nowMs);
    this.#noteEvent(nowMs);
    return true;
  }

  /** Ends all tasks with `error`, and accepts no more. */
  close(error: unknown): void {
    this.#closed = { outcome: { kind: "abandoned", error } };
    for (const task of this.#lines.all.flatMap(({ tasks }) => tasks)) this.#end(task, this.#closed);
    for (const { task } of this.#attempts.values()) this.#end(task, this.#closed);
    this.#watched.clear();
    this.#armPoll(this.#ports.nowMs());
  }

  #choiceFor(task: Task, members: ArrayLike<number>, nowMs: number): AgentChoice {
    const { facts, freshMs } = this.#ports;
    if (task.departures !== facts.departures.count) {
      for (const agent of task.excluded)
        if (facts.departures.hasLeftSince(agent, task.departures)) task.excluded.delete(agent);
      task.departures = facts.departures.count;
    }
    const history = this.#history.of(task.request);
    const input = { facts, history, attempts: this.#attempts, freshMs, nowMs };
    return new AgentChoice(input, task, members);
  }

  #enqueue(task: Task, nowMs: number): Line {
    this.#expiryMs = Math.min(this.#expiryMs, task.request.startByMs);
    return this.#lines.add(task, nowMs);
  }

  /** Assigns the tasks of these lines, whose members must be current, in their common order. */
  #assign(lines: readonly Line[], nowMs: number): void {
    let open = lines.filter(({ tasks }) => tasks.length > 0);
    while (open.length > 0) {
      open.sort((a, b) => (a.tasks[0].precedes(b.tasks[0]) ? -1 : 1));
      // A line that cannot move now will not be able to after other lines have taken more agents.
      const moved = open.findIndex((line) => this.#advance(line, nowMs));
      open = moved < 0 ? [] : open.slice(moved).filter(({ tasks }) => tasks.length > 0);
    }
  }

  /** Takes one task out of a line, if it can. */
  #advance(line: Line, nowMs: number): boolean {
    const error = line.pool.removal?.();
    if (error !== undefined) {
      const [task] = line.tasks;
      if (task.last !== undefined || task.attempts.size > 0) this.#giveUp(task);
      else this.#end(task, { outcome: { kind: "abandoned", error } });
      return true;
    }
    for (let place = 0; place < Math.min(MAX_PASSED, line.tasks.length); place++) {
      const task = line.tasks[place];
      const choices = this.#choiceFor(task, line.members, nowMs);
      const hasRunOut = !choices.isPossible && task.last !== undefined;
      if (hasRunOut || (task.isSuspect && this.#isSpent(task)) || task.request.startByMs < nowMs) {
        this.#giveUp(task);
        return true;
      }
      const choice = choices.forWaiting(line.tasks.length - place, nowMs - line.movedMs);
      if (choice !== undefined) {
        line.movedMs = nowMs;
        this.#start(task, choice, choices, nowMs);
        return true;
      }
      if (task.excluded.size === 0) return false;
    }
    return false;
  }

  /** Takes a task out of the queue. It ends with its latest outcome, unless an attempt is still running. */
  #giveUp(task: Task): void {
    if (task.attempts.size > 0) this.#lines.remove(task);
    else this.#end(task, task.last);
  }

  #start(task: Task, { agent, isSlowTrial }: Choice, choices: AgentChoice, nowMs: number): void {
    const { request } = task;
    const [usualMs, lateMs] = [choices.usualMs(agent), choices.lateMs(agent)];
    const attempt: Attempt = { task, agent, startedMs: nowMs, usualMs, lateMs, activeMs: nowMs };
    const history = this.#history.of(request);
    if (task.isSuspect && !choices.hasShownToWork(agent))
      history.suspectsPausedUntilMs = nowMs + MIN_SUSPECT_PAUSE_MS;
    const record = history.assign(agent, request);
    record.slowTrials = isSlowTrial ? record.slowTrials + 1 : 0;
    if (task.attempts.size > 0) task.hedges++;
    // Further hedges are rare, so that a task that is simply long does not occupy every idle agent.
    const halfMs = (request.deadlineMs - nowMs) / 2;
    task.hedgeAtMs =
      nowMs + (task.hedges === 0 ? Math.min(lateMs, halfMs) : Math.max(lateMs, halfMs));
    this.#lines.remove(task);
    task.attempts.add(attempt);
    task.excluded.add(agent);
    this.#attempts.set(agent, attempt);
    if (request.isIdempotent || request.isReservation) this.#watched.add(attempt);
    void request.send(attempt).then((outcome) => this.#onOutcome({ attempt, outcome }, record));
  }

  #onOutcome(ending: Required<Ending>, record: AgentRecord): void {
    const { attempt, outcome } = ending;
    const { task, agent } = attempt;
    const nowMs = this.#ports.nowMs();
    const wasFailing = record.failures > 0;
    record.learn(attempt, outcome, nowMs);
    this.refusals.note(attempt, outcome, record);
    this.#attempts.delete(agent);
    this.#watched.delete(attempt);
    if (task.attempts.delete(attempt)) this.#proceed(ending, wasFailing, nowMs);
    const lines = this.#lines.all.filter(
      ({ pool, members }) =>
        pool.key === task.request.pool.key || Array.prototype.includes.call(members, agent),
    );
    for (const line of lines) this.#lines.update(line, nowMs);
    this.#assign(lines, nowMs);
    this.#noteEvent(nowMs);
  }

  /** Ends a task, or queues it again, after one of its attempts has ended. */
  #proceed(ending: Required<Ending>, wasFailing: boolean, nowMs: number): void {
    const { task, agent } = ending.attempt;
    const { kind } = ending.outcome;
    const { isReservation, isIdempotent } = task.request;
    if (kind === "finished" || kind === "answered" || isReservation) {
      this.#end(task, ending);
      return;
    }
    if (kind === "notBegun") task.excluded.delete(agent);
    else task.last = ending;
    if (kind === "failed" || kind === "crashed") task.failures.push(ending.attempt);
    if (kind === "crashed") task.crashes++;
    if (kind === "unable" || (kind === "crashed" && !(wasFailing && isIdempotent))) task.tries++;
    if (isIdempotent && !task.isSuspect && hasFailedOften(task)) this.#markSuspect(task, nowMs);
    // An error never wins against a running attempt.
    if (this.#isUnderway(task)) return;
    const isFinal = kind === "abandoned" || (kind === "failed" && !isIdempotent);
    if (isFinal || this.#isSpent(task)) this.#giveUp(task);
    else this.#enqueue(task, nowMs);
  }

  #markSuspect(task: Task, nowMs: number): void {
    const wasWaiting = task.state === "waiting";
    this.#lines.remove(task);
    task.isSuspect = true;
    if (wasWaiting) this.#enqueue(task, nowMs);
  }

  /** Whether an agent that is still up is working on the task. */
  #isUnderway({ attempts, request }: Task): boolean {
    return [...attempts].some(({ agent }) => request.pool.statusOf(agent) !== "down");
  }

  /** Whether a task gets no further attempt, because the fault is its own, or a suspect would hold up the stop. */
  #isSpent({ request, tries, failures, isSuspect }: Task): boolean {
    if (!request.isIdempotent && tries >= MAX_TRIES) return true;
    if (isSuspect && !this.#ports.isRunning()) return true;
    const history = this.#history.of(request);
    const working = failures.filter(
      ({ agent, startedMs }) => (history.of(agent)?.finishedMs ?? startedMs) > startedMs,
    );
    return working.length >= MAX_WORKING_AGENTS;
  }

  #end(task: Task, ending: Ending | undefined): void {
    if (task.state === "over") return;
    this.#lines.remove(task);
    task.state = "over";
    task.attempts.clear();
    task.ended.resolve(ending);
    if (ending?.outcome.kind === "finished" || task.failures.length < 2) return;
    // All of its agents may be broken. They keep their failures, so that the next task tries the others.
    if (task.tries >= MAX_IDEMPOTENT_TRIES) return;
    // A task that no agent could do is no evidence against any of them.
    for (const { agent } of task.failures) {
      const record = this.#history.of(task.request).of(agent);
      if (record !== undefined) record.failures = Math.max(0, record.failures - 1);
    }
  }

  #noteEvent(nowMs: number): void {
    this.#eventMs = nowMs;
    this.#armPoll(nowMs);
  }

  #armPoll(nowMs: number): void {
    const isNeeded = this.#lines.size + this.#watched.size > 0;
    const pollMs = Math.min(MAX_POLL_MS, Math.max(MIN_POLL_MS, (nowMs - this.#eventMs) / 10));
    const dueMs = Math.min(nowMs + pollMs, Math.max(nowMs + 1, this.#expiryMs));
    if (isNeeded && this.#poll !== undefined && this.#poll.dueMs <= dueMs) return;
    this.#poll?.cancel();
    this.#poll = undefined;
    if (!isNeeded) return;
    this.#poll = { dueMs, cancel: this.#ports.later(dueMs - nowMs, () => this.#onPoll()) };
  }

  #onPoll(): void {
    const nowMs = this.#ports.nowMs();
    this.#poll = undefined;
    if (this.#expiryMs <= nowMs) this.#expire(nowMs);
    const late = this.#checkAttempts(nowMs);
    const lines = this.#lines.all;
    if (nowMs >= this.#refreshedMs + REFRESH_MS) {
      this.#refreshedMs = nowMs;
      for (const { pool } of lines) pool.refresh();
    }
    for (const line of lines) this.#lines.update(line, nowMs);
    this.#assign(lines, nowMs);
    this.#hedge(late, nowMs);
    this.#armPoll(nowMs);
  }

  #expire(nowMs: number): void {
    this.#expiryMs = Infinity;
    for (const task of this.#lines.all.flatMap(({ tasks }) => tasks)) {
      const { startByMs } = task.request;
      if (startByMs <= nowMs) this.#giveUp(task);
      else this.#expiryMs = Math.min(this.#expiryMs, startByMs);
    }
  }

  /** Ends idle reservations, and queues the idempotent tasks whose agents are down. Returns those that are only late. */
  #checkAttempts(nowMs: number): Set<Task> {
    const { facts, endReservation, isRunning } = this.#ports;
    const late = new Set<Task>();
    for (const attempt of this.#watched) {
      const { task, agent } = attempt;
      const { isReservation, startByMs } = task.request;
      if (isReservation) {
        if (facts.messagesOf(agent) > 0) attempt.activeMs = nowMs;
        else if (nowMs >= attempt.activeMs + IDLE_RESERVATION_MS) endReservation(attempt);
      } else if (task.state === "over") this.#watched.delete(attempt);
      else if (
        task.state === "waiting" ||
        startByMs <= nowMs ||
        !isRunning() ||
        this.#isSpent(task)
      )
        continue;
      else if (!this.#isUnderway(task)) this.#enqueue(task, nowMs);
      else if (task.hedgeAtMs <= nowMs) late.add(task);
    }
    return late;
  }

  /** Gives late tasks to agents that the waiting tasks have left free. */
  #hedge(late: Iterable<Task>, nowMs: number): void {
    const fullPools = new Set<string>();
    for (const task of late) {
      const { pool } = task.request;
      if (fullPools.has(pool.key)) continue;
      const members = pool.members();
      const isTaken = (agent: number): boolean =>
        this.#attempts.has(agent) || pool.statusOf(agent) === "down";
      const choices = this.#choiceFor(task, members, nowMs);
      const choice = choices.forHedge();
      if (choice !== undefined) this.#start(task, choice, choices, nowMs);
      else if (Array.prototype.every.call(members, isTaken)) fullPools.add(pool.key);
    }
  }
}

function hasFailedOften({ tries, crashes, failures }: Task): boolean {
  return tries >= MAX_IDEMPOTENT_TRIES || crashes >= MAX_CRASHES || failures.length >= MAX_ERRORS;
}
