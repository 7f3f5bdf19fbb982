import type { ErrorDetails } from "../../actors/error-details.ts";
import type { FailureClass } from "../../supervisors/failure-classes.ts";

/** The `error` of an end that an operator wanted: it is no failure. */
export const BY_OPERATOR = "killed by the operator";

/** A failure and its supervisor's decision. */
export interface Incident {
  readonly atMs: number;
  /** Address of the agent, or `worker-1`. */
  readonly subject: string;
  readonly error: string;
  /** What was thrown, with its code, stack and causes, in at most 4 KiB; absent where nothing was. */
  readonly exception?: ErrorDetails;
  /** The agent failed before its first turn: its `init` threw. */
  readonly isStartFailure?: true;
  readonly decision:
    | "restart"
    | "stop"
    | "quarantine"
    | "escalate"
    | "replace-worker"
    /** The turn's snapshot could not be saved: the turn failed, and the agent continues with its previous state. */
    | "rollback"
    /** The snapshot could not be restored: the agent is stopped, and the snapshot is kept. */
    | "keep-state"
    /** An unhandled rejection, or an exception outside any turn, on the subject's thread: the worker continues. */
    | "continue"
    /** It is asked again after a while. */
    | "retry"
    /** Nothing yet: several of these make the subject a rogue agent. */
    | "watch"
    /** Operations go to others until it has recovered. */
    | "route-around"
    /** The breaker of the sector was opened. */
    | "isolate"
    /** Its context was loaded again. */
    | "reload"
    /** Somebody else holds the role of the subject. */
    | "promote"
    /** Another cluster's lead cares for the agents of the subject. */
    | "adopt"
    /** The mesh stands still until a person has looked. */
    | "freeze"
    /** What agents say of their own timing does not count until a person has looked. */
    | "lock-weights"
    /** Low priorities are refused where there is no room. */
    | "shed";
  readonly delayMs: number;
  /** Name of the node that noted it; absent where the mesh is one process. */
  readonly node?: string;
  /** Of spec 6.1; absent for what an operator wanted, and for the mesh itself. */
  readonly class?: FailureClass;
  /** It is more than the recovery of its class is for. */
  readonly escalated?: boolean;
}
