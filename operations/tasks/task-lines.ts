import type { AgentFacts, Pool, Task } from "./task.ts";

/** For how long a line uses one listing of its agents, ms. Listing a kind reads every row of named agents. */
const LISTING_MS = 10;

/** The waiting tasks of one pool, in the order in which they are assigned. Never empty. */
export interface Line {
  readonly pool: Pool;
  readonly tasks: Task[];
  /** The pool's agents when they were last listed. */
  members: ArrayLike<number>;
  /** When that was, and the generation of each. Undefined after the first listing, which most lines do not outlast. */
  listing: { readonly atMs: number; readonly generations: readonly number[] } | undefined;
  /** When one of its tasks was last assigned, or when it began, ms of the mesh clock. */
  movedMs: number;
}

/** The waiting tasks, in one line for each pool, so that a busy pool delays no other. */
export class TaskLines {
  readonly #facts: Pick<AgentFacts, "generationOf">;
  readonly #lines = new Map<string, Line>();
  /** The number of waiting tasks, and the memory that they occupy. */
  size = 0;
  bytes = 0;

  constructor(facts: Pick<AgentFacts, "generationOf">) {
    this.#facts = facts;
  }

  get all(): Line[] {
    return [...this.#lines.values()];
  }

  /** Lists a line's agents again, unless that was just done and all their rows still have the same agents. */
  update(line: Line, nowMs: number): void {
    const { generationOf } = this.#facts;
    const { listing, members } = line;
    const isRecent = listing !== undefined && nowMs < listing.atMs + LISTING_MS;
    if (isRecent && listing.generations.every((each, i) => each === generationOf(members[i])))
      return;
    line.members = line.pool.members();
    line.listing = { atMs: nowMs, generations: Array.from(line.members, generationOf) };
  }

  /** Puts a task at its place, and returns its line with current members. Throws what its pool's `members` throws. */
  add(task: Task, nowMs: number): Line {
    const { pool } = task.request;
    let line = this.#lines.get(lineKeyOf(task));
    if (line === undefined) {
      line = { pool, tasks: [], members: pool.members(), listing: undefined, movedMs: nowMs };
      this.#lines.set(lineKeyOf(task), line);
    } else this.update(line, nowMs);
    if (task.state === "waiting") return line;
    line.tasks.splice(placeOf(task, line.tasks), 0, task);
    task.state = "waiting";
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
    if (task.state !== "waiting") return;
    const key = lineKeyOf(task);
    const { tasks } = this.#lines.get(key) as Line;
    tasks.splice(placeOf(task, tasks), 1);
    if (tasks.length === 0) this.#lines.delete(key);
    task.state = "active";
    this.size--;
    this.bytes -= task.bytes;
  }
}

/** Suspects have a separate line, so that their pauses delay no other task. */
function lineKeyOf({ request, isSuspect }: Task): string {
  return isSuspect ? `suspects ${request.pool.key}` : request.pool.key;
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
