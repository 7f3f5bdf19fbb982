/** The source of time, injected so that the simulator can control it. */
export interface Clock {
  /** Milliseconds since the epoch, with fractions, monotonic within the mesh and equal on all its threads. */
  nowMs(): number;
  /**
   * The wall clock minus `nowMs()`, ms. It changes only when the wall clock is set or the machine has slept. A clock
   * without it is its own wall clock.
   */
  wallOffsetMs?(): number;
}

/** The source of randomness, injected so that a seed reproduces a run. */
export interface Random {
  /** Uniform in [0, 1). */
  next(): number;
}

/** An actor's structured log: fields first, then the message. */
export interface Log {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}
