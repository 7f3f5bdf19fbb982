import type { Log } from "../base/api/actor/ports.ts";
import type { LogEntry } from "../base/api/services/log-api.ts";
import { createLog, type LogOptions } from "../base/platform/logging/log.ts";
import { RecentLog, recentLogMemory } from "../base/platform/logging/recent-log.ts";

const LEVELS = ["debug", "info", "warn", "error", "silent"] as const;

/** A log to stderr that loads its logger with the first line, which most tests never write. */
export function lazyLog(level: LogOptions["level"]): Log & { read(): readonly LogEntry[] } {
  const recent = recentLogMemory();
  let log: Log | undefined;
  const method = (name: keyof Log): Log[keyof Log] => {
    if (LEVELS.indexOf(name) < LEVELS.indexOf(level)) return () => {};
    return (fields, text) => {
      // Only the test kills workers.
      if (Reflect.get(Object(fields), "decision") === "replace-worker") return;
      log ??= createLog({ level, file: undefined, thread: "test", recent });
      log[name](fields, text);
    };
  };
  return {
    debug: method("debug"),
    info: method("info"),
    warn: method("warn"),
    error: method("error"),
    read: () => new RecentLog(recent).read(),
  };
}
