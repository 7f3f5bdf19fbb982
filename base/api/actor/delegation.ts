/** Options and results of `mesh.delegate` and `ctx.delegate`. */

import type { AskOptions } from "./context.ts";
import type { Answer, Conflict } from "./result.ts";

/**
 * Options of `mesh.delegate`.
 *
 * A task waits in a queue until an agent is free for it. It returns to the queue if its agent has not begun it: there was
 * no connection, or the status was 429 or 503. Up to three agents are tried if they cannot take it, answer
 * CAPABILITY_MISMATCH, or are fixed agents that throw; an `idempotent` task tries further agents until its timeout.
 * A refusal, a conflict or an action's error ends the task. So does killing its worker `maxDeliveries` times.
 */
export interface DelegateOptions extends Omit<AskOptions, "timeoutMs"> {
  /** `best_available`, a role, a group, an impedance class, a capability, an address, `kind:*` or `kind:key`. Default best_available. */
  readonly to?: string;
  /** Timeout, including the time in the queue, ms. Default 300,000. */
  readonly timeoutMs?: number;
  readonly requiresCapabilities?: readonly string[];
  /**
   * The task is safe to run twice. It also goes to another agent after an error, and if its agent is late or down. The
   * first answer that is not an error counts, and the slower attempt is not aborted. Default false.
   */
  readonly idempotent?: boolean;
}

/** The answer to a task whose action has thrown, refused, or returned a conflict. */
export interface FailedTask extends Conflict {
  /** `error` is the error's details as JSON text. */
  readonly value: { readonly error: string };
}

export interface DelegationResult<Value = unknown> {
  /** The agent that answered; the selection `to` if the task timed out in the queue. */
  readonly agent: string;
  /** An action's error is a conflict of the type TASK_FAILED, with the error's message in `about`. */
  readonly answer: Answer<Value> | FailedTask;
  readonly elapsedMs: number;
  /** All agents that were tried, in order. */
  readonly tried: readonly string[];
  readonly hedged: boolean;
  /** By remote kind: the capable devices that the selection left out; absent if there are none. */
  readonly leftOut?: Readonly<Record<string, number>>;
  /** If the task has timed out in the queue: the agents of its selection that have lately refused such tasks, if any. */
  readonly refusals?: readonly TaskRefusal[];
  /** Set if the task has timed out in the queue while all agents that can do it were down or routed around. */
  readonly allDown?: true;
}

/** An agent that has handed a task back without beginning it, such as a service that has answered 429 or 503. */
export interface TaskRefusal {
  readonly agent: string;
  /** The action of the task, or the capabilities that it requires. Only such tasks are paused. */
  readonly action?: string;
  /** What the agent said. It may contain text from a remote system. */
  readonly reason: string;
  /** How many tasks it has refused in a row. */
  readonly count: number;
  /** For how much longer it gets no such task, ms; 0 if the pause is over. */
  readonly pausedMs: number;
}
