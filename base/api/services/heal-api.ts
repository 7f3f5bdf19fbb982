/** A problem that `heal` can detect. */
export type HealProblem =
  /** An agent should be running and is not: it waits for a restart, or has not started. */
  | "offline"
  /** An agent's device or service does not answer. */
  | "unreachable"
  /** An agent has stopped and will not restart automatically. */
  | "stopped"
  /** An agent is quarantined. */
  | "quarantined"
  /** A worker has been in one turn for more than a second. */
  | "blocked"
  /** A worker's replacement is starting. */
  | "restarting"
  /** A worker died too often before its agents were up, and waits for its next retry. */
  | "given-up"
  /** A cluster's agents are supervised by another cluster's lead. */
  | "adopted"
  /** A circuit breaker keeps operations and tasks away. */
  | "circuit-open"
  /** A message that killed its worker too often is held as a dead letter. */
  | "poison-held";

/**
 * What `heal` does about a problem. `none`: an operator must decide. `leave-open`: the breaker is above the healed
 * target (heal its own address to close it), or is held open for a threat (lift the threat). `check-remote`: the fault
 * is outside the mesh, which has no restart command for it, and uses the device or service again once it answers.
 */
export type HealRemedy =
  | "restart"
  | "replace"
  | "replace-worker"
  | "wait"
  | "bring-home"
  | "reset-circuit"
  | "leave-open"
  | "check-remote"
  | "none";

/** One problem and its remedy. */
export interface HealFinding {
  /** An address, or `worker-1`. */
  readonly subject: string;
  readonly problem: HealProblem;
  readonly remedy: HealRemedy;
  /** For `unreachable`: the agent's last error, if it has one. */
  readonly error?: string;
}

/** Options of `mesh.heal`. */
export interface HealOptions {
  /** Reports the plan without changing anything. */
  readonly dryRun?: boolean;
  /** Called with the plan before anything is changed. */
  readonly onPlan?: (plan: readonly HealFinding[]) => void;
}

/**
 * What `mesh.heal` found, did and verified. Calls run one at a time, in order.
 *
 * A repair is verified when each treated agent has answered a probe through its mailbox (2 s), each replaced or awaited
 * worker answers (30 s), and a second examination finds none of the problems. A breaker is reset only when nothing at
 * or below it is still failing. Poison messages are reported and left to an operator.
 */
export interface HealResult {
  /** `mesh`, an address, or `worker-1`. */
  readonly target: string;
  readonly dryRun: boolean;
  /** The first 1,000 problems; `found` counts all. */
  readonly plan: readonly HealFinding[];
  readonly found: number;
  /** Stopped or offline agents, and services, that were restarted. */
  readonly restarted: number;
  /** Quarantined agents that were replaced by a new incarnation with a clean failure record. */
  readonly replaced: number;
  /** Workers that were replaced. */
  readonly workers: readonly string[];
  /** The agents from which lost contexts were copied, and how many agents got each. */
  readonly contexts: readonly { readonly from: string; readonly agents: number }[];
  /** Adopted clusters that have their own lead again. */
  readonly broughtHome: readonly string[];
  /** Circuits that were reset. */
  readonly circuits: readonly string[];
  /** The first 1,000 problems that remain, each with the check that failed. */
  readonly failed: readonly { readonly subject: string; readonly why: string }[];
  /** Whether every problem is verified as fixed. For a dry run, whether no problem was found. */
  readonly healthy: boolean;
  readonly elapsedMs: number;
}
