/**
 * The daily health check: each line has a grade, a finding and a command that fixes it. It reads only shared memory,
 * the workers' counters, the conflict log and the data directory, and never queries an agent.
 */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { crashLines, lagLines } from "./agent-health.ts";
import { churnLine, modeLine, nodeLines, workerLine } from "./availability-health.ts";
import { backupLine } from "./backup-health.ts";
import { clockLines } from "./clock-health.ts";
import { failingAgents, unreachableAgents } from "./concerns.ts";
import { conflictTrend, unresolvedLines } from "./conflict-health.ts";
import { diskLines } from "./disk-health.ts";
import { eventHealthLines } from "./event-backlog.ts";
import { failedRunLines } from "./failed-runs.ts";
import { fullLetterLines } from "./full-letters.ts";
import type { HealthGrade, HealthLine } from "./health-line.ts";
import { type ImpedanceSurvey, surveyImpedance } from "./impedance-survey.ts";
import { impedanceLines, kpiLine } from "./kpi-health.ts";
import {
  absentLines,
  containerLines,
  modelLines,
  remoteLines,
  webhookLines,
} from "./remote-health.ts";
import { breakerLine, keyLines, routeLines, threatLine } from "./safeguard-health.ts";
import { scheduleLines } from "./schedule-health.ts";
import { silenceAmong, unlistedLines } from "./silent-nodes.ts";
import {
  damageLines,
  journalLines,
  storedStateLines,
  storeLines,
  unreadableLines,
} from "./storage-health.ts";
import { actionLines, backlogLines, unknownRuns, unsentLines } from "./work-health.ts";

/** What `health --json` prints. */
export interface HealthReport {
  /** The worst of its lines. */
  readonly verdict: HealthGrade;
  readonly checkedMs: number;
  readonly lines: readonly HealthLine[];
  /** Commands to type, the most urgent first. */
  readonly todo: readonly string[];
}

/**
 * Runs the check at `nowMs`, ms since the epoch.
 *
 * Critical: under 95% active, a stalled agent, a full overflow or backlog of events, an open threat, a blocked worker, a
 * tripped sector, an unresolved priority-4 conflict, a damaged agent, a state that the code cannot read.
 * Attention includes a KPI missed in the last hour, anything frozen, a sector or cluster that is routed around, an operation
 * that could not begin in the last hour, an agent that is offline, quarantined, crashing or behind, a worker lost or
 * no backup within a day, a waiting review, a high conflict rate and unusually slow agents. Both exit with 1.
 */
export async function healthOf(
  mesh: Mesh,
  nowMs: number,
  survey: ImpedanceSurvey = surveyImpedance(mesh),
): Promise<HealthReport> {
  const unreachable = await unreachableAgents(mesh);
  const failing = await failingAgents(mesh);
  const activity = await mesh.named?.activity();
  const lines = [
    modeLine(mesh, unreachable.length),
    ...remoteLines(unreachable, failing),
    ...unlistedLines(silenceAmong(unreachable, failing)),
    ...containerLines(mesh),
    ...(await absentLines(mesh)),
    threatLine(mesh),
    breakerLine(mesh),
    ...routeLines(mesh),
    ...unsentLines(mesh, nowMs),
    ...scheduleLines(mesh),
    ...nodeLines(mesh),
    ...backlogLines(mesh),
    ...eventHealthLines(mesh),
    ...crashLines(mesh.incidents(), nowMs),
    ...lagLines(mesh.status()),
    ...(activity === undefined ? [] : [...actionLines(activity), ...unreadableLines(activity)]),
    ...(await failedRunLines(mesh).catch(unknownRuns)),
    ...fullLetterLines(mesh),
    ...modelLines(mesh),
    ...journalLines(mesh.status()),
    ...diskLines(mesh.status()),
    ...storeLines(mesh.status(), nowMs),
    ...clockLines(mesh.status()),
    ...(await damageLines(mesh)),
    ...storedStateLines(mesh, nowMs),
    ...keyLines(mesh, nowMs),
    kpiLine(mesh),
    conflictTrend(mesh, nowMs),
    ...(await unresolvedLines(mesh)),
    await churnLine(mesh, nowMs, unreachable.length),
    workerLine(mesh, nowMs),
    ...impedanceLines(survey),
    await backupLine(mesh, nowMs),
    ...webhookLines(mesh),
  ];
  const urgent = (["critical", "attention"] as const).map((grade) =>
    lines.filter((line) => line.grade === grade),
  );
  const verdict = urgent[0].length > 0 ? "critical" : urgent[1].length > 0 ? "attention" : "ok";
  const todo = urgent.flat().flatMap(({ cure: fix }) => (fix === undefined ? [] : [fix]));
  return { verdict, checkedMs: nowMs, lines, todo: [...new Set(todo)] };
}
