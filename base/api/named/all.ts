/** Options and results of `all` and `delegate` for named agents. */

import type { ArrivalTime } from "../../coordination/planning/arrival-time.ts";
import type { QuorumDecision, QuorumOf } from "../../coordination/planning/quorum.ts";
import type { Priority } from "../actor/context.ts";
import type { ActingSummary, SkipReason } from "../operation/prediction.ts";
import type { IndexFields, Where } from "./queries.ts";

/** Options of `all`. */
export interface AllOptions<Fields = IndexFields> {
  /**
   * Selects the agents whose index fields match, as `find` does. Without `at`, they are called in batches, and by
   * default each call gets 30 s, or ten minutes with a model.
   */
  readonly where?: Where<Fields>;
  /** T, the moment at which the agents run the action. Default "now": each as soon as it can. */
  readonly at?: ArrivalTime;
  /**
   * False selects only the active agents. Default true: also the stored ones, in any number. With `at` they are loaded
   * first, a relative `at` counts from then, and the call rejects with MESH_TOO_MANY_AGENTS if they exceed `maxActive`.
   */
  readonly stored?: boolean;
  /** Share of the agents that must finish the action, 0 to 1. Default 0.95. */
  readonly quorum?: number;
  /** The agents that `quorum` is a share of. By default, "expected", an agent that is offline or down counts against it. */
  readonly quorumOf?: QuorumOf;
  /**
   * Only with `at`: for how long after T agents may still begin the action and results are awaited, ms. Default 5,000.
   */
  readonly windowMs?: number;
  /** Time for the whole operation, ms. Default: until T plus the window; without a T 30,000, or ten minutes with a model. */
  readonly timeoutMs?: number;
  /** Probability with which each agent should be ready by T, 0.5 to 0.999. Default 0.95. */
  readonly readyBy?: number;
  /** The calls' priority, from 0 to 3. Default 1. At T the action runs before the agent's waiting calls. */
  readonly priority?: Priority;
  /** Rejects the call with the signal's reason. No agent then begins the action. Without a T, running ones are aborted. */
  readonly signal?: AbortSignal;
  /** Server only: calls as this user. Agents whose `allow` refuses the user are left out of all counts. */
  readonly user?: unknown;
  /**
   * Only for `mesh.all`: called four times a second once the agents are selected, and with the result's counts at the
   * end. If it throws, the agents still finish, and the call then rejects with that error.
   */
  readonly onProgress?: (progress: AllProgress) => void;
  readonly forecast?: false;
}

/**
 * The progress of a call of many agents. Selected agents that are neither ready nor failed are still working, or were
 * skipped.
 */
export interface AllProgress {
  readonly selected: number;
  /** Agents that have finished. With a T, an agent of `all` finishes at T. */
  readonly ready: number;
  readonly failed: number;
}

/** Options of `all` for a prediction. No action runs, but the selected agents are loaded. */
export interface AllForecastOptions<Fields = IndexFields>
  extends Omit<AllOptions<Fields>, "forecast"> {
  readonly forecast: true;
}

/**
 * Why an agent was left out. `unloaded`: it was unloaded between its selection and the operation's start. `overrun`: it
 * had not finished an earlier tick of `every`.
 */
export type AllSkipReason = SkipReason | "unloaded" | "overrun";

/** What became of the action at one agent. */
export type AllOutcome<Value> =
  /**
   * The action is committed. `lateMs` is how long after T it ended; absent if the mesh cannot know when a device acted.
   */
  | { readonly status: "ready"; readonly value: Value; readonly lateMs?: number }
  /**
   * The action threw and was rolled back. `code` is the error's code, or else its name. `data` is set for a refusal.
   */
  | {
      readonly status: "failed";
      readonly error: {
        readonly code: string;
        readonly message: string;
        readonly data?: unknown;
        /** The HTTP status, for MESH_SERVICE_ERROR and MESH_SERVICE_UNAVAILABLE. */
        readonly status?: number;
      };
    }
  /** No result came in time; the action may still have run. */
  | { readonly status: "transit" }
  /** The action did not run. */
  | { readonly status: "skipped"; readonly reason: AllSkipReason };

/** The result of a call through `all`. `ready + failed + transit + skipped = selected`. */
export interface AllResult<Value> {
  /** SUCCESS if the quorum was reached, or the kind has no agents. */
  readonly status: "SUCCESS" | "PARTIAL";
  /** Agents that ran and committed the action ÷ selected, 0 to 1; 1 if the kind has no agents. */
  readonly coverage: number;
  readonly quorum: QuorumDecision;
  /** What the quorum says to do; the same as `quorum.decision`. */
  readonly decision: QuorumDecision["decision"];
  /** The results of the agents that are ready, by key. */
  readonly values: ReadonlyMap<string, Value>;
  /** Every selected agent, by key. */
  readonly outcomes: ReadonlyMap<string, AllOutcome<Value>>;
  readonly selected: number;
  readonly ready: number;
  readonly failed: number;
  /** Those of `failed` that answered CONFLICT. Their error has the code MESH_CONFLICT, and the detail as its `data`. */
  readonly conflict: number;
  readonly transit: number;
  readonly skipped: number;
  readonly skippedBy: Readonly<Partial<Record<AllSkipReason, number>>>;
  /** The operation's id, for the `trace` command; undefined if nothing was sent. */
  readonly operationId: string | undefined;
  /** T, ms since the epoch by the wall clock; undefined without one. */
  readonly arrivalMs: number | undefined;
  /** The distribution of |end of the action − T|, over the outcomes that have `lateMs`. */
  readonly acting: ActingSummary;
  readonly elapsedMs: number;
}

/** Options of `mesh.any`, and of `ctx.delegate` for a kind. */
export interface KindDelegateOptions {
  /** The call rejects with MESH_TIMEOUT after this time, which includes the wait for a free agent, ms. Default 30,000. */
  readonly timeoutMs?: number;
  /** Only agents with all of these capabilities get the call. */
  readonly requiresCapabilities?: readonly string[];
  readonly signal?: AbortSignal;
  /** The call's priority, from 0 to 3. Default 1. */
  readonly priority?: Priority;
  /**
   * The action is safe to run at two agents. Another agent is tried after an error, and if the first is late or down. The
   * first result counts. Default false.
   */
  readonly idempotent?: boolean;
}
