import type { ErrorDetails } from "../actor/error-details.ts";
import type { FailureClass } from "./failure-api.ts";

/** The `error` of a kill that an operator requested, which does not count as a failure. */
export const BY_OPERATOR = "killed by the operator";

/** A failure and its supervisor's decision. */
export interface Incident {
  readonly atMs: number;
  /** Address of the agent, or `worker-1`. */
  readonly subject: string;
  /** For a spawned child: the addresses of its nearest ancestors, at most 8, and last of the agent that they belong to. */
  readonly parents?: readonly string[];
  readonly error: string;
  /** What was thrown, with its code, stack and causes, in at most 4 KiB; absent if nothing was thrown. */
  readonly exception?: ErrorDetails;
  /**
   * The start of the message that a fixed agent or a child was handling, as text of at most 500 characters. It is neither
   * logged nor a dead letter: a replay would repeat the effects that its turn has had.
   */
  readonly message?: string;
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
    /**
     * The signal of a turn was aborted. Either an action has outlived its deadline, and is rolled back unless it ends at once;
     * or a supervisor has ended a fixed agent in mid-turn because of another agent, and its `message` is not retried.
     */
    | "abort"
    /** The snapshot could not be restored: the agent is stopped, and the snapshot is kept. */
    | "keep-state"
    /** An unhandled rejection, or an exception outside any turn, on the subject's thread: the worker continues. */
    | "continue"
    /** Messages wait for the subject, and none finishes. They are kept. */
    | "wait"
    /** The subject is tried again after a delay. */
    | "retry"
    /** No action yet; several of these mark the subject as a rogue agent. */
    | "watch"
    /** Operations avoid the subject until it has recovered. */
    | "route-around"
    /** The breaker of the sector was opened. */
    | "isolate"
    /** The subject's context was reloaded. */
    | "reload"
    /** The subject's role passed to a new holder. */
    | "promote"
    /** Another cluster's lead supervises the subject's agents. */
    | "adopt"
    /** The mesh is frozen until an operator has reviewed the incident. */
    | "freeze"
    /** Agents' self-reported timings are ignored until an operator has reviewed the incident. */
    | "lock-weights"
    /** Low-priority messages are refused where capacity is exhausted. */
    | "shed";
  readonly delayMs: number;
  /** Name of the node that recorded it; absent in a single-process mesh. */
  readonly node?: string;
  /** The failure class; absent for operator actions and for incidents of the mesh itself. */
  readonly class?: FailureClass;
  /** The failure exceeds what its class's automatic recovery handles. */
  readonly escalated?: boolean;
}
