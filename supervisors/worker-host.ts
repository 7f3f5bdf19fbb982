/** What supervision needs from the pool of workers, and what it hears from it. */

/** Receives the pool's worker events. */
export interface PoolListener {
  onLost(thread: number, reason: string): void;
  /** A terminated thread has not ended, so its successor must wait. `isAbandoned`: the mesh stops without it. */
  onStuck(thread: number, isAbandoned: boolean): void;
  onBack(thread: number, afterMs: number): void;
  /** A worker failed to start several times in a row. It is retried in `retryMs`, or never when undefined. */
  onStartFailed(thread: number, error: Error, retryMs?: number): void;
}

/** Ends and restarts workers, which are named by their thread number. */
export interface WorkerHost {
  /** Times the worker of `thread` was replaced. */
  restartsOf(thread: number): number;
  /** Terminates a worker immediately. Its successor takes over and identifies the agent at fault. */
  replace(thread: number, reason: string): void;
  /** Like {@link replace}, but deliberate: no agent is blamed. */
  kill(thread: number, reason: string): void;
  /** Immediately retries a worker that failed to start; false if it is not backing off. */
  revive(thread: number): boolean;
}
