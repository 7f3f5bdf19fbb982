/** The lines of the health check about the KPIs and the speed of the agents. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { checkLine } from "../terminal/check-line.ts";
import { formatDuration, formatMs, formatNumber, HOUR_MS } from "../terminal/format.ts";
import { shownAddress, typedAddress } from "../terminal/names.ts";
import { type HealthLine, NAMED } from "./health-line.ts";
import type { ImpedanceSurvey } from "./impedance-survey.ts";

/** What the availability is a share of. It would otherwise be read as the share of agents that are up. */
export const AVAILABILITY_MEANING = "of the time with at least 95% of the agents up";
/** Suffix that names the scale of impedance figures. */
const SCALE = " (impedance, 0 to 1,000)";

/** Says that the figures of the last hour begin at a more recent start; empty otherwise. */
export function lastHourNote(uptimeMs: number): string {
  if (uptimeMs >= HOUR_MS) return "";
  return ` (without the time before the start, ${formatDuration(uptimeMs)} ago)`;
}

/** The KPIs that the last hour has missed. */
export function kpiLine(mesh: Mesh): HealthLine {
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

/** The clusters and agents that are slower than usual. */
export function impedanceLines({ looked, clusters, slow }: ImpedanceSurvey): readonly HealthLine[] {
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
