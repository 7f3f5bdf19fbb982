import type { CheckLine } from "../terminal/check-line.ts";
import { formatNumber, shortened } from "../terminal/format.ts";

/** Grade of a line or a mesh: `attention` needs action within the day, `critical` now. */
export type HealthGrade = "ok" | "attention" | "critical";

/** A line of the check. Its `cure` is a command to type. */
export type HealthLine = CheckLine<HealthGrade>;

/** Maximum agents or other items that a line names. */
export const NAMED = 3;

/** The first {@link NAMED} items, and the number of the others. */
export function firstFew(items: readonly string[]): string {
  const more = items.length > NAMED ? ` and ${formatNumber(items.length - NAMED)} more` : "";
  return `${items.slice(0, NAMED).join(", ")}${more}`;
}

/** The first line of an error, of at most 200 characters. */
export function firstLine(error: string): string {
  return shortened(error.split("\n")[0], 200);
}
