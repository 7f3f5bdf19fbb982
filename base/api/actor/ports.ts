/** The source of time, injected so that the simulator can control it. */
export interface Clock {
  /**
   * The mesh clock, ms with fractions: monotonic, and equal on all threads. It begins at the date of the process's start,
   * and does not follow when the wall clock is set.
   */
  nowMs(): number;
  /**
   * The wall clock minus `nowMs()`, ms. It changes only when the wall clock is set or the machine has slept. A clock
   * without it is its own wall clock.
   */
  wallOffsetMs?(): number;
}

/** An agent's `ctx.clock`. In a rule or a read, which have no T, `nowMs()` returns the date too. */
export interface AgentClock extends Clock {
  /** The wall clock, ms since the epoch. It can jump in both directions, so use `nowMs()` for durations and for T. */
  dateMs(): number;
}

/** The source of randomness, injected so that a seed reproduces a run. */
export interface Random {
  /** Uniform in [0, 1). */
  next(): number;
}

/** A structured log: fields first, then the message. */
export interface Log {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/**
 * `ctx.log`. As in pino, a method takes a message, or first an object of fields or an Error, which is logged as `err`.
 * Further values fill the message's placeholders, such as `%s`.
 *
 * @example
 * ctx.log.warn("paper is low");
 * ctx.log.info({ sheets: 3 }, "printed");
 * ctx.log.error(new Error("paper jam"));
 */
export interface AgentLog extends Log {
  debug(first: unknown, ...rest: unknown[]): void;
  info(first: unknown, ...rest: unknown[]): void;
  warn(first: unknown, ...rest: unknown[]): void;
  error(first: unknown, ...rest: unknown[]): void;
}
