/** Options and results of `mesh.delegate` and `ctx.delegate`. */
import type { AskOptions } from "../actor/context.ts";
import type { Answer } from "../actor/result.ts";

/**
 * Options of `mesh.delegate`.
 *
 * Up to three agents are tried. The next one gets the task when an agent cannot take it, fails, or answers
 * CAPABILITY_MISMATCH. A refusal, or an error that a named agent's action throws, ends the task instead.
 *
 * With `idempotent`, the task is also sent to a second agent once the first has exceeded its predicted 95th percentile,
 * if another agent has fewer tasks. That counts as one of the three tries. The slower attempt is not aborted.
 */
export interface DelegateOptions extends Omit<AskOptions, "timeoutMs"> {
  /** `best_available`, an impedance class, a capability, an address. Default best_available. */
  readonly to?: string;
  /** Timeout, ms. Default 300,000. */
  readonly timeoutMs?: number;
  readonly requiresCapabilities?: readonly string[];
  /**
   * The task is safe to run twice. If the first agent is slow, a second is tried, and the first answer counts. Default
   * false.
   */
  readonly idempotent?: boolean;
}

export interface DelegationResult<Value = unknown> {
  /** The agent that answered. */
  readonly agent: string;
  readonly answer: Answer<Value>;
  readonly elapsedMs: number;
  /** All agents that were tried, in order. */
  readonly tried: readonly string[];
  readonly hedged: boolean;
}
