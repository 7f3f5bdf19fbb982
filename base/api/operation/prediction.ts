/** The plans, forecasts and timing errors of operations, for agents of a topology and for named ones. */

/** Distribution of |actual − T| over agents, ms; NaN without samples. */
export interface ErrorSummary {
  readonly count: number;
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  /** Share of the agents within 50 ms of T. `withinWindow` is the share within the operation's window. */
  readonly within50: number;
  readonly withinWindow: number;
}

/** The {@link ErrorSummary} of the acts whose times are known. It says nothing about the other agents. */
export interface ActingSummary extends ErrorSummary {
  /** The agents that the operation was sent to. The summary speaks for `count` of them. */
  readonly addressed?: number;
}

/**
 * Why an operation was not sent to an agent of its selection.
 *
 * - `insufficient_lead_time`: it could not be READY by T.
 * - `circuit_open`: the breaker of its cluster, its sector or the mesh is open.
 * - `avoided`: traffic is routed around it, by `route.avoid`, a conflict or an impedance spike.
 * - `isolated`: its cluster or sector is sealed off as compromised.
 * - `revoked`: its keys are revoked.
 * - `frozen`, `stopped`, `quarantined`: it is in that state.
 * - `offline`: the device or process behind it is known to be away.
 * - `scaling`: it is joining or leaving the mesh.
 * - `removed`: it was removed from the mesh before it had acted, possibly after it got the message.
 * - `person`: priority-first has no phase for people; see `peopleTimeoutMs`.
 * - `expired`: the `ttlMs` or `timeoutMs` of the operation ended before its turn, or before T.
 * - `refused`: the operating mode keeps operations from its sector, or did not let its phase begin.
 * - `unavailable`: its sector skipped it, and the cause was no longer known when the operation ended.
 */
export type SkipReason =
  | "insufficient_lead_time"
  | "circuit_open"
  | "avoided"
  | "isolated"
  | "revoked"
  | "frozen"
  | "stopped"
  | "quarantined"
  | "offline"
  | "scaling"
  | "removed"
  | "person"
  | "expired"
  | "refused"
  | "unavailable";

/** Skipped agents by reason. A reason that did not occur is absent. */
export type SkipCounts = Readonly<Partial<Record<SkipReason, number>>>;

/**
 * By remote kind: the devices that `all`, a sector or a cluster did not select, because the mesh also has fixed agents
 * and the kind has no `all` option. They are in no other count.
 */
export type LeftOut = Readonly<Record<string, number>>;

/** The plan for one agent. */
export type AgentPlan =
  | {
      readonly status: "SCHEDULED";
      readonly address: string;
      readonly sendAtMs: number;
      readonly leadTimeMs: number;
      readonly expectedProcessingMs: number;
      readonly confidence: number;
    }
  | {
      readonly status: "SKIP";
      readonly address: string;
      readonly reason: "insufficient_lead_time";
      /** The lead time that the agent would need, ms; NaN if its sector did not report in time. */
      readonly wouldNeedMs: number;
      readonly availableMs: number;
    }
  | {
      readonly status: "SKIP";
      readonly address: string;
      readonly reason: Exclude<SkipReason, "insufficient_lead_time">;
    };

/** The predicted outcome of an operation, computed without sending anything. */
export interface Forecast {
  /** T. This and `earliestQuorumMs` are ms since the epoch by the wall clock, like a number in `at`. */
  readonly arrivalMs: number;
  /** The time from now until T, ms. */
  readonly availableMs: number;
  readonly selected: number;
  /** `scheduled + skipped = selected`. */
  readonly scheduled: number;
  readonly skipped: number;
  readonly skippedBy: SkipCounts;
  /** Expected number READY by T, of those scheduled. */
  readonly expectedReady: number;
  /** Expected number READY within the window after T, of those scheduled. */
  readonly expectedInWindow: number;
  /** Probability that the quorum is READY within the window. */
  readonly quorumProbability: number;
  /**
   * The earliest T at which a quorum of the selected agents can be scheduled, ms since the epoch by the wall clock.
   * People have their own deadlines, so they count only if no other agents are selected.
   */
  readonly earliestQuorumMs: number;
  /** Up to `limit` skipped agents with their reasons: unreachable ones first, then those that need longest. */
  readonly skips: readonly Extract<AgentPlan, { readonly status: "SKIP" }>[];
}
