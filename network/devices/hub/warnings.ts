import type { Clock, Log } from "../../../api/actor/ports.ts";

const INTERVAL_MS = 10_000;

/** Logs a warning. */
export type Warn = Log["warn"];

/** Logs each text at most every 10 s, with the `total` so far, because a whole fleet may cause it. */
export function limitedWarnings({
  log,
  clock,
}: {
  readonly log: Log;
  readonly clock: Clock;
}): Warn {
  const seen = new Map<string, { total: number; nextMs: number }>();
  return (fields, text) => {
    const entry = seen.get(text) ?? { total: 0, nextMs: Number.NEGATIVE_INFINITY };
    seen.set(text, entry);
    entry.total++;
    if (clock.nowMs() < entry.nextMs) return;
    entry.nextMs = clock.nowMs() + INTERVAL_MS;
    log.warn({ ...fields, total: entry.total }, text);
  };
}
