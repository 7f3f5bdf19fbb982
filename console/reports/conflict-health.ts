/** The lines of the health check about conflicts. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { RecordedConflict } from "../../base/api/services/conflict-api.ts";
import { checkLine } from "../terminal/check-line.ts";
import { DAY_MS, formatNumber, formatPercent, HOUR_MS } from "../terminal/format.ts";
import { firstLine, type HealthLine } from "./health-line.ts";

/** Target conflict rate: at most one answer in a hundred. */
const CONFLICT_TARGET = 0.01;
/** The rate counts as rising if the last hour exceeds this multiple of the previous day. */
const RISING = 2;
/** Minimum answers for a meaningful rate. */
const ENOUGH_ANSWERS = 100;
/** Conflicts of this priority or higher are critical. */
const CRITICAL_PRIORITY = 4;
/** Maximum unresolved conflicts read per state. */
const MAX_CONFLICTS = 1_000;

/** Compares the last hour's conflict rate with the day before it. */
export function conflictTrend(mesh: Mesh, nowMs: number): HealthLine {
  const { hourly } = mesh.kpis();
  const recent = hourly.filter(({ fromMs }) => fromMs > nowMs - DAY_MS - HOUR_MS);
  const last = recent.findLast(({ fromMs }) => fromMs > nowMs - 2 * HOUR_MS)?.conflictRate;
  const before = recent.slice(0, -1).map(({ conflictRate }) => conflictRate);
  const share = last?.value;
  const fix = "conflicts list --last 1h";
  if (last === undefined || share === undefined)
    return checkLine("conflict trend", "ok", "no answer in the last hour", fix);
  const answers = before.reduce((sum, { count }) => sum + count, 0);
  const conflicts = before.reduce((sum, { value = 0, count }) => sum + value * count, 0);
  const usual = answers >= ENOUGH_ANSWERS ? conflicts / answers : undefined;
  const percent = `${formatPercent(share)} of ${formatNumber(last.count)} answers in the last hour`;
  const compared =
    usual === undefined ? "no day to compare with" : `${formatPercent(usual)} in the day before`;
  const says = last.count >= ENOUGH_ANSWERS;
  const rising = usual !== undefined && share > RISING * usual && share > CONFLICT_TARGET / RISING;
  const grade = says && (share > CONFLICT_TARGET || rising) ? "attention" : "ok";
  return checkLine("conflict trend", grade, `${percent}, ${compared}`, fix);
}

/** The conflicts that are open or await a review. */
export async function unresolvedLines(mesh: Mesh): Promise<readonly HealthLine[]> {
  const { conflicts } = mesh;
  let lists: readonly (readonly RecordedConflict[])[];
  try {
    lists = await Promise.all(
      (["open", "review"] as const).map((state) => conflicts.list({ state, limit: MAX_CONFLICTS })),
    );
  } catch (error) {
    const found = `unknown, the conflict log cannot be read: ${firstLine((error as Error).message)}`;
    return [checkLine("unresolved conflicts", "critical", found, "status --json")];
  }
  const unresolved = lists.flat();
  const urgent = unresolved.filter(({ record }) => record.priority >= CRITICAL_PRIORITY);
  if (urgent.length > 0) {
    const { conflictId, type, agent } = urgent[0].record;
    const found = `${formatNumber(urgent.length)} critical, such as ${type} at ${agent}`;
    return [checkLine("unresolved conflicts", "critical", found, `conflicts show ${conflictId}`)];
  }
  const waiting = lists[1].length;
  const grade = waiting > 0 ? "attention" : "ok";
  const found =
    unresolved.length === 0
      ? "none"
      : `${formatNumber(unresolved.length)}, none critical; ${formatNumber(waiting)} awaiting review`;
  return [checkLine("unresolved conflicts", grade, found, "conflicts list --state review")];
}
