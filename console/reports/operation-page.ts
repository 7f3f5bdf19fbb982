/** Renders operation results and forecasts. */

import type { Forecast, LeftOut, SkipCounts } from "../../base/api/mesh/operation-api.ts";
import { describeLeftOut, describeSkips } from "../../base/api/mesh/skip-counts.ts";
import {
  formatCount,
  formatDuration,
  formatMoment,
  formatMs,
  formatNumber,
  formatShare,
  isKnown,
  present,
} from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import type { Style } from "../terminal/style.ts";
import { type Fact, facts, tableOf } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";
import type { ErrorQuantiles, OperationDocument, PhaseDocument } from "./operation-report.ts";

/** The page of `scatter` and `cascade`. */
export function renderOperation(document: OperationDocument, style: Style): string {
  const { addressed, ready, conflict, transit, failed, refused, skipped, selected } = document;
  const { achieved, acted: timed, count, p50Ms, p95Ms, p99Ms, elapsedMs } = document;
  const inTransit = present([
    formatNumber(transit),
    failed > 0 && `${formatNumber(failed)} failed`,
    refused > 0 && `${formatNumber(refused)} refused`,
  ]);
  const ofSelected = `${formatNumber(skipped)} of ${formatNumber(selected)} selected`;
  const toQuorum = times(count, { p50: p50Ms, p95: p95Ms, p99: p99Ms });
  const acted = actedCount(document);
  const unreported = `${formatNumber(acted)}; ${formatNumber(ready - acted)} READY without a report, or still acting when the window ended`;
  const untimed = `${formatNumber(timed)} of ${formatNumber(addressed)} addressed; the times of the others were not reported`;
  const pairs: Fact[] = [
    ["coverage", coverageLine(document, style)],
    ["ready", `${formatNumber(ready)} (${formatShare(ready, addressed)})`],
    ["conflict", formatNumber(conflict)],
    ["transit", inTransit.join(", ")],
    ["skipped", ofSelected + skipReasons(document.skippedBy)],
    ["left out", document.leftOut !== undefined && style.yellow(describeLeftOut(document.leftOut))],
    ["quorum", achieved === 0 ? "not reached" : `after ${toQuorum}`],
    ["elapsed", times(count, elapsedMs)],
    ["READY − T", errors(document.arrivalErrorMs, document.arrivalWithin50)],
    ["acting − T", errors(document.actErrorMs, document.actWithin50)],
    ["timed", timed > 0 && timed < addressed && untimed],
    ["acted", acted < ready && style.yellow(unreported)],
    ["release − plan", errors(document.releaseErrorMs)],
    ["waited for T", isKnown(document.arrivalErrorMs.p50) && formatMs(document.idleMs)],
  ];
  for (const [name, tier] of Object.entries(document.tiers ?? {})) {
    const share = `${formatNumber(tier.reached)} of ${formatNumber(tier.expected)}`;
    pairs.push([name, `${share} confirmed after ${formatMs(tier.elapsedMs)}`]);
  }
  for (const phase of document.phases ?? []) pairs.push([phase.class, phaseLine(phase, style)]);
  const conflicts = document.conflicts.map(
    ({ address, name, detail }) => `${shownAddress(name ?? address)}: ${detail.type}`,
  );
  const refusals = document.refusals.map(
    (each) => `${each.address}: ${each.code}: ${each.message}`,
  );
  if (conflicts.length > 0) pairs.push(["in conflict", conflicts.map(escapeControls).join("\n")]);
  if (refusals.length > 0) pairs.push(["refused", refusals.map(escapeControls).join("\n")]);
  pairs.push(["operation", document.operationId]);
  return [headline(document, style), facts(pairs, style), ...resumeLines(document, style)].join(
    "\n",
  );
}

function resumeLines(document: OperationDocument, style: Style): string[] {
  const { unfinished } = document;
  if (unfinished === undefined) return [];
  const { count, examples } = unfinished;
  const names = [...examples.map(shownAddress), ...(count > examples.length ? ["…"] : [])].join(
    ", ",
  );
  return [
    `${style.yellow(`${formatCount(count, "agent")} left out`)} (${names}); ${resumeAdvice(document)}`,
  ];
}

/** Suggests a resume only while one can help, so that following the advice comes to an end. */
function resumeAdvice(document: OperationDocument): string {
  const { unfinished, isResumed, refused, failed, ready, conflict, count } = document;
  if (unfinished?.isOvertaken)
    return "a resume could undo a later operation, so start a new cascade";
  if (count === 1 && refused === unfinished?.count)
    return "all refused, and would refuse again until the cause is fixed";
  if (isResumed && ready + conflict === 0)
    return `the resume finished none of them, so find the cause with ${failed > 0 ? "inspect" : "why"}`;
  return refused === 0
    ? "to finish: cascade --resume"
    : "for those that did not refuse: cascade --resume";
}

/** The page of `forecast`. */
export function renderForecast(forecast: Forecast, style: Style): string {
  const { arrivalMs, availableMs, earliestQuorumMs, selected, scheduled, skipped } = forecast;
  const share = formatShare(forecast.expectedReady, scheduled);
  const byT = `${formatNumber(forecast.expectedReady)} by T (${share} of those scheduled)`;
  // The quorum is decided in the window, so the first count alone can seem to contradict its probability.
  const ready = `${byT}, ${formatNumber(forecast.expectedInWindow)} within the window after T`;
  // Both times are on the mesh clock, so derive the time left until the quorum from the time left until T.
  const earliestInMs = earliestQuorumMs - arrivalMs + availableMs;
  const page = facts(
    [
      ["T", `in ${formatDuration(availableMs)}, at ${formatMoment(arrivalMs)}`],
      ["scheduled", `${formatNumber(scheduled)} of ${formatNumber(selected)} selected`],
      ["skipped", formatNumber(skipped) + skipReasons(forecast.skippedBy)],
      ["expected READY", ready],
      ["quorum", `${formatShare(forecast.quorumProbability, 1)} likely`],
      ["earliest quorum", earliest(earliestQuorumMs, earliestInMs)],
    ],
    style,
  );
  return skipped === 0 ? page : `${page}\n\n${skipTable(forecast.skips, style)}`;
}

/** ` (12 avoided, 3 stopped)`, to follow a count of skipped agents; empty when there are none. */
export function skipReasons(counts: SkipCounts = {}): string {
  const reasons = describeSkips(counts, formatNumber);
  return reasons === "" ? "" : ` (${reasons})`;
}

/** The line about the devices that a selection left out; none if there are none. */
export function leftOutLines(leftOut: LeftOut | undefined, style: Style): string[] {
  return leftOut === undefined ? [] : [style.yellow(`Left out ${describeLeftOut(leftOut)}`)];
}

function actedCount({ coverage, selected }: OperationDocument): number {
  return Math.round(coverage * selected);
}

/** `90.0% (27 of 30 selected acted)`, highlighted unless all did. */
function coverageLine(document: OperationDocument, style: Style): string {
  const { selected } = document;
  const acted = actedCount(document);
  // Without a T, only `receive` runs.
  const hasActs = document.acted > 0 || isKnown(document.arrivalErrorMs.p50) || acted === 0;
  const verb = hasActs ? "acted" : "were READY";
  const line = `${formatShare(acted, selected)} (${formatNumber(acted)} of ${formatNumber(selected)} selected ${verb})`;
  return acted < selected ? style.yellow(line) : line;
}

function headline(document: OperationDocument, style: Style): string {
  const { count, achieved, quorum, addressed, verb, strategy, command } = document;
  const agents = formatCount(addressed, "agent");
  const name = present([document.isResumed && "resumed", verb, strategy, command]).join(" ");
  const what =
    count === 1 ? `${name} to ${agents}` : `${formatNumber(count)} ${name}s, ${agents} in all`;
  if (quorum.achieved) return `${style.green("READY")} ${what}`;
  const missed = count === 1 ? "" : ` in ${formatNumber(count - achieved)} of`;
  const { decision, reason, recommendation } = quorum;
  return [
    `${style.red(`quorum missed${missed}`)} ${what}`,
    unconfirmed(document) ?? `${decision}: ${reason}; ${recommendation}`,
  ].join("\n");
}

/** Explains a wave whose sectors did not confirm. Waiting longer would not help, because no agent was asked. */
function unconfirmed({ status, count, tiers }: OperationDocument): string | undefined {
  if (status !== "FAILED_AT_SECTOR" || count !== 1 || tiers === undefined) return undefined;
  const { reached, expected } = tiers.sectors;
  return (
    `no agent was asked: ${formatNumber(reached)} of ${formatNumber(expected)} sectors confirmed in time, as when ` +
    "the machine is busy; try again, or with --strategy parallel, which does not wait for them"
  );
}

function times(count: number, { p50, p95, p99 }: OperationDocument["elapsedMs"]): string {
  if (count === 1) return formatMs(p50);
  return `p50 ${formatMs(p50)}, p95 ${formatMs(p95)}, p99 ${formatMs(p99)}`;
}

/** A line of error quantiles; undefined if there were no samples. */
function errors({ p50, p90, p99 }: ErrorQuantiles, within50?: number): string | undefined {
  if (!isKnown(p50)) return undefined;
  const near = within50 === undefined ? "" : `; ${formatShare(within50, 1)} within 50ms`;
  return `p50 ${formatMs(p50)}, p90 ${formatMs(p90)}, p99 ${formatMs(p99)}${near}`;
}

function phaseLine({ addressed, ready, threshold, degraded }: PhaseDocument, style: Style): string {
  const line = `${formatNumber(ready)} of ${formatNumber(addressed)} ready, ${formatShare(threshold, 1)} required`;
  return degraded ? `${line}, ${style.yellow("degraded")}` : line;
}

function earliest(atMs: number, inMs: number): string {
  if (!isKnown(atMs)) return "unreachable";
  return `in ${formatDuration(Math.max(0, inMs))}, at ${formatMoment(atMs)}`;
}

function skipTable(skips: Forecast["skips"], style: Style): string {
  return tableOf(skips, "none of them listed", style, {
    "SKIPPED AGENT": (skip) => skip.address,
    "WOULD NEED": {
      right: (skip) =>
        skip.reason === "insufficient_lead_time"
          ? formatMs(skip.wouldNeedMs)
          : skip.reason.replace("_", " "),
    },
    AVAILABLE: {
      right: (skip) =>
        skip.reason === "insufficient_lead_time" ? formatMs(skip.availableMs) : "–",
    },
  });
}
