/** `kpis`: shows the key performance indicators against their targets. */

import type { Kpi } from "../../../base/coordination/kpis/kpi.ts";
import { type HistorySpan, nextPeriodMs } from "../../../base/coordination/kpis/kpi-history.ts";
import { splitCamelCase } from "../../../base/coordination/primitives/values.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { choiceOption } from "../../command/parameters.ts";
import { AVAILABILITY_MEANING, lastHourNote } from "../../reports/kpi-health.ts";
import { renderSilence, type Silence, silenceOf } from "../../reports/silent-nodes.ts";
import {
  formatDuration,
  formatMs,
  formatNumber,
  formatPercent,
  isKnown,
} from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { tableOf } from "../../terminal/table.ts";

/** A KPI, also as JSON has it. */
interface Indicator extends Omit<Kpi, "value" | "met"> {
  readonly value?: number | null;
}

/** Indicators by name, among other members. */
export type Indicators = Readonly<Record<string, unknown>>;

/** An hour, a day, a month or an operation with its indicators. */
interface Span extends Indicators {
  readonly fromMs?: number;
  readonly unmeasuredMs?: number;
  readonly endedMs?: number;
  readonly kind?: string;
}

const SPANS = ["hour", "day", "month", "operation"] as const;
/** A shorter time that is not measured is only the gap since the last sample, ms. */
const SAMPLE_GAP_MS = 5000;
const MEMBERS = {
  hour: "hourly",
  day: "daily",
  month: "monthly",
  operation: "operations",
} as const;

/** `kpis [--by hour|day|month|operation]`. */
export const kpisCommand: MeshCommand = meshCommand({
  name: "kpis",
  help: "Show the key performance indicators: success, arrival, prediction, conflicts, recovery.",
  details:
    "Shows values since the start and for the last hour, against their targets. --by shows their history, which a data directory keeps. " +
    "NOT MEASURED is the time in which no mesh ran. " +
    "SKIPPED is the share of selected agents that a rate excludes. A dash means not yet measured. JSON output " +
    "always includes everything.",
  parameters: {
    by: choiceOption("span", SPANS, `show history per period: ${SPANS.join(", ")}`),
  },
  examples: ["kpis", "kpis --by hour", "kpis --json"],
  changes: false,
  run: ({ mesh }, { by }) => {
    const { nodes, uptimeMs } = mesh.status();
    return { ...mesh.kpis(), uptimeMs, ...silenceOf(nodes), ...(by !== undefined && { by }) };
  },
  render: renderKpis,
});

function renderKpis(kpis: Indicators, style: Style): string {
  const { by } = kpis as { by?: (typeof SPANS)[number] };
  const page =
    by === undefined
      ? renderPresent(kpis, style)
      : renderHistory((kpis[MEMBERS[by]] ?? []) as readonly Span[], by, style);
  const isMissed = missedTargets(kpis).includes("meshAvailability");
  const note = `Mesh availability is the share ${AVAILABILITY_MEANING}; agents --worst lists those that are down.`;
  return renderSilence(isMissed ? `${page}\n\n${note}` : page, kpis as Silence, style);
}

function renderPresent(kpis: Indicators, style: Style): string {
  const lastHour = kpiTable(kpis.lastHour as Indicators, style);
  const note = typeof kpis.uptimeMs === "number" ? lastHourNote(kpis.uptimeMs) : "";
  return `Since the start\n${kpiTable(kpis, style)}\n\nLast hour${note}\n${lastHour}`;
}

/** All indicators against their targets. */
export function kpiTable(kpis: Indicators, style: Style): string {
  return tableOf(indicatorsOf(kpis), "this mesh does not record KPIs", style, {
    INDICATOR: ([name]) => splitCamelCase(name, " "),
    VALUE: { right: ([, indicator]) => figure(indicator) },
    TARGET: { right: ([, indicator]) => target(indicator) },
    MET: ([, indicator]) => met(indicator, style),
    MEASURED: { right: ([name, indicator]) => measured(name, indicator) },
    SKIPPED: { right: ([, indicator]) => formatPercent(indicator.skippedShare) },
  });
}

function renderHistory(spans: readonly Span[], by: (typeof SPANS)[number], style: Style): string {
  const figures = indicatorsOf(spans[0] ?? {}).map(
    ([name]) =>
      [
        splitCamelCase(name, " ").toUpperCase(),
        { right: (span: Span) => coloured(span[name] as Indicator | undefined, style) },
      ] as const,
  );
  const rows = by === "operation" ? spans : withGaps(spans, by);
  return tableOf(rows, "nothing has been measured yet", style, {
    [by === "operation" ? "ENDED" : "FROM"]: (span: Span) => moment(span.fromMs ?? span.endedMs),
    KIND: by === "operation" && ((span) => span.kind ?? "–"),
    ...Object.fromEntries(figures),
    // The conflict rate is over every kind of operation.
    SKIPPED: { right: (span) => formatPercent((span.conflictRate as Indicator)?.skippedShare) },
    "NOT MEASURED": rows.some(({ unmeasuredMs }) => unmeasuredMs !== undefined) && {
      right: ({ unmeasuredMs = 0 }) =>
        unmeasuredMs < SAMPLE_GAP_MS ? "–" : formatDuration(unmeasuredMs),
    },
  });
}

/** Adds a row for each run of periods in which nothing was measured. */
function withGaps(spans: readonly Span[], by: HistorySpan): Span[] {
  return spans.flatMap((span, index) => {
    const fromMs = nextPeriodMs(by, span.fromMs ?? 0);
    const unmeasuredMs = (spans[index + 1]?.fromMs ?? 0) - fromMs;
    return unmeasuredMs > 0 ? [span, { fromMs, unmeasuredMs }] : [span];
  });
}

/** Names of the indicators that have been measured and miss their targets. */
export function missedTargets(kpis: Indicators): string[] {
  return indicatorsOf(kpis)
    .filter(([, indicator]) => isMet(indicator) === false)
    .map(([name]) => name);
}

function indicatorsOf(kpis: Indicators): [name: string, indicator: Indicator][] {
  return Object.entries(kpis).filter((entry): entry is [string, Indicator] => {
    const member = entry[1] as Partial<Indicator> | null | undefined;
    return typeof member === "object" && member !== null && member.sense !== undefined;
  });
}

function figure({ unit, value }: Indicator): string {
  return unit === "share" ? formatPercent(value) : formatMs(value);
}

function target({ unit, sense, target: wanted }: Indicator): string {
  const sign = sense === "at-least" ? "≥" : "≤";
  return `${sign} ${unit === "share" ? `${Number((wanted * 100).toFixed(2))}%` : formatDuration(wanted)}`;
}

function isMet({ value, sense, target: wanted }: Indicator): boolean | undefined {
  if (!isKnown(value)) return undefined;
  return sense === "at-least" ? value >= wanted : value <= wanted;
}

function met(indicator: Indicator, style: Style): string {
  const fits = isMet(indicator);
  if (fits === undefined) return "–";
  return fits ? style.green("yes") : style.red("no");
}

function coloured(indicator: Indicator | undefined, style: Style): string {
  if (indicator === undefined) return "–";
  const written = figure(indicator);
  return isMet(indicator) === false ? style.red(written) : written;
}

function measured(name: string, { count }: Indicator): string {
  return /availability$/i.test(name) ? formatDuration(count) : formatNumber(count);
}

/** Formats a UTC time to the second, as operations require. */
function moment(atMs: number | undefined): string {
  return isKnown(atMs) ? new Date(atMs).toISOString().slice(0, 19).replace("T", " ") : "–";
}
