/** Tables with a header and aligned columns. They have no borders, so that `cut` and `grep` work on them. */
import Table from "cli-table3";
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

/** Names and values in two columns, one a line; values may have several lines. */
export function facts(pairs: readonly (readonly [string, string])[], style: Style): string {
  const width = Math.max(0, ...pairs.map(([name]) => name.length));
  return pairs
    .map(([name, value]) => {
      const [first, ...more] = value.split("\n");
      const lines = [`${style.dim(name.padEnd(width))}  ${first}`];
      for (const line of more) lines.push(`${" ".repeat(width)}  ${line}`);
      return lines.join("\n");
    })
    .join("\n");
}
