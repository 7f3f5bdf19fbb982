/** Renders the result lines of `health` and `doctor`. */
import { type Style, styleState } from "./style.ts";
import { escapeControls } from "./text-width.ts";

/** The result of one check. Each command has its own set of grades. */
export interface CheckLine<Grade extends string> {
  /** What was checked. */
  readonly name: string;
  readonly grade: Grade;
  /** What was found, in a few words. */
  readonly found: string;
  /** The fix, as a command or a sentence; absent if none is needed. */
  readonly cure?: string;
}

/** The result of a check. The fix is kept only if the grade is not `ok`. */
export function checkLine<Grade extends string>(
  name: string,
  grade: Grade,
  found: string,
  fix?: string,
): CheckLine<Grade> {
  return { name, grade, found, ...(fix !== undefined && grade !== "ok" && { cure: fix }) };
}

/** Renders the results with the grade first, so that problems are easy to scan for. */
export function renderLines<Grade extends string>(
  lines: readonly CheckLine<Grade>[],
  style: Style,
): string {
  const gradeWidth = Math.max(0, ...lines.map(({ grade }) => grade.length));
  const nameWidth = Math.max(0, ...lines.map(({ name }) => name.length));
  return lines
    .map(({ name, grade, found, cure: fix }) => {
      // Compute the padding from the plain text, because colour codes have no width.
      const margin = " ".repeat(gradeWidth - grade.length);
      const line = `${styleState(grade, style)}${margin}  ${name.padEnd(nameWidth)}  ${escapeControls(found)}`;
      if (fix === undefined) return line;
      return `${line}\n${" ".repeat(gradeWidth + nameWidth + 4)}${style.cyan("→")} ${escapeControls(fix)}`;
    })
    .join("\n");
}
