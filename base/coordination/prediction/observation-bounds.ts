/** Limits on the delays and loads that predictors accept. Larger values are measurement errors. */

/** Delays of this many ms (18 hours) or more are ignored. */
export const MAX_DELAY_MS: number = 2 ** 26;

/** Weights and queued work are capped at this value. */
export const MAX_LOAD = 1e6;
