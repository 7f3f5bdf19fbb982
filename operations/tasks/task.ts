/** A task in the queue, its attempts, and what the queue needs to know about agents. Times are of the mesh clock. */

import type { Answer } from "../../base/api/actor/result.ts";
import type { PlaceDepartures } from "../../base/coordination/registry/place-departures.ts";
import { Deferred } from "../../base/platform/promises.ts";

/** The agents that may get a task. Tasks with the same `key` wait in one line. */
export interface Pool {
  readonly key: string;
  /** The selection, as a result shows it for a task that no agent has. */
  readonly name: string;
  /** The action that its tasks call, or empty. Times and failures are learned separately for each type. */
  readonly type: string;
  /** Capabilities that its tasks require, by bit. */
  readonly needs: readonly number[];
  /** Its agents at this moment, including those that are down. */
  members(): ArrayLike<number>;
  /** `down` also covers an agent that is routed around. An `unconfirmed` agent is used only if none is `up`. */
  statusOf(agent: number): "up" | "unconfirmed" | "down";
  /** Starts to list the members on other nodes again. */
  refresh(): void;
  /** The error for its waiting tasks, if it is one agent or cluster and that has been removed. */
  removal?(): Error | undefined;
}

/** What the queue knows about an agent from outside its own tasks. */
export interface AgentFacts {
  /** Changes when the row gets another agent. */
  generationOf(agent: number): number;
  readonly departures: Pick<PlaceDepartures, "count" | "hasLeftSince">;
  isPerson(agent: number): boolean;
  /** The number of its unfinished messages, including the running one. */
  messagesOf(agent: number): number;
  /** Its usual time for any message, ms. */
  messageMs(agent: number): number;
  /** When its current turn began; 0 if it has none. */
  turnSinceMs(agent: number): number;
  /** When the measurement behind {@link TaskRequest.predictMs} was taken; undefined if there is none. */
  measuredMs(agent: number): number | undefined;
}

/**
 * How an attempt has ended.
 *
 * | Kind        | Meaning                                         | The task then                        |
 * | ----------- | ----------------------------------------------- | ------------------------------------ |
 * | `finished`  | READY                                           | ends                                 |
 * | `answered`  | a conflict or a refusal                         | ends                                 |
 * | `notBegun`  | the agent is busy or unreachable                | returns to the queue                 |
 * | `unable`    | the agent lacks a capability, or has stopped    | goes to another agent                |
 * | `crashed`   | a fixed agent threw, or its server sent a 4xx   | goes to another agent                |
 * | `failed`    | an error, after the work may have had an effect | goes to another agent, if idempotent |
 * | `abandoned` | a timeout or an abort                           | ends                                 |
 */
export type OutcomeKind =
  "finished" | "answered" | "notBegun" | "unable" | "crashed" | "failed" | "abandoned";

/** The end of an attempt. The caller gets its `answer`, or else its `error`. */
export interface Outcome {
  readonly kind: OutcomeKind;
  readonly answer?: Answer;
  readonly error?: unknown;
  /** With `notBegun`: the pause that the agent has asked for, ms. */
  readonly retryAfterMs?: number | undefined;
  /** With `notBegun`: what the agent said. */
  readonly reason?: string;
}

/** A task as it is given to the queue. */
export interface TaskRequest {
  readonly pool: Pool;
  /** A higher priority is assigned first. */
  readonly priority: number;
  readonly isIdempotent: boolean;
  /** The caller sends the task itself, so the first attempt is the only one. */
  readonly isReservation: boolean;
  /** When the caller stops waiting. Each attempt must end by then. */
  readonly deadlineMs: number;
  /** When the task expires if it is still in the queue; at most `deadlineMs`. */
  readonly startByMs: number;
  /** An agent that must not get it. */
  readonly except?: number | undefined;
  /** Whether it is queued although none of its pool's `members` is up. By default it is rejected. */
  waitsForAgent?(members: ArrayLike<number>): boolean;
  /** The `q` quantile of its time at an agent that has had no such task, ms; undefined if there is no prediction. */
  predictMs(agent: number, q: number): number | undefined;
  /** Its size relative to the agent's usual task. */
  weightAt(agent: number): number;
  /** Called once if it has to wait at first. Returns the memory that it then occupies, bytes. */
  retain(): number;
  /** Sends it to `attempt.agent`. Never rejects. */
  send(attempt: Attempt): Promise<Outcome>;
}

/** One try of a task, which occupies its agent until it has an outcome. */
export interface Attempt {
  readonly task: Task;
  readonly agent: number;
  readonly startedMs: number;
  /** Its likely duration, ms; undefined if the agent has finished no such task. */
  readonly usualMs: number | undefined;
  /** The duration after which it is late, ms. */
  readonly lateMs: number;
  /** When its agent was last seen to have work. Kept only for a reservation. */
  activeMs: number;
}

/** An attempt and its outcome. */
export interface Ending {
  readonly attempt?: Attempt;
  readonly outcome: Outcome;
}

/** Where a task is in the queue. `task-queue.ts` has the transitions. */
export type TaskState =
  /** It is in no line: its attempts are running, or the queue is about to decide its next state. */
  | "active"
  /** It is in a line. It may still have attempts, at agents that were found to be down. */
  | "waiting"
  /** Its promise `ended` has been resolved. */
  | "over";

/** An open task. */
export class Task {
  readonly request: TaskRequest;
  /** Its position among the tasks of its priority. It keeps it when it returns to the queue. */
  readonly sequence: number;
  /** Resolves to undefined if the task has expired in the queue without any agent having begun it. */
  readonly ended: Deferred<Ending | undefined> = new Deferred();
  /** The attempts that may still decide it. */
  readonly attempts: Set<Attempt> = new Set();
  /** Agents that do not get it, or not again. */
  readonly excluded: Set<number> = new Set();
  /** `PlaceDepartures.count` when the rows of agents that have left were last taken out of `excluded`. */
  departures = 0;
  /** The attempts that have failed or crashed. */
  readonly failures: Attempt[] = [];
  /** How many agents were unable to do it or crashed, without being known to fail. */
  tries = 0;
  /** How many agents have crashed on it, including those that were known to fail. */
  crashes = 0;
  /** How many attempts began while another was running. */
  hedges = 0;
  /** When an idempotent task gets a further attempt. */
  hedgeAtMs: number = Number.POSITIVE_INFINITY;
  /** The latest outcome that did not end it. */
  last: Ending | undefined;
  bytes = 0;
  /** An idempotent task that so many agents have failed that its further attempts are paced. Never changes while it waits. */
  isSuspect = false;
  state: TaskState = "active";

  constructor(request: TaskRequest, sequence: number) {
    this.request = request;
    this.sequence = sequence;
    if (request.except !== undefined) this.excluded.add(request.except);
  }

  /** Whether it is assigned before `other`. */
  precedes(other: Task): boolean {
    const [own, others] = [this.request.priority, other.request.priority];
    return own === others ? this.sequence < other.sequence : own > others;
  }
}
