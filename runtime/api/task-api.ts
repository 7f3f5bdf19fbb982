import type { ImpedanceClass } from "../../coordination/impedance-class.ts";

/** A delegated task that nobody has finished yet. */
export interface OpenTask {
  /** Who has it. */
  readonly agent: string;
  readonly agentClass: ImpedanceClass;
  /** Capabilities that it was delegated to. */
  readonly requires: readonly string[];
  /** How long that agent has had it, ms. */
  readonly sinceMs: number;
  /** True once the agent has had the task for more than twice the 95th percentile that was predicted for it. */
  readonly overdue: boolean;
}

/** How agents of one class have done with tasks that require a capability. */
export interface ClassRecord {
  readonly agentClass: ImpedanceClass;
  /** Agents of the class that are up and that the registry says can do it. */
  readonly agents: number;
  /** Tasks that they have finished since the mesh started. */
  readonly finished: number;
  /** Mean time of these, ms; absent when there is none. */
  readonly meanMs?: number;
  /** Tasks that they have now and that are overdue. */
  readonly overdue: number;
}

/**
 * A class of agents that is given tasks which it does not finish: the registry says that its agents can do them, and
 * what they did says that they cannot.
 */
export interface Misassignment {
  readonly capability: string;
  readonly agentClass: ImpedanceClass;
  /** What the class is, in words. */
  readonly description: string;
  /** Those that have such tasks, overdue. */
  readonly agents: readonly string[];
  /** The class whose work it is: that finishes it, or else that has most agents for it. */
  readonly suited: ImpedanceClass;
  /** What this is concluded from: the class, and all others that have the capability. */
  readonly records: readonly ClassRecord[];
}

/** What became of a task that was taken from an agent. */
export interface Reassignment {
  readonly from: string;
  /** Who has it now; absent when nobody else can take it, and it stays where it was. */
  readonly to?: string;
  /** How it ended: READY, CONFLICT or TRANSIT; absent when it has not within the time. */
  readonly state?: 1 | 0 | -1;
  /** Since it was reassigned, ms. */
  readonly elapsedMs: number;
}

/** What `mesh.tasks.reassign` did. */
export interface ReassignResult {
  readonly tasks: readonly Reassignment[];
  /** Agents whose turn was ended because it was at such a task: they go on from their last snapshot, or anew. */
  readonly released: readonly string[];
}

/** What a task would meet that is delegated now. */
export interface TaskForecast {
  /** Agents that can do it, and those of them that are up and that traffic goes to. */
  readonly agents: number;
  readonly available: number;
  /** Messages that they have not finished, and how long they take, the time of all of them added up, ms. */
  readonly queued: number;
  readonly queuedMs: number;
  /** Who would have it done first, and in which time with probability .5 and .95; absent when nobody is available. */
  readonly first?: { readonly agent: string; readonly p50Ms: number; readonly p95Ms: number };
}

/** What agents of a class, by index, have finished of a capability's work. */
export interface FinishedTasks {
  readonly bit: number;
  readonly agentClass: number;
  readonly finished: number;
  readonly sumMs: number;
}

/** What a node tells of its delegations. */
export interface ToldTasks {
  readonly open: readonly OpenTask[];
  readonly finished: readonly FinishedTasks[];
}

/** Delegated tasks on their way (`mesh.delegate`). */
export interface Tasks {
  /**
   * What a task would meet now: of the whole mesh or of a selection (an address, a class, a capability), and there for
   * each capability that somebody has. Sends nothing. InvalidOptionError when `select` names nobody.
   */
  forecast(select?: string): {
    readonly all: TaskForecast;
    readonly byCapability: Readonly<Record<string, TaskForecast>>;
  };
  /** The oldest first. */
  list(): readonly OpenTask[];
  /** Classes that are given work which they do not finish, while another class has the capability, too. */
  misassigned(): readonly Misassignment[];
  /**
   * Takes all tasks from these agents and gives each to the next best; whoever delegated it gets that one's answer.
   * Resolves when all have ended, or after `timeoutMs` (60 s).
   *
   * A reassignment is not one of a delegation's three tries. At the old agent the message counts as expired, and a turn
   * that is working on it is ended.
   */
  reassign(
    agents: readonly string[],
    options?: { readonly timeoutMs?: number },
  ): Promise<ReassignResult>;
}
