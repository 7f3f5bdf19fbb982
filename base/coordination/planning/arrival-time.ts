import { ArgumentError } from "../primitives/check.ts";
import { parseDurationMs } from "../primitives/duration.ts";

/** The latest time of a Date, ms since the epoch. */
export const MAX_DATE_MS = 8.64e15;

/**
 * When the agents of an operation should be READY: a time (ms since the epoch, a Date, ISO 8601 with a `T` or a space), `"in 500ms"` (also
 * `in 1m30s`, `in 10 minutes`, `in 1 hour and 30 minutes`), `"now"` (as soon as possible, without a plan), or `"earliest-quorum"` (the earliest time by
 * which the quorum is expected to be READY). A time follows the wall clock when that is set, and a delay does not.
 */
export type ArrivalTime = number | Date | string;

/** A parsed {@link ArrivalTime}. */
export type Arrival =
  | { readonly kind: "now" }
  | { readonly kind: "earliest-quorum" }
  | {
      readonly kind: "time";
      /** T, ms of the mesh clock. */
      readonly atMs: number;
      /** For a date: the wall clock's offset with which it was converted, ms. */
      readonly wallOffsetMs?: number;
      /** Allows a later T if the quorum needs it. */
      readonly orLater?: boolean;
    };

const DELAY = /^in\s+(.+)$/is;
const EXPECTED =
  'a time (ms of the epoch, a Date, ISO 8601), "in 500ms", "in 10 minutes", "now" or "earliest-quorum"';

/**
 * Parses an arrival time. `nowMs` is of the mesh clock, and `wallOffsetMs` is the wall clock minus that. Throws an
 * ArgumentError if it is invalid.
 */
export function readArrivalTime(at: ArrivalTime, nowMs: number, wallOffsetMs = 0): Arrival {
  if (at === "now" || at === "earliest-quorum") return { kind: at };
  const delay = typeof at === "string" ? DELAY.exec(at.trim()) : null;
  const atMs =
    delay === null ? dateMs(at) - wallOffsetMs : nowMs + (parseDurationMs(delay[1]) ?? Number.NaN);
  if (!(Math.abs(atMs) <= MAX_DATE_MS)) throw new ArgumentError("at", EXPECTED, String(at));
  return delay === null ? { kind: "time", atMs, wallOffsetMs } : { kind: "time", atMs };
}

function dateMs(at: ArrivalTime): number {
  if (typeof at === "number" || at instanceof Date) return Number(at);
  // Date.parse accepts far more than ISO 8601, and inconsistently across engines.
  const isIso = typeof at === "string" && /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d/.test(at);
  return isIso && isDayOfMonth(at.slice(0, 10))
    ? Date.parse(`${at.slice(0, 10)}T${at.slice(11)}`)
    : Number.NaN;
}

/** Date.parse takes 30 February for a day in March. */
function isDayOfMonth(day: string): boolean {
  return new Date(day).getUTCDate() === Number(day.slice(8));
}
