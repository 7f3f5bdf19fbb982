/** Options that say how failed agents are restarted. */

/** Which children restart when one fails: that child, all children, or that child and those started after it. */
export type RestartStrategy = "one-for-one" | "one-for-all" | "rest-for-one";

/**
 * When an agent that ends is restarted: always (`permanent`), only after a failure (`transient`), or never
 * (`temporary`).
 */
export type RestartType = "permanent" | "transient" | "temporary";

/** The restart limit: at most `maxRestarts` (0–1,000) restarts of one child within `withinMs` (above 0). */
export interface RestartIntensity {
  readonly maxRestarts: number;
  readonly withinMs: number;
}

/**
 * Delay before a restart. The first restart in the intensity window is immediate. The second waits `firstMs`, and each
 * further one `factor` (≥ 1) times as long, up to `maxMs`. Each delay is shortened by a random share of up to `jitter`
 * (0–1), so that children that failed together do not restart together.
 */
export interface Backoff {
  readonly firstMs: number;
  readonly factor: number;
  readonly maxMs: number;
  readonly jitter: number;
}

/** What happens when a child exceeds its restart limit: it is quarantined, or the supervisor itself fails. */
export type ExceededAction = "quarantine" | "escalate";

/** A complete supervision policy. */
export interface Supervision {
  readonly strategy: RestartStrategy;
  readonly intensity: RestartIntensity;
  readonly backoff: Backoff;
  readonly whenExceeded: ExceededAction;
}

/** A partial supervision policy. Omitted fields default to {@link DEFAULT_SUPERVISION}. */
export interface SupervisionOptions {
  readonly strategy?: RestartStrategy;
  readonly intensity?: Partial<RestartIntensity>;
  readonly backoff?: Partial<Backoff>;
  readonly whenExceeded?: ExceededAction;
}
