import type { Pool, Task } from "./task.ts";

/** The waiting tasks of one pool, in the order in which they are assigned. Never empty. */
export interface Line {
  readonly pool: Pool;
  readonly tasks: Task[];
  /** The pool's agents when they were last listed. */
  members: ArrayLike<number>;
  /** When one of its tasks was last assigned, or when it began, ms of the mesh clock. */
  movedMs: number;
}

/** The waiting tasks, in one line for each pool, so that a busy pool delays no other. */
export class TaskLines {
  readonly #lines = new Map<string, Line>();
  /** The number of waiting tasks, and the memory that they occupy. */
  size = 0;
  bytes = 0;

  get all(): Line[] {
    return [...this.#lines.values()];
  }

  /** Puts a task at its place. `members` are its pool's agents now. */
  add(task: Task, members: ArrayLike<number>, nowMs: number): Line {
    const { pool } = task.request;
    const line = this.#lines.get(pool.key) ?? { pool, tasks: [], members, movedMs: nowMs };
    this.#lines.set(pool.key, line);
    line.members = members;
    if (task.isWaiting) return line;
    line.tasks.splice(placeOf(task, line.tasks), 0, task);
    task.isWaiting = true;
    this.size++;
    this.bytes += task.bytes;
    return line;
  }

  /** Counts the memory of a waiting task. */
  weigh(task: Task, bytes: number): void {
    this.bytes += bytes - task.bytes;
    task.bytes = bytes;
  }

  /** Does nothing unless the task is waiting. */
  remove(task: Task): void {
    if (!task.isWaiting) return;
    const { key } = task.request.pool;
    const { tasks } = this.#lines.get(key) as Line;
    tasks.splice(placeOf(task, tasks), 1);
    if (tasks.length === 0) this.#lines.delete(key);
    task.isWaiting = false;
    this.size--;
    this.bytes -= task.bytes;
  }
}

/** The number of `tasks` that precede `task`. */
function placeOf(task: Task, tasks: readonly Task[]): number {
  let [from, to] = [0, tasks.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if (tasks[middle].precedes(task)) from = middle + 1;
    else to = middle;
  }
  return from;
}
