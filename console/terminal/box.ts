/** Draws the box around status summaries. */
import type { Style } from "./style.ts";
import { padTo, visibleLength } from "./text-width.ts";

/** Minimum inner width in columns. */
const INNER_WIDTH = 40;

/** A box with a title, a rule and lines; it widens for a long line and never cuts one. */
export function box(title: string, lines: readonly string[], style: Style): string {
  const width = Math.max(INNER_WIDTH, ...[title, ...lines].map((line) => visibleLength(line) + 2));
  const rule = "─".repeat(width);
  const row = (line: string): string => `│${padTo(` ${line} `, width)}│`;
  return [`┌${rule}┐`, row(style.bold(title)), `├${rule}┤`, ...lines.map(row), `└${rule}┘`].join(
    "\n",
  );
}
