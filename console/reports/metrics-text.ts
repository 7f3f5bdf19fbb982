/** Writer for the Prometheus text format (0.0.4). */

/** Labels of a sample. */
export type Labels = Readonly<Record<string, string>>;

/** A boolean is written as 1 or 0. */
type Value = number | boolean | undefined;
type Samples = readonly (readonly [labels: Labels, value: Value])[];
/** One value without labels, or several with them. */
type Values = Value | Samples;

/** A sample for each member of `values`, with its name as this label. */
export function labelled(label: string, values: Readonly<Record<string, Value>>): Samples {
  return Object.entries(values).map(([name, value]) => [{ [label]: name }, value]);
}

/** Help and values by name. As usual in Prometheus, a name that ends in `_total` is a counter, and any other a gauge. */
export type Families = Readonly<Record<string, readonly [help: string, values: Values]>>;

/** Leaves out a family without a value. Metric and label names are trusted and not escaped; values may be any number. */
export function familiesText(families: Families): string {
  const texts = Object.entries(families).map(([name, [help, values]]) => {
    const samples: Samples = typeof values === "object" ? values : [[{}, values]];
    const lines = samples.flatMap(([labels, value]) =>
      value === undefined ? [] : sample(name, labels, Number(value)),
    );
    const type = name.endsWith("_total") ? "counter" : "gauge";
    return lines.length === 0 ? "" : head(name, type, help) + lines.join("");
  });
  return texts.join("");
}

/** One series of a histogram: cumulative counts for the ascending bounds, the total count, and the sum. */
export interface HistogramSeries {
  readonly labels?: Labels;
  readonly below: readonly number[];
  readonly count: number;
  readonly sum: number;
}

/** A histogram with one or more series. */
export function histogramText(
  name: string,
  help: string,
  bounds: readonly number[],
  ...series: readonly HistogramSeries[]
): string {
  const samples = series.flatMap(({ labels = {}, below, count, sum }) => [
    ...bounds.map((bound, at) =>
      sample(`${name}_bucket`, { ...labels, le: numberText(bound) }, below[at]),
    ),
    sample(`${name}_bucket`, { ...labels, le: "+Inf" }, count),
    sample(`${name}_sum`, labels, sum),
    sample(`${name}_count`, labels, count),
  ]);
  return head(name, "histogram", help) + samples.join("");
}

function head(name: string, type: string, help: string): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
}

function sample(name: string, labels: Labels, value: number): string {
  const parts = Object.entries(labels).map(([label, text]) => `${label}="${escaped(text)}"`);
  return `${name}${parts.length === 0 ? "" : `{${parts.join(",")}}`} ${numberText(value)}\n`;
}

function escaped(value: string): string {
  return value.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
}

function numberText(value: number): string {
  if (Number.isNaN(value)) return "NaN";
  if (!Number.isFinite(value)) return value > 0 ? "+Inf" : "-Inf";
  return String(value);
}
