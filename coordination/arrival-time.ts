/**
 * When the agents of an operation should be READY: a time (ms since the epoch, a Date, ISO 8601), `"in 500ms"` (also
 * `in 2s`, `in 1m30s`), `"now"` (as soon as possible, without a plan), or `"earliest-quorum"` (the earliest time by
 * which the quorum is expected to be READY).
 */
export type ArrivalTime = number | Date | string;

/** A parsed {@link ArrivalTime}. `atMs` is ms since the epoch; `orLater` allows a later T if the quorum needs it. */
export type Arrival =
  | { readonly kind: "now" }
  | { readonly kind: "earliest-quorum" }
  | { readonly kind: "time"; readonly atMs: number; readonly orLater?: boolean };

const UNITS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };
const EXPECTED =
  'a time (ms of the epoch, a Date, ISO 8601), "in 500ms", "now" or "earliest-quorum"';

/** Parses an arrival time relative to `nowMs`. Throws a RangeError (`at: expected …, got …`) if it is invalid. */
export function readArrivalTime(at: ArrivalTime, nowMs: number): Arrival {
  if (at === "now" || at === "earliest-quorum") return { kind: at };
  const atMs = typeof at === "string" ? textMs(at, nowMs) : Number(at);
  if (
    Number.isFinite(atMs) &&
    (typeof at === "number" || at instanceof Date || typeof at === "string")
  )
    return { kind: "time", atMs };
  throw new RangeError(`at: expected ${EXPECTED}, got ${String(at)}`);
}

function textMs(text: string, nowMs: number): number {
  const ahead = /^in\s+((?:\d+(?:\.\d+)?\s*(?:ms|s|m|h)\s*)+)$/.exec(text.trim());
  if (ahead !== null) return nowMs + durationMs(ahead[1]);
  // Date.parse accepts far more than ISO 8601, and inconsistently across engines.
  return /^\d{4}-\d\d-\d\dT\d\d:\d\d/.test(text) ? Date.parse(text) : Number.NaN;
}

function durationMs(text: string): number {
  let sumMs = 0;
  for (const [, count, unit] of text.matchAll(/(\d+(?:\.\d+)?)\s*(ms|s|m|h)/g))
    sumMs += Number(count) * UNITS[unit];
  return sumMs;
}
