import type { Log } from "../api/actor/ports.ts";

/** A handler for a rejection that only needs to be logged, as the field `error` after `fields`. */
export function logFailure(
  log: Log,
  level: keyof Log,
  message: string,
  fields?: object,
): (error: unknown) => void {
  return (error) => log[level]({ ...fields, error: String(error) }, message);
}
