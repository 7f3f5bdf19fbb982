import type { ThreadPorts } from "../../../../actors/thread/context.ts";
import type { Log } from "../../../../base/api/actor/ports.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";

const INTERVAL_MS = 10_000;

/** Logs a warning. */
export type Warn = Log["warn"];

/** Logs each text at most every 10 s, with the `total` so far, because a whole fleet may cause it. */
export function limitedWarnings({ log, clock }: Pick<ThreadPorts, "log" | "clock">): Warn {
  const seen = new Map<string, { total: number; nextMs: number }>();
  return (fields, text) => {
    const entry = getOrCreate(seen, text, () => ({ total: 0, nextMs: Number.NEGATIVE_INFINITY }));
    entry.total++;
    if (clock.nowMs() < entry.nextMs) return;
    entry.nextMs = clock.nowMs() + INTERVAL_MS;
    log.warn({ ...fields, total: entry.total }, text);
  };
}
