import type { TrustMemory } from "../lanes/trust-plan.ts";

/** This many verification failures within `WITHIN_MS` are not accidental. */
const SUSPICIOUS_FAILURES = 3;
const WITHIN_MS = 60_000;

/** A thread with too many verification failures. */
export interface Accused {
  readonly thread: number;
  /** Its batches and messages that recently failed verification. */
  readonly count: number;
}

/** Detects threads that forge batches, from their readers' failure counts. Reports each at most once a minute. */
export function forgeryDetector(
  memory: TrustMemory,
  threads: number,
  startMs: number,
): (nowMs: number) => readonly Accused[] {
  const windows = Array.from({ length: threads }, () => ({
    from: 0,
    sinceMs: startMs,
    reportedMs: Number.NEGATIVE_INFINITY,
  }));

  return function check(nowMs: number): readonly Accused[] {
    const found: Accused[] = [];
    for (const [thread, window] of windows.entries()) {
      const now = memory.accusations(thread);
      const count = (now - window.from) >>> 0;
      if (count >= SUSPICIOUS_FAILURES && nowMs - window.reportedMs >= WITHIN_MS) {
        found.push({ thread, count });
        window.reportedMs = nowMs;
      } else if (nowMs - window.sinceMs < WITHIN_MS) continue;
      window.from = now;
      window.sinceMs = nowMs;
    }
    return found;
  };
}
