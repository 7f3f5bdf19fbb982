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

/** Writes metric families. Metric and label names are trusted and not escaped; values may be any number. */
export class MetricsText {
  readonly #lines: string[] = [];

  /** A gauge. One without a value is left out. */
  gauge(name: string, help: string, values: Values): void {
    this.#family(name, "gauge", help, values);
  }

  /** A counter. One without a value is left out. */
  counter(name: string, help: string, values: Values): void {
    this.#family(name, "counter", help, values);
  }

  #family(name: string, type: string, help: string, values: Values): void {
    const samples: Samples = typeof values === "object" ? values : [[{}, values]];
    const lines = samples.flatMap(([labels, value]) =>
      value === undefined ? [] : `${name}${labelsText(labels)} ${numberText(Number(value))}`,
    );
    if (lines.length > 0) this.#lines.push(...head(name, type, help), ...lines);
  }

  /** A histogram: cumulative counts for the ascending bounds, the total count, and the sum. */
  histogram(
    name: string,
    help: string,
    bounds: readonly number[],
    below: readonly number[],
    count: number,
    sum: number,
  ): void {
    this.#lines.push(...head(name, "histogram", help));
    for (const [i, bound] of bounds.entries()) {
      this.#lines.push(`${name}_bucket{le="${numberText(bound)}"} ${numberText(below[i])}`);
    }
    this.#lines.push(
      `${name}_bucket{le="+Inf"} ${numberText(count)}`,
      `${name}_sum ${numberText(sum)}`,
      `${name}_count ${numberText(count)}`,
    );
  }

  /** The complete exposition text. */
  toString(): string {
    return `${this.#lines.join("\n")}\n`;
  }
}

function head(name: string, type: string, help: string): string[] {
  return [`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`];
}

function labelsText(labels: Labels): string {
  const parts = Object.entries(labels).map(([name, value]) => `${name}="${escaped(value)}"`);
  return parts.length === 0 ? "" : `{${parts.join(",")}}`;
}

function escaped(value: string): string {
  return value.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
}

function numberText(value: number): string {
  if (Number.isNaN(value)) return "NaN";
  if (!Number.isFinite(value)) return value > 0 ? "+Inf" : "-Inf";
  return String(value);
}
