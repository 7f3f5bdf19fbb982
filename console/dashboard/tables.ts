/** Tables of text and figures. */
import { type Content, element } from "./dom.ts";

/** A table whose columns are figures from the index `firstFigure` on. A row is its cells, or a finished `tr`. */
export function table(
  headings: readonly string[],
  rows: readonly (readonly Content[] | HTMLElement)[],
  firstFigure: number = headings.length,
): HTMLElement {
  const aligned = (column: number): Record<string, string> =>
    column < firstFigure ? {} : { class: "n" };
  const head = headings.map((text, i) => element("th", { scope: "col", ...aligned(i) }, text));
  const body = rows.map((row) =>
    row instanceof HTMLElement
      ? row
      : element("tr", {}, ...row.map((cell, i) => element("td", aligned(i), cell))),
  );
  return element(
    "table",
    {},
    element("thead", {}, element("tr", {}, ...head)),
    element("tbody", {}, ...body),
  );
}
