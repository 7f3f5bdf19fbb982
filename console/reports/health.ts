/**
 * The daily health check: each line has a grade, a finding and a command that fixes it. It reads only shared memory,
 * the workers' counters, the conflict log and the data directory, and never queries an agent.
 */

import type { ListedAgent } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import type { KindActivity } from "../../base/api/named/named-agents.ts";
import type { RecordedConflict } from "../../base/api/services/conflict-api.ts";
import { BY_OPERATOR } from "../../base/api/services/incident-api.ts";
import { workersOf } from "../command/blast-radius.ts";
import { isNameIn } from "../command/named-call.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import {
  DAY_MS,
  formatBytes,
  formatDuration,
  formatMs,
  formatNumber,
  formatPercent,
  formatShare,
  HOUR_MS,
  present,
  shortened,
} from "../terminal/format.ts";
import { shownAddress, typedAddress } from "../terminal/names.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { crashLines, lagLines } from "./agent-health.ts";
import { backupLine } from "./backup-health.ts";
import { avoidedRegions, trippedCircuits } from "./barriers.ts";
import { clockLines } from "./clock-health.ts";
import { describeDown, describeFailing, failingAgents, unreachableAgents } from "./concerns.ts";
import { diskLines } from "./disk-health.ts";
import { eventHealthLines } from "./event-backlog.ts";
import { failedRunLines } from "./failed-runs.ts";
import { fullLetterLines } from "./full-letters.ts";
import { type ImpedanceSurvey, surveyImpedance } from "./impedance-survey.ts";
import { scheduleLines } from "./schedule-health.ts";
import { describeIncompatible, describeOutage } from "./silent-nodes.ts";
import { statusDocument } from "./status.ts";
import { unmatchedRemark } from "./unmatched-names.ts";

/** Grade of a line or a mesh: `attention` needs action within the day, `critical` now. */
export type HealthGrade = "ok" | "attention" | "critical";

/** A line of the check. Its `cure` is a command to type. */
export type HealthLine = CheckLine<HealthGrade>;

/** What `health --json` prints. */
export interface HealthReport {
  /** The worst of its lines. */
  readonly verdict: HealthGrade;
  readonly checkedMs: number;
  readonly lines: readonly HealthLine[];
  /** Commands to type, the most urgent first. */
  readonly todo: readonly string[];
}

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
/** Below this share of active agents the mesh counts as unavailable. */
const AVAILABLE = 0.95;
/** Keys that cannot be renewed become critical this many days before they expire. */
const LAST_DAYS_OF_KEYS = 3;
/** What the availability is a share of. It would otherwise be read as the share of agents that are up. */
export const AVAILABILITY_MEANING = "of the time with at least 95% of the agents up";
const NAMED = 3;
/** Suffix that names the scale of impedance figures. */
const SCALE = " (impedance, 0 to 1,000)";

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
  const activity = await mesh.named?.activity();
  const lines = [
    modeLine(mesh, unreachable.length),
    ...remoteLines(unreachable, await failingAgents(mesh)),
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

function modeLine(mesh: Mesh, unreachable: number): HealthLine {
  const status = mesh.status();
  const { agents, sectors, frozen = [] } = status;
  const { mode } = statusDocument(status);
  const degraded = agents.degraded > 0 ? `, ${formatNumber(agents.degraded)} of them degraded` : "";
  const share =
    agents.total === 0 ? "no agent" : `${formatShare(agents.active, agents.total)} of the agents`;
  const active = `${mode}, ${share} active${degraded}`;
  if (frozen[0]?.isForSnapshot) return checkLine("mesh", "ok", `${mode}, paused for a snapshot`);
  if (frozen.length > 0) {
    const scopes = frozen.map(({ scope }) => shownAddress(scope));
    const fix = frozen[0].scope === "all" ? "thaw" : `thaw ${typedAddress(frozen[0].scope)}`;
    return checkLine("mesh", "attention", `${active}; frozen: ${firstFew(scopes)}`, fix);
  }
  const found = `${active}; ${formatNumber(sectors.healthy)} of ${formatNumber(sectors.total)} sectors healthy`;
  // A named agent is in its sector by chance, and a device or service that is down is no incident of that sector.
  const isOfSector =
    agents.active + unreachable < agents.total &&
    (mesh.named === undefined || sectors.healthy < sectors.total);
  const unhealthy = isOfSector ? sickestSector(mesh) : undefined;
  const fix = unhealthy === undefined ? "agents --state offline" : `incident ${unhealthy}`;
  if (agents.active < AVAILABLE * agents.total) return checkLine("mesh", "critical", found, fix);
  return checkLine("mesh", sectors.healthy < sectors.total ? "attention" : "ok", found, fix);
}

/** Empty while every device and service answers, and none keeps failing. */
function remoteLines(
  down: readonly ListedAgent[],
  failing: readonly ListedAgent[],
): readonly HealthLine[] {
  const listed = (
    rows: readonly ListedAgent[],
    state: string,
    describe: (row: ListedAgent) => string,
  ): string | false => {
    const named = rows
      .slice(0, NAMED)
      .map((row) => `${shownAddress(row.agentId)} ${describe(row)}`);
    return rows.length > 0 && `${formatNumber(rows.length)} ${state}: ${named.join("; ")}`;
  };
  const found = present([
    listed(down, "down", (row) => `is ${firstLine(describeDown(row))}`),
    listed(failing, "failing", (row) => firstLine(describeFailing(row))),
  ]).join("; ");
  if (found === "") return [];
  return [checkLine("devices and services", "attention", found, "agents --remote --worst")];
}

/** One line for each kind with `docker`. */
function containerLines({ devices }: Mesh): readonly HealthLine[] {
  return (devices?.services?.engines?.() ?? []).map((engine) => {
    const { kind, failure, running, unchecked } = engine;
    if (failure !== undefined)
      return checkLine(
        "containers",
        "attention",
        `${failure}; each keeps its last state`,
        "alerts",
      );
    const found = `${formatNumber(running)} of ${kind}:* running, ${formatNumber(unchecked)} of them without a health check`;
    return checkLine("containers", "ok", found + unmatchedRemark(engine));
  });
}

/** Empty unless enrolled devices have been offline for so long that the counts of agents no longer include them. */
async function absentLines({ named, devices }: Mesh): Promise<readonly HealthLine[]> {
  if (named === undefined || devices === undefined) return [];
  const found = await named.absentDevices().then(
    (names) =>
      names.length > 0 &&
      `${formatNumber(names.length)} enrolled, and offline for longer than idleMs or since the start: ${names.slice(0, NAMED).map(shownAddress).join(", ")}`,
    (error: Error) => `unknown: ${firstLine(error.message)}`,
  );
  return found === false ? [] : [checkLine("absent devices", "attention", found, "devices")];
}

function sickestSector(mesh: Mesh): string | undefined {
  const [worst] = mesh
    .sectors()
    .filter(({ totalAgents, activeAgents }) => activeAgents < totalAgents)
    .sort((a, b) => a.activeAgents / a.totalAgents - b.activeAgents / b.totalAgents);
  return worst?.sectorId;
}

/** A threat stays open until an operator lifts it, even if the mesh has contained it. */
export function threatLine(mesh: Mesh): HealthLine {
  const open = mesh.threats.list().filter(({ state }) => state === "open");
  if (open.length === 0) return checkLine("threats", "ok", "none open");
  const named = open.slice(0, NAMED).map(({ kind, subject }) => `${kind} from ${subject}`);
  const found = `${formatNumber(open.length)} open: ${named.join(", ")}`;
  return checkLine("threats", "critical", found, `threats show ${open[0].id}`);
}

function breakerLine(mesh: Mesh): HealthLine {
  const tripped = trippedCircuits(mesh);
  const earlier = earlierBreakers(mesh);
  if (tripped.length === 0)
    return checkLine("breakers", "ok", earlier === "" ? "none tripped" : `none open now${earlier}`);
  const names = tripped.map(({ target, state }) => `${shownAddress(target)} ${state}`);
  const avoided = tripped.find(({ target }) => isNameIn(mesh, target));
  const until = avoided ? `; avoided until \`route allow ${typedAddress(avoided.target)}\`` : "";
  const found = `${formatNumber(tripped.length)} tripped: ${firstFew(names)}${until}${earlier}`;
  const wide = tripped.find(({ level, isAgent }) => level !== "cluster" && !isAgent);
  const grade = wide === undefined ? "attention" : "critical";
  return checkLine(
    "breakers",
    grade,
    found,
    `circuits show ${typedAddress((wide ?? tripped[0]).target)}`,
  );
}

function routeLines(mesh: Mesh): readonly HealthLine[] {
  const avoided = avoidedRegions(mesh);
  if (avoided.length === 0) return [];
  const found = `routed around: ${firstFew(avoided.map(({ target }) => target))}`;
  return [checkLine("routes", "attention", found, avoided[0].command)];
}

function unsentLines({ live }: Mesh, nowMs: number): readonly HealthLine[] {
  const ids = live
    .endedOperations()
    .filter(({ failure, endedMs }) => failure !== undefined && nowMs - endedMs < HOUR_MS)
    .map(({ id }) => escapeControls(id));
  if (ids.length === 0) return [];
  const found = `${formatNumber(ids.length)} could not begin, so no agent has acted: ${firstFew(ids)}`;
  return [checkLine("operations", "attention", found, "history")];
}

/** The breakers that have closed in the last day, newest first, to follow those that are open; empty without any. */
function earlierBreakers(mesh: Mesh): string {
  const periods = (mesh.kpis().breakers ?? [])
    .toReversed()
    .map(({ target, openMs }) => `${shownAddress(target)} for ${formatDuration(openMs)}`);
  if (periods.length === 0) return "";
  return `; ${formatNumber(periods.length)} tripped in the last day: ${firstFew(periods)}`;
}

/** Empty for a single-process mesh. */
function nodeLines(mesh: Mesh): readonly HealthLine[] {
  const { nodes: seen, sectors } = mesh.status();
  if (seen === undefined) return [];
  const { nodes, lost, unhosted, connected, outage, expected = 1, incompatible = [] } = seen;
  const isShort = lost.length > 0 && nodes.length < expected;
  const silent = nodes.filter(({ silentMs }) => silentMs !== undefined);
  const found = present([
    `${formatNumber(nodes.length)} run the mesh`,
    ...silent.map(({ name, silentMs = 0 }) => `${name} silent for ${formatDuration(silentMs)}`),
    ...lost.map(
      ({ name, isTakenOver }) => `${name} ${isTakenOver ? "was lost and taken over" : "lost"}`,
    ),
    ...incompatible.map(describeIncompatible),
    isShort && `${formatNumber(expected)} are expected`,
    unhosted > 0 &&
      `no node runs ${formatNumber(unhosted)} of ${formatNumber(sectors.total)} sectors`,
    !connected &&
      (seen.messaging === "postgres"
        ? "the database carries no messages"
        : "no NATS server answers"),
    outage && describeOutage(outage),
  ]).join("; ");
  const isCut = silent.length > 0 || unhosted > 0 || !connected || outage !== undefined;
  const needsAttention = isShort || lost.some(({ isTakenOver }) => !isTakenOver);
  const isMixed = incompatible.length > 0;
  const grade = isCut || isMixed ? "critical" : needsAttention ? "attention" : "ok";
  return [checkLine("nodes", grade, found, "status")];
}

/** Says that the figures of the last hour begin at a more recent start; empty otherwise. */
export function lastHourNote(uptimeMs: number): string {
  if (uptimeMs >= HOUR_MS) return "";
  return ` (without the time before the start, ${formatDuration(uptimeMs)} ago)`;
}

function kpiLine(mesh: Mesh): HealthLine {
  const { lastHour } = mesh.kpis();
  const hour = `the last hour${lastHourNote(mesh.status().uptimeMs)}`;
  const { skippedShare = 0 } = lastHour.conflictRate;
  const skipped =
    skippedShare > 0 ? `; ${percentOf(skippedShare)} of the selected agents were skipped` : "";
  if (lastHour.missed.length === 0)
    return checkLine("KPIs", "ok", `none missed in ${hour}${skipped}`);
  const missed = lastHour.missed.map((key) => {
    const { name, value = 0, target, unit } = lastHour[key];
    const format = unit === "share" ? percentOf : formatMs;
    const meaning = key === "meshAvailability" ? ` ${AVAILABILITY_MEANING}` : "";
    return `${name.replaceAll("_", " ")} ${format(value)}${meaning} (target ${format(target)})`;
  });
  const found = `missed in ${hour}: ${missed.join(", ")}${skipped}`;
  return checkLine("KPIs", "attention", found, "kpis");
}

function percentOf(share: number): string {
  return `${Number((share * 100).toFixed(2))}%`;
}

/** Compares the last hour's conflict rate with the day before it. */
function conflictTrend(mesh: Mesh, nowMs: number): HealthLine {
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

/** Empty while all agents with messages make progress, and the overflow is less than half full. */
function backlogLines(mesh: Mesh): readonly HealthLine[] {
  const { stalled, overflow } = mesh.status();
  const lines: HealthLine[] = [];
  if (stalled !== undefined) {
    const named = stalled.agents
      .slice(0, NAMED)
      .map(
        ({ address, messages, sinceMs, waitsFor }) =>
          `${shownAddress(address)} (${formatNumber(messages)} queued, ${formatDuration(sinceMs)}) waits for ${firstLine(waitsFor)}`,
      );
    const found = `${formatNumber(stalled.count)} stalled: ${named.join("; ")}`;
    const { address } = stalled.agents[0];
    const command = /[:/]/.test(address) ? "why" : "inspect";
    lines.push(checkLine("progress", "critical", found, `${command} ${typedAddress(address)}`));
  }
  if (overflow !== undefined && (overflow.isFull || overflow.bytes > overflow.limitBytes / 2)) {
    const { messages, bytes, limitBytes, isFull } = overflow;
    const found = `${formatNumber(messages)} messages, ${formatBytes(bytes)} of ${formatBytes(limitBytes)}`;
    lines.push(checkLine("overflow", isFull ? "critical" : "attention", found, "top"));
  }
  return lines;
}

/** Empty for a mesh without kinds. */
function actionLines(activity: readonly KindActivity[]): readonly HealthLine[] {
  const failing = activity
    .flatMap(({ name: kind, actions }) =>
      actions.flatMap(({ name, calls, errors, failing: last }) =>
        last === undefined ? [] : { label: `${kind}.${name}`, calls, errors, ...last },
      ),
    )
    .sort((a, b) => b.errors - a.errors);
  if (failing.length === 0) return [checkLine("actions", "ok", "none keeps failing")];
  const shown = failing
    .slice(0, NAMED)
    .map(
      ({ label, calls, errors, error }) =>
        `${label} (${formatNumber(errors)} errors in ${formatNumber(Math.max(calls, errors))} calls; last: ${firstLine(error)})`,
    );
  const found = `${formatNumber(failing.length)} failing: ${shown.join(", ")}`;
  return [checkLine("actions", "attention", found, `inspect ${typedAddress(failing[0].agent)}`)];
}

/** Empty unless a model is paused for more than a minute. */
function modelLines(mesh: Mesh): readonly HealthLine[] {
  const paused = (mesh.status().modelPauses ?? []).map(
    ({ endpoint, model, leftMs, why, waiting }) =>
      `${firstLine(JSON.stringify(model))} at ${endpoint} is paused for ${formatDuration(leftMs)}, ` +
      `with ${formatNumber(waiting)} waiting (${firstLine(why)})`,
  );
  if (paused.length === 0) return [];
  return [checkLine("models", "attention", firstFew(paused), "status --json")];
}

/** Empty unless a call has met a stored state that the code cannot read. */
function unreadableLines(activity: readonly KindActivity[]): readonly HealthLine[] {
  const kinds = activity.flatMap(({ unreadable }) => unreadable ?? []);
  if (kinds.length === 0) return [];
  const agents = kinds.flatMap((each) => each.agents);
  const found = `at least ${formatNumber(agents.length)}: ${firstLine(kinds[0].error)}`;
  return [checkLine("unreadable states", "critical", found, `incident ${typedAddress(agents[0])}`)];
}

function unknownRuns({ message }: Error): readonly HealthLine[] {
  return [checkLine("failed runs", "attention", `unknown: ${firstLine(message)}`, "runs")];
}

/** Empty for a mesh without webhooks. */
function webhookLines({ alerts }: Mesh): readonly HealthLine[] {
  const webhooks = alerts?.webhooks() ?? [];
  if (webhooks.length === 0) return [];
  const failing = webhooks.flatMap(({ name, failure, refusal, waiting }) => {
    if (failure !== undefined && failure !== refusal)
      return `${name} fails, with ${formatNumber(waiting)} waiting: ${firstLine(failure)}`;
    return refusal === undefined
      ? []
      : `${name} has refused a message (${refusal}); check its url and format`;
  });
  if (failing.length === 0) return [checkLine("alerts", "ok", "no delivery has failed")];
  return [checkLine("alerts", "attention", failing.join("; "), "alerts test")];
}

/** Empty while the journal is writable. */
export function journalLines({ journal }: MeshStatus): readonly HealthLine[] {
  const { state, error = "cannot be written" } = journal ?? {};
  return state === "failing"
    ? [checkLine("journal", "critical", error.replace(/^journal: /, ""), "doctor")]
    : [];
}

/** Empty for a local conflict log that is writable. */
export function storeLines({ store }: MeshStatus, nowMs: number): readonly HealthLine[] {
  if (store === undefined || (store.reachable && store.kind !== "postgres")) return [];
  const { at = store.kind, trouble, waiting, lost } = store;
  if (trouble === undefined) return [checkLine("store", "ok", `${at} is reachable`)];
  const found =
    `unreachable for ${formatDuration(nowMs - trouble.sinceMs)}, ` +
    `${formatNumber(waiting)} entries queued, ${formatNumber(lost)} dropped: ${trouble.error}`;
  return [checkLine("store", "critical", found, "status --json")];
}

/** Empty unless a call or query has met damage in the store that is still there. */
export async function damageLines({ named }: Mesh): Promise<readonly HealthLine[]> {
  if (named === undefined) return [];
  const found = await named.damaged().then(
    (names) =>
      names.length > 0 &&
      `at least ${formatNumber(names.length)}: ${names.slice(0, NAMED).map(shownAddress).join(", ")}`,
    (error: Error) => `unknown: ${firstLine(error.message)}`,
  );
  return found === false ? [] : [checkLine("damaged agents", "critical", found, "check")];
}

/** Empty while every snapshot can be saved and restored. */
function storedStateLines(mesh: Mesh, nowMs: number): readonly HealthLine[] {
  const { unrestored } = mesh.status();
  if (unrestored !== undefined) {
    const { count, addresses } = unrestored;
    const found = `${formatNumber(count)} could not be restored; their agents are stopped: ${addresses.join(", ")}`;
    return [checkLine("stored states", "critical", found, `inspect ${addresses[0]}`)];
  }
  const unsaved = mesh
    .incidents()
    .filter(({ atMs, decision }) => decision === "rollback" && atMs > nowMs - HOUR_MS);
  if (unsaved.length === 0) return [];
  const [{ subject, error }] = unsaved;
  const found = `${formatNumber(unsaved.length)} could not be saved in the last hour; last: ${firstLine(error)}`;
  return [checkLine("stored states", "attention", found, `inspect ${typedAddress(subject)}`)];
}

/** Empty unless keys are stored. Ephemeral keys are renewed for as long as the process runs. */
function keyLines(mesh: Mesh, nowMs: number): readonly HealthLine[] {
  const { endMs, nextRotationMs = 0, rotationError } = mesh.status().trust ?? {};
  if (endMs === undefined) return [];
  const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
  const why = rotationError === undefined ? "" : `: ${rotationError}`;
  const expired = `expired, so no signed messages are delivered${why}`;
  if (nowMs >= endMs) return [checkLine("keys", "critical", expired, "keys rotate")];
  if (rotationError === undefined)
    return [checkLine("keys", "ok", `renewed automatically from ${dayOf(nextRotationMs)}`)];
  const found = `due, but renewal failed; delivery of signed messages stops on ${dayOf(endMs)}${why}`;
  const grade = endMs - nowMs < LAST_DAYS_OF_KEYS * DAY_MS ? "critical" : "attention";
  return [checkLine("keys", grade, found, "keys rotate")];
}

async function unresolvedLines(mesh: Mesh): Promise<readonly HealthLine[]> {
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

/** An unreachable device or service is no churn: the mesh has not lost its agent, and another line reports it. */
async function churnLine(mesh: Mesh, nowMs: number, unreachable: number): Promise<HealthLine> {
  const { agents, children, restarts, uptimeMs } = mesh.status();
  const quarantined = agents.quarantined + (children?.quarantined ?? 0);
  const offline = Math.max(0, agents.offline - unreachable);
  const besides = unreachable > 0 ? ` besides the ${formatNumber(unreachable)} unreachable` : "";
  const lastDay = mesh.incidents().filter(({ atMs }) => atMs > nowMs - DAY_MS);
  const restarted = lastDay.filter(({ decision }) => decision === "restart").length;
  const fromMs = nowMs - Math.max(DAY_MS, uptimeMs);
  const [outages] = await Promise.allSettled([mesh.devices?.services?.outages({ fromMs })]);
  const ofServices =
    outages.status === "fulfilled"
      ? (outages.value ?? []).flatMap((outage) => outage.restarts)
      : [];
  const servicesWithin = (ms: number): number =>
    ofServices.filter(({ atMs }) => atMs > nowMs - ms).length;
  const found =
    `${formatNumber(offline)} offline${besides}, ${formatNumber(quarantined)} quarantined; ` +
    `${formatNumber(restarted + servicesWithin(DAY_MS))} restarts in the last day, ` +
    `${formatNumber(restarts.agents + servicesWithin(uptimeMs))} since the start` +
    (outages.status === "rejected"
      ? ", without those of services, whose outages cannot be read"
      : "");
  const fix = quarantined > 0 ? "agents --state quarantined" : "agents --state offline";
  // Children come and go with their work, so their share says nothing about availability.
  const lost = offline + agents.quarantined;
  if (lost > (1 - AVAILABLE) * agents.total) return checkLine("churn", "critical", found, fix);
  return checkLine("churn", offline + quarantined > 0 ? "attention" : "ok", found, fix);
}

function workerLine(mesh: Mesh, nowMs: number): HealthLine {
  const { workers, restarts, nodes } = mesh.status();
  const blocked = workersOf(workers, nodes).filter(({ state }) => state === "blocked");
  const lost = mesh
    .incidents()
    .filter(({ atMs, decision }) => decision === "replace-worker" && atMs > nowMs - DAY_MS);
  const [last] = lost;
  const found =
    `${formatNumber(lost.length)} lost in the last day, ${formatNumber(restarts.workers)} since the start` +
    (last === undefined ? "" : `; last ${shownAddress(last.subject)}: ${firstLine(last.error)}`);
  if (blocked.length > 0) {
    const { name, current, isInNativeCall } = blocked[0];
    if (isInNativeCall) {
      const caller = current === undefined ? "" : ` of ${shownAddress(current.address)}`;
      const what = `${name} is blocked in a native call${caller}, and its agents are offline until that returns`;
      return checkLine("workers", "critical", `${what}; ${found}`, "logs --level error");
    }
    const fix = current === undefined ? `heal ${name}` : `why ${typedAddress(current.address)}`;
    return checkLine("workers", "critical", `${name} is blocked; ${found}`, fix);
  }
  const unwanted = lost.find(({ error }) => error !== BY_OPERATOR);
  const fix =
    unwanted !== undefined && !/(^|\/)worker-\d+$/.test(unwanted.subject)
      ? `why ${typedAddress(unwanted.subject)}`
      : "heal auto --dry-run";
  return checkLine("workers", unwanted === undefined ? "ok" : "attention", found, fix);
}

function firstFew(items: readonly string[]): string {
  const more = items.length > NAMED ? ` and ${formatNumber(items.length - NAMED)} more` : "";
  return `${items.slice(0, NAMED).join(", ")}${more}`;
}

function firstLine(error: string): string {
  return shortened(error.split("\n")[0], 200);
}

function impedanceLines({ looked, clusters, slow }: ImpedanceSurvey): readonly HealthLine[] {
  const none = `none for 5 consecutive minutes, of ${formatNumber(looked)} agents checked`;
  const line = (name: string, all: readonly string[], fix: string): HealthLine => {
    if (all.length === 0) return checkLine(name, "ok", none);
    const found = `${formatNumber(all.length)}: ${all.slice(0, NAMED).join(", ")}${SCALE}`;
    return checkLine(name, "attention", found, fix);
  };
  const compared = (what: string, is: number, usual: number): string =>
    `${what} ${formatNumber(is)} instead of ${formatNumber(usual)}`;
  const high = clusters.map(({ cluster, mean, expected }) => compared(cluster, mean, expected));
  const slowest = slow.map(({ agent, score, usual }) =>
    compared(shownAddress(agent), score, usual),
  );
  return [
    line("clusters drifting high", high, `status ${clusters[0]?.cluster}`),
    line("agents slow for their class", slowest, `why ${typedAddress(slow[0]?.agent ?? "")}`),
  ];
}
