/** Tables with a header and aligned columns. They have no borders, so that `cut` and `grep` work on them. */
import Table from "cli-table3";
import { formatNumber } from "./format.ts";
import type { Style } from "./style.ts";
import { truncateTo } from "./text-width.ts";

/** A column's heading and alignment (right for numbers). */
export interface Column {
  readonly heading: string;
  readonly align?: "left" | "right";
}

const NO_FRAME = {
  top: "",
  "top-mid": "",
  "top-left": "",
  "top-right": "",
  bottom: "",
  "bottom-mid": "",
  "bottom-left": "",
  "bottom-right": "",
  left: "",
  "left-mid": "",
  mid: "",
  "mid-mid": "",
  right: "",
  "right-mid": "",
  middle: "  ",
} as const;

/** Renders a table, truncated to the output width. Returns `none` if there are no rows. */
export function table(
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
  none: string,
  style: Style,
): string {
  if (rows.length === 0) return none;
  const drawn = new Table({
    head: columns.map((column) => style.bold(column.heading)),
    colAligns: columns.map((column) => column.align ?? "left"),
    chars: { ...NO_FRAME },
    style: { head: [], border: [], "padding-left": 0, "padding-right": 0, compact: true },
  });
  drawn.push(...rows.map((row) => [...row]));
  return drawn
    .toString()
    .split("\n")
    .map((line) => line.trimEnd())
    .map((line) => (style.width === undefined ? line : truncateTo(line, style.width)))
    .join("\n");
}

/** The text of an item in a column. Numbers are aligned to the `right`. */
type Cell<Item> = ((item: Item) => string) | { readonly right: (item: Item) => string };

/** Columns by heading, in order. A column that is false is left out. */
export type Columns<Item> = Readonly<Record<string, Cell<Item> | false>>;

/** A {@link table} with a row for each item. */
export function tableOf<Item>(
  items: readonly Item[],
  none: string,
  style: Style,
  columns: Columns<NoInfer<Item>>,
): string {
  const shown = Object.entries(columns).flatMap(([heading, cell]) => {
    if (cell === false) return [];
    return "right" in cell
      ? { heading, align: "right" as const, cell: cell.right }
      : { heading, cell };
  });
  const rows = items.map((item) => shown.map(({ cell }) => cell(item)));
  return table(shown, rows, none, style);
}

/** A name and its value, which may have several lines. */
export type Fact = readonly [name: string, value: string | undefined | false];

/** Names and values in two columns, one a line. A fact without a value is left out. */
export function facts(pairs: readonly Fact[], style: Style): string {
  const shown = pairs.filter((pair): pair is [string, string] => typeof pair[1] === "string");
  const width = Math.max(0, ...shown.map(([name]) => name.length));
  const margin = `\n${" ".repeat(width)}  `;
  return shown
    .map(([name, value]) => `${style.dim(name.padEnd(width))}  ${value.replaceAll("\n", margin)}`)
    .join("\n");
}

/** A table of `listed` rows, with a line that says so if there are more. */
export function withTotal(page: string, listed: number, total: number, style: Style): string {
  if (total <= listed) return page;
  const more = `the newest ${formatNumber(listed)} of ${formatNumber(total)}; --limit lists more`;
  return `${page}\n${style.dim(more)}`;
}
