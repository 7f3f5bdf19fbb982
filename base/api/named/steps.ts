/** What the function of a step gets. */
export interface StepContext {
  /**
   * The step's id, which is the same on every attempt and when the action runs again. Pass it to external systems as an
   * idempotency key.
   */
  readonly id: string;
  /** Aborts at `timeoutMs`, when its run is cancelled, and when the attempt is over. */
  readonly signal: AbortSignal;
  /**
   * The number of this attempt, from 1. After a crash, the count continues from the last back-off of a second or more.
   */
  readonly attempt: number;
}

/**
 * Options of `ctx.step`.
 *
 * @example
 * await ctx.step("charge", ({ id }) => charge(500, { idempotencyKey: id }), { attempts: 5, timeoutMs: 10_000 });
 */
export interface StepOptions {
  /** How often the function may run before the step fails with its last error. Default 1. */
  readonly attempts?: number;
  /**
   * The wait after the first failure, ms. It doubles after each failure, up to `maxBackoffMs`. Jitter shortens each
   * wait by up to half. Default 200.
   */
  readonly backoffMs?: number;
  /** The longest wait between attempts, ms. Default 30,000, or `backoffMs` if that is more. */
  readonly maxBackoffMs?: number;
  /** An attempt fails with MESH_STEP_TIMEOUT after this time, ms. Default: only the action's deadline. */
  readonly timeoutMs?: number;
  /** Whether an error is worth another attempt. Default: every error is. */
  readonly retryIf?: (error: unknown) => boolean;
  /**
   * With false, a cancellation or deadline does not interrupt this step, and instead rejects whatever the run awaits
   * next. Default true.
   */
  readonly cancellable?: boolean;
}

/** A step that is running. */
export interface RunningStep {
  readonly action: string;
  readonly name: string;
  readonly attempt: number;
}
