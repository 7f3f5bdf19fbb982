// Workers on a virtual clock, behind the queue of tasks or behind a plain shared queue.

import { microtasksDone } from "../../base/platform/scheduler.ts";
import type {
  Attempt,
  Ending,
  Outcome,
  Pool,
  Task,
  TaskRequest,
} from "../../operations/tasks/task.ts";
import { TaskQueue } from "../../operations/tasks/task-queue.ts";

/** How a worker behaves. Tests may change it while tasks run. */
export interface Worker {
  /** Its time for a task of size 1, ms. */
  ms: number;
  /** `throws` is an action's error, and `crashes` is a fixed agent's error or an adapter's 4xx. */
  fault?: "throws" | "crashes" | "busy" | "hangs" | undefined;
  joinsAtMs?: number | undefined;
  /** It never answers the task that it has then. */
  diesAtMs?: number | undefined;
}

/** A task, and what has happened to it. */
export interface Job {
  readonly size: number;
  /** The workers that have begun it. */
  readonly begunAt: number[];
  task?: Task | undefined;
  ending?: Ending | undefined;
  endedMs?: number;
}

/** What a task that is itself at fault does to every worker. */
type Poison = "throws" | "crashes";

type JobOptions = Partial<TaskRequest> & { size?: number; timeoutMs?: number; poison?: Poison };

export class SimulatedPool {
  nowMs = 0;
  readonly workers: Worker[];
  readonly queue: TaskQueue;
  /** The most tasks that any worker has had at once. */
  mostAtOnce = 0;
  readonly #open: number[] = [];
  readonly #timers = new Set<{ readonly dueMs: number; readonly act: () => void }>();

  constructor(workers: Worker[]) {
    this.workers = workers;
    this.queue = new TaskQueue({
      facts: {
        generationOf: () => 1,
        departures: { count: 0, hasLeftSince: () => false },
        isPerson: () => false,
        messagesOf: () => 0,
        messageMs: () => 0,
        turnSinceMs: () => 0,
        measuredMs: () => undefined,
      },
      nowMs: () => this.nowMs,
      later: (delayMs, act) => this.later(delayMs, act),
      freshMs: 10_000,
      isRunning: () => true,
      endReservation() {},
    });
  }

  later(delayMs: number, act: () => void): () => void {
    const timer = { dueMs: this.nowMs + delayMs, act };
    this.#timers.add(timer);
    return () => this.#timers.delete(timer);
  }

  /** The pool of these workers; by default, of all. */
  poolOf(only?: readonly number[]): Pool {
    const members = only ?? this.workers.map((_, i) => i);
    return {
      key: members.join(),
      name: "workers",
      type: "work",
      needs: [],
      members: () => members,
      statusOf: (agent) => (isUp(this.workers[agent], this.nowMs) ? "up" : "down"),
      refresh() {},
    };
  }

  add({ size = 1, timeoutMs = 600_000, poison, ...request }: JobOptions = {}): Job {
    const job: Job = { size, begunAt: [] };
    job.task = this.queue.add({
      pool: this.poolOf(),
      priority: 1,
      isIdempotent: false,
      isReservation: false,
      deadlineMs: this.nowMs + timeoutMs,
      startByMs: this.nowMs + timeoutMs,
      predictMs: () => undefined,
      weightAt: () => 1,
      retain: () => 0,
      send: (attempt) => this.#send(job, attempt, poison),
      ...request,
    });
    void job.task?.ended.promise.then((ending) =>
      Object.assign(job, { ending, endedMs: this.nowMs }),
    );
    return job;
  }

  #send(job: Job, { agent, task }: Attempt, poison: Poison | undefined): Promise<Outcome> {
    const { ms, fault, diesAtMs = Infinity } = this.workers[agent];
    if (fault !== "busy") job.begunAt.push(agent);
    this.#open[agent] = (this.#open[agent] ?? 0) + 1;
    this.mostAtOnce = Math.max(this.mostAtOnce, this.#open[agent]);
    const leftMs = task.request.deadlineMs - this.nowMs;
    const tookMs = ms * job.size;
    let [afterMs, kind]: [number, Outcome["kind"]] = [tookMs, "finished"];
    if (fault === "busy") [afterMs, kind] = [1, "notBegun"];
    else if ((poison ?? fault) === "throws") [afterMs, kind] = [1, "failed"];
    else if ((poison ?? fault) === "crashes") [afterMs, kind] = [1, "crashed"];
    else if (fault === "hangs" || this.nowMs + tookMs > diesAtMs || tookMs > leftMs)
      [afterMs, kind] = [leftMs, "abandoned"];
    return new Promise((resolve) =>
      this.later(afterMs, () => {
        this.#open[agent]--;
        resolve({ kind });
      }),
    );
  }

  /** Runs the timers until `isDone`, or until there are none. */
  async run(isDone: () => boolean = () => false): Promise<void> {
    for (await microtasksDone(); !isDone() && this.#timers.size > 0; await microtasksDone()) {
      const next = [...this.#timers].reduce((a, b) => (b.dueMs < a.dueMs ? b : a));
      this.#timers.delete(next);
      this.nowMs = next.dueMs;
      next.act();
    }
  }

  /** Adds tasks of these sizes at once, and waits until all but `lost` have ended. */
  async burst(sizes: readonly number[], options: JobOptions = {}, lost = 0) {
    const startedMs = this.nowMs;
    const jobs = sizes.map((size) => this.add({ ...options, size }));
    await this.run(() => jobs.filter(({ endedMs }) => endedMs === undefined).length <= lost);
    return { jobs, tookMs: this.nowMs - startedMs };
  }
}

function isUp({ joinsAtMs = 0, diesAtMs = Infinity }: Worker, nowMs: number): boolean {
  return joinsAtMs <= nowMs && nowMs < diesAtMs;
}

/**
 * The time that an ideal shared queue takes, ms: each task goes to the worker that is free first. It knows at once when a
 * worker dies or throws, and gives that worker's task to the others.
 */
export function sharedQueueMs(workers: readonly Worker[], sizes: readonly number[]): number {
  const freeMs = workers.map(({ joinsAtMs = 0, fault }) => (fault ? Infinity : joinsAtMs));
  let lastMs = 0;
  for (let next = 0; next < sizes.length;) {
    const at = freeMs.indexOf(Math.min(...freeMs));
    const { ms, diesAtMs = Infinity } = workers[at];
    freeMs[at] += ms * sizes[next];
    if (freeMs[at] > diesAtMs) freeMs[at] = Infinity;
    else {
      lastMs = Math.max(lastMs, freeMs[at]);
      next++;
    }
  }
  return lastMs;
}
