/** Times of day in the time zone of this process. A command line is parsed in its user's process, so that is the user's zone. */

import { typedTimeMs } from "../dashboard/typed-time.ts";

const MINUTE_MS = 60_000;

/** What {@link typedTimeMs} reads, in ISO 8601 with its zone, so that the mesh does not read it in its own. */
export function nextLocalTime(text: string, nowMs: number): string | undefined {
  const atMs = typedTimeMs(text, nowMs);
  if (atMs === undefined) return undefined;
  return atMs % 1_000 === 0 ? localDateOf(atMs) : new Date(atMs).toISOString();
}

/** A date to the second, with the local offset: `2030-01-31T18:30:00+01:00`. */
export function localDateOf(atMs: number): string {
  const offsetMs = -new Date(atMs).getTimezoneOffset() * MINUTE_MS;
  const local = new Date(atMs + offsetMs).toISOString().replace(/\.\d+Z$/, "");
  const offset = new Date(Math.abs(offsetMs)).toISOString().slice(11, 16);
  return `${local}${offsetMs < 0 ? "-" : "+"}${offset}`;
}
