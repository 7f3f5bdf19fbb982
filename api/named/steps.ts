/** What the function of a step gets. */
export interface StepContext {
  /** The same on every attempt, and when the call runs again. Pass it to the other system as an idempotency key. */
  readonly id: string;
  /** Aborts at `timeoutMs`, when its run is cancelled, and when the attempt is over. */
  readonly signal: AbortSignal;
  /** From 1. After a crash, the count continues from the last back-off of a second or more. */
  readonly attempt: number;
}

/** Options of `ctx.step`. */
export interface StepOptions {
  /** How often the function may run before the step fails with its last error. Default 1. */
  readonly attempts?: number;
  /** The wait after the first failure, ms. It doubles up to `maxBackoffMs`, less up to half as jitter. Default 200. */
  readonly backoffMs?: number;
  /** Default 30,000, or `backoffMs` if that is more. */
  readonly maxBackoffMs?: number;
  /** An attempt fails with MESH_STEP_TIMEOUT after this time, ms. Default: only the action's deadline. */
  readonly timeoutMs?: number;
  /** Whether an error is worth another attempt. Default: every error is. */
  readonly retryIf?: (error: unknown) => boolean;
  /** With false, a cancellation or deadline waits until the step has ended, and hits what the run awaits next. Default true. */
  readonly cancellable?: boolean;
}

/** A step that is running. */
export interface RunningStep {
  readonly action: string;
  readonly name: string;
  readonly attempt: number;
}
