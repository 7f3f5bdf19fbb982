/** The lines of `health` about agents that are up, but keep crashing or fall behind. */
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import { formatDuration, formatNumber, HOUR_MS, shortened } from "../terminal/format.ts";
import { shownAddress, typedAddress } from "../terminal/names.ts";

/** An agent keeps crashing from this many crashes in an hour. */
const MIN_CRASHES = 3;
/** It has recovered once it has run for this many of its usual times between crashes, and for `QUIET_MS`. */
const QUIET_GAPS = 3;
const QUIET_MS = 60_000;
const NAMED = 3;

/** Empty unless an agent keeps crashing. `incidents` are newest first, and `nowMs` is ms since the epoch. */
export function crashLines(
  incidents: readonly Incident[],
  nowMs: number,
): readonly CheckLine<"attention">[] {
  const bySubject = new Map<string, Incident[]>();
  for (const incident of incidents)
    if (
      incident.decision === "restart" &&
      incident.exception !== undefined &&
      incident.atMs > nowMs - HOUR_MS
    )
      getOrCreate(bySubject, incident.subject, () => []).push(incident);
  const crashing = [...bySubject.values()]
    .filter((crashes) => crashes.length >= MIN_CRASHES && !hasRecovered(crashes, nowMs))
    .sort((a, b) => b.length - a.length);
  if (crashing.length === 0) return [];
  const named = crashing
    .slice(0, NAMED)
    .map(
      ({ 0: { subject, error }, length }) =>
        `${shownAddress(subject)} (${formatNumber(length)} in the last hour; last: ${shortened(error.split("\n")[0], 100)})`,
    );
  const [[{ subject, parents }]] = crashing;
  const found = `${formatNumber(crashing.length)} crashing repeatedly: ${named.join(", ")}`;
  return [
    checkLine("crashes", "attention", found, `inspect ${typedAddress(parents?.at(-1) ?? subject)}`),
  ];
}

function hasRecovered(crashes: readonly Incident[], nowMs: number): boolean {
  const lastMs = crashes[0].atMs;
  const gapMs = (lastMs - crashes[crashes.length - 1].atMs) / (crashes.length - 1);
  return nowMs - lastMs > Math.max(QUIET_MS, QUIET_GAPS * gapMs);
}

/** Empty unless an agent falls behind. */
export function lagLines({ lagging }: MeshStatus): readonly CheckLine<"attention">[] {
  if (lagging === undefined) return [];
  const named = lagging.agents
    .slice(0, NAMED)
    .map(
      ({ address, messages, waitMs }) =>
        `${shownAddress(address)} (${formatNumber(messages)} queued, about ${formatDuration(waitMs)} of work)`,
    );
  const found = `${formatNumber(lagging.count)} falling behind: ${named.join(", ")}`;
  return [
    checkLine("mailboxes", "attention", found, `why ${typedAddress(lagging.agents[0].address)}`),
  ];
}
