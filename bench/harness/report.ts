import { cpus, totalmem } from "node:os";
import type { Bench, Figure, Metric } from "./harness.ts";

/** A format whose rows can be printed one at a time. Each text includes its line ends. */
export interface Report {
  readonly heading: string;
  row(figure: Figure): string;
}

/** The format of `--json`. */
export const JSON_LINES: Report = { heading: "", row: (figure) => `${JSON.stringify(figure)}\n` };

/** Describes the machine, to be printed with the figures. */
export function machine(): string {
  const processors = cpus();
  const model = processors[0]?.model.trim() ?? "unknown processor";
  const gib = Math.round(totalmem() / 1024 ** 3);
  const { arch, platform, version } = process;
  return `${processors.length} × ${model}, ${gib} GiB, ${platform} ${arch}, Node ${version}`;
}

/** A text table: median, extremes, goal, and each peer with the ratio to it. */
export function textTable(benches: readonly Bench[]): Report {
  // The widths are needed before the first figure, so they come from what the benches declare.
  const metrics = benches.flatMap((bench) => Object.entries(bench.metrics));
  const widths = [
    Math.max(...benches.map(({ name }) => name.length)),
    Math.max(...metrics.map(([name]) => name.length)),
    AMOUNT_WIDTH,
    AMOUNT_WIDTH,
    AMOUNT_WIDTH,
    0,
    Math.max(...metrics.map(([, metric]) => goal(metric, metric.goal ?? 0).length)),
    0,
  ].map((width, column) => Math.max(width, HEADINGS[column].length));
  const line = (cells: readonly string[]): string => {
    const padded = cells.map((cell, i) =>
      NUMBER_COLUMNS.has(i) ? cell.padStart(widths[i]) : cell.padEnd(widths[i]),
    );
    return `${padded.join("  ").trimEnd()}\n`;
  };
  return {
    heading: `${machine()}\n\n${line(HEADINGS)}`,
    row: (figure) => line(row(metricOf(benches, figure), figure)),
  };
}

/** The same rows as a Markdown table. */
export function markdownTable(benches: readonly Bench[]): Report {
  const rule = HEADINGS.map((_, i) => (NUMBER_COLUMNS.has(i) ? "---:" : "---"));
  return {
    heading: `${machine()}\n\n${markdownRow(HEADINGS)}${markdownRow(rule)}`,
    row: (figure) => markdownRow(row(metricOf(benches, figure), figure)),
  };
}

/** One bench as a Markdown table, with a column for each contestant and a median in each cell. A missing peer has a dash. */
export function comparisonTable(bench: Bench): Report {
  const peers = Object.keys(bench.peers);
  const columns = ["mesh-30k", ...peers];
  const rule = ["---", ...columns.map(() => "---:")];
  return {
    heading: `${machine()}\n\n${markdownRow([bench.name, ...columns])}${markdownRow(rule)}`,
    row(figure) {
      const values = [figure.value, ...peers.map((peer) => figure.peers[peer])];
      const cells = values.map((value) => (value === undefined ? "–" : inFull(value, figure.unit)));
      return markdownRow([metricOf([bench], figure).label ?? figure.metric, ...cells]);
    },
  };
}

function markdownRow(cells: readonly string[]): string {
  return `| ${cells.join(" | ")} |\n`;
}

/** Two significant digits, written out as in the manual. The label of a rate has its unit. */
function inFull(value: number, unit: string): string {
  const digits = value.toLocaleString("en-US", { maximumSignificantDigits: 2 });
  if (unit === "1" || unit === "1/s") return digits;
  return unit === "%" ? `${digits}%` : `${digits} ${unit}`;
}

/** Fits an amount such as "1.23 M/s" or "0.0123 ms". */
const AMOUNT_WIDTH = 9;
const HEADINGS = [
  "bench",
  "metric",
  "median",
  "min",
  "max",
  "runs",
  "goal",
  "peers (ours is better by)",
];
const NUMBER_COLUMNS: ReadonlySet<number> = new Set([2, 3, 4, 5]);

function row(metric: Metric, figure: Figure): string[] {
  const { value, unit, min, max, runs, peers } = figure;
  return [
    figure.bench,
    figure.metric,
    amount(value, unit),
    amount(min, unit),
    amount(max, unit),
    String(runs),
    goal(metric, value),
    Object.entries(peers)
      .map(([peer, theirs]) => `${peer} ${amount(theirs, unit)} (${ratio(metric, value, theirs)})`)
      .join(", "),
  ];
}

function metricOf(benches: readonly Bench[], figure: Figure): Metric {
  const metric = benches.find((bench) => bench.name === figure.bench)?.metrics[figure.metric];
  if (metric === undefined) throw new Error(`no bench has ${figure.bench} ${figure.metric}`);
  return metric;
}

function goal(metric: Metric, value: number): string {
  if (metric.goal === undefined) return "";
  const reached = metric.better === "more" ? value >= metric.goal : value <= metric.goal;
  const sign = metric.better === "more" ? "≥" : "≤";
  return `${sign} ${amount(metric.goal, metric.unit)} ${reached ? "reached" : "missed"}`;
}

function ratio(metric: Metric, ours: number, theirs: number): string {
  const times = metric.better === "more" ? ours / theirs : theirs / ours;
  return Number.isFinite(times) ? `${Number(times.toPrecision(2))}×` : "–";
}

/** Three significant digits with the unit; rates and bytes in powers of ten. */
function amount(value: number, unit: string): string {
  const digits = (number: number): string => String(Number(number.toPrecision(3)));
  if (unit === "1") return digits(value);
  if (unit !== "1/s" && unit !== "B") return `${digits(value)} ${unit}`;
  const suffix = unit === "1/s" ? "/s" : "B";
  if (Math.abs(value) >= 1e6) return `${digits(value / 1e6)} M${suffix}`;
  if (Math.abs(value) >= 1e3) return `${digits(value / 1e3)} k${suffix}`;
  return unit === "B" ? `${digits(value)} B` : `${digits(value)}/s`;
}
