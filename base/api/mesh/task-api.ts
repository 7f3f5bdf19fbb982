import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { TaskRefusal } from "../actor/delegation.ts";

/** A delegated task that an agent has. */
export interface OpenTask {
  /** The agent that it is assigned to. */
  readonly agent: string;
  readonly agentClass: ImpedanceClass;
  /** Present if no class was declared for the agent, so that `agentClass` says nothing about it. */
  readonly isUnclassified?: true;
  /** Capabilities that the task requires. */
  readonly requires: readonly string[];
  /** How long that agent has had it, ms. */
  readonly sinceMs: number;
  /** True once the agent has had the task for more than twice the 95th percentile that was predicted for it. */
  readonly overdue: boolean;
  /** Present if the task was delegated as safe to run twice. */
  readonly idempotent?: true;
}

/** The performance of one class on tasks that require a capability. */
export interface ClassRecord {
  readonly agentClass: ImpedanceClass;
  /** Agents of the class that are up and have the capability in the registry. */
  readonly agents: number;
  /** Number of tasks that these agents have finished since the mesh started. */
  readonly finished: number;
  /** Mean duration of the finished tasks, ms; absent if there are none. */
  readonly meanMs?: number;
  /** Number of open tasks of these agents that are overdue. */
  readonly overdue: number;
}

/** A class whose agents have a capability in the registry, but do not finish the tasks that require it. */
export interface Misassignment {
  readonly capability: string;
  readonly agentClass: ImpedanceClass;
  /** A human-readable description of the class. */
  readonly description: string;
  /** Agents with overdue tasks of this kind. */
  readonly agents: readonly string[];
  /** The class that suits these tasks: one that finishes them, or else the one with the most capable agents. */
  readonly suited: ImpedanceClass;
  /** The evidence: the records of this class and of all others that have the capability. */
  readonly records: readonly ClassRecord[];
}

/** The outcome of reassigning one task. */
export interface Reassignment {
  readonly from: string;
  /**
   * The new agent, or the task's selection while it waits in the queue. Absent if no other agent can take the task, or if
   * a run has stored its assignment. The task then stays where it was.
   */
  readonly to?: string;
  /** The outcome: READY, CONFLICT or TRANSIT; absent if the task did not end within the timeout. */
  readonly state?: 1 | 0 | -1;
  /** Time since the task was reassigned, ms. */
  readonly elapsedMs: number;
}

/** What `mesh.tasks.reassign` did. */
export interface ReassignResult {
  readonly tasks: readonly Reassignment[];
  /** Agents whose turn on such a task was ended. They restart from their last snapshot, or with a new state. */
  readonly released: readonly string[];
}

/** The predicted conditions for a task that is delegated now. */
export interface TaskForecast {
  /** Agents with the capability; `available` counts those that are up and not routed around. */
  readonly agents: number;
  readonly available: number;
  /** Number of unfinished messages of these agents; `queuedMs` is the total predicted time for those messages. */
  readonly queued: number;
  readonly queuedMs: number;
  /** The agent predicted to finish first, with its p50 and p95 times; absent if no agent is available. */
  readonly first?: { readonly agent: string; readonly p50Ms: number; readonly p95Ms: number };
}

/** Totals of the finished tasks for one capability (by bit) and one class (by index). */
export interface FinishedTasks {
  readonly bit: number;
  readonly agentClass: number;
  readonly finished: number;
  readonly sumMs: number;
}

/** A node's report of its delegations to other nodes. */
export interface ToldTasks {
  readonly open: readonly OpenTask[];
  readonly finished: readonly FinishedTasks[];
  /** Only in what other nodes receive. */
  readonly counts?: TaskCounts | undefined;
  readonly paused: readonly TaskRefusal[];
}

/** The queue of tasks, as `status` shows it. */
export interface TaskCounts {
  /** Tasks that wait for a free agent. */
  readonly waiting: number;
  /** Tasks that agents have. One that two agents have counts twice. */
  readonly running: number;
  /** The most tasks that may wait on one node. */
  readonly limit: number;
}

/** Tasks of `mesh.delegate` that are in progress. */
export interface Tasks {
  /**
   * Forecasts a task for the whole mesh or a selection (an address, a class, a capability), overall and for each
   * capability in it. Sends nothing. InvalidOptionError if `select` matches no agent.
   */
  forecast(select?: string): {
    readonly all: TaskForecast;
    readonly byCapability: Readonly<Record<string, TaskForecast>>;
  };
  /** Lists the tasks that agents have, oldest first. `status().tasks` counts those that wait in the queue. */
  list(): readonly OpenTask[];
  /** The agents that get no tasks for now, because they have refused one; at most 100 of each node. */
  paused(): readonly TaskRefusal[];
  /** Classes that do not finish their tasks, where another class has the same capability. */
  misassigned(): readonly Misassignment[];
  /**
   * Moves the task of each of these agents (addresses or `kind:key`) to another agent, whose answer goes to the original caller. Resolves when all
   * tasks have ended, or after `timeoutMs` (default 60 s).
   *
   * A reassignment is not one of a delegation's three tries. At the old agent the message counts as expired, and a turn
   * that is working on it is ended.
   */
  reassign(
    agents: readonly string[],
    options?: { readonly timeoutMs?: number },
  ): Promise<ReassignResult>;
}
