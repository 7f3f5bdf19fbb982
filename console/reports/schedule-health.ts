/** The lines `schedules` and `silent schedules` of `health`. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import { formatDay, formatNumber } from "../terminal/format.ts";
import { typedId } from "./open-operations.ts";
import { describeOutcome } from "./schedule-results.ts";

/** Maximum schedules that a line names. */
const NAMED = 3;

/**
 * Asks for attention while a schedule's last occurrence is a miss, and is critical while a schedule is silent. Both are stored, so
 * every node reports them, also after a restart. Empty without schedules.
 */
export function scheduleLines({ operations }: Mesh): CheckLine<"ok" | "attention" | "critical">[] {
  const schedules = operations.schedules();
  if (schedules.length === 0) return [];
  const misses = schedules.flatMap(({ name, last }) =>
    last?.miss === undefined ? [] : `${name} at ${describeOutcome(last)}`,
  );
  const ofMisses =
    misses.length === 0
      ? checkLine("schedules", "ok", "none has missed its last occurrence")
      : checkLine("schedules", "attention", firstFew(misses), "operations");
  const silent = schedules.filter(({ silentUntilMs }) => silentUntilMs !== undefined);
  if (silent.length === 0) return [ofMisses];
  const until = silent.map(
    ({ name, silentUntilMs }) => `${name} until ${formatDay(silentUntilMs)}`,
  );
  const reset = `operations reset ${typedId(silent[0].name)}`;
  // The dashboard shows only the finding, so that names the command too.
  const found = `${firstFew(until)}. The clock was ahead, or is behind now; if it is right, run \`${reset}\``;
  return [ofMisses, checkLine("silent schedules", "critical", found, reset)];
}

function firstFew(items: readonly string[]): string {
  const more = items.length > NAMED ? `; and ${formatNumber(items.length - NAMED)} more` : "";
  return items.slice(0, NAMED).join("; ") + more;
}
