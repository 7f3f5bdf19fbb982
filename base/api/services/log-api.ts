/** The recent lines of the log. */

/** How severe a log line is. */
export type LogEntryLevel = "debug" | "info" | "warn" | "error";

/** One line of the log. */
export interface LogEntry {
  /** When it was logged, in ms since the epoch. */
  readonly timeMs: number;
  readonly level: LogEntryLevel;
  /** `main`, `worker-1`, … */
  readonly thread: string;
  readonly message: string;
  /** The line's other fields. A line over 4 KiB is shortened, and has `truncated: true` here. */
  readonly fields: Readonly<Record<string, unknown>>;
}
