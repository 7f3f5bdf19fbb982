/** `browse`: opens an agent's state level by level, and lists a named agent's tables by pages. */
import type { BrowsedPage } from "../../../base/api/named/browse.ts";
import type { TableKey } from "../../../base/api/named/tables.ts";
import { parseJson } from "../../../base/coordination/primitives/values.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { addressArgument, option, textOption } from "../../command/parameters.ts";
import { lines, text } from "../../command/values.ts";
import { present } from "../../terminal/format.ts";
import { tableOf } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

/** A page whose keys and steps are written as the options take them. */
interface Page extends Omit<BrowsedPage, "entries" | "next"> {
  readonly entries: readonly (Omit<BrowsedPage["entries"][number], "step"> & {
    readonly step: string;
  })[];
  readonly next?: string;
}

/** `browse AGENT [--table NAME [--row KEY]] [--path STEP…] [--from NEXT]`. */
export const browseCommand: MeshCommand = meshCommand({
  name: "browse",
  help: "Show one level of an agent's state, or a page of a named agent's table.",
  details:
    "For what is too large for inspect. Of a fixed agent it shows the live state. Of a named agent it shows what is committed, and does not load it. " +
    "Open a member of a Map by its position or by a key that is text. A key or step " +
    "that looks like a number is one; write text as JSON to keep it text, as in --row '\"7\"'.",
  parameters: {
    agent: addressArgument(text("an agent such as line-1/pump-2 or room:lobby"), "an agent"),
    table: textOption("name", "the name of a table", "list this table's rows instead of the state"),
    row: textOption("key", "the key of a row", "with --table: open this row"),
    path: {
      ...option("step", lines("keys or indexes"), "open this member; repeat it for each level"),
      repeats: true,
    },
    from: textOption("next", "the next of the previous page", "continue here"),
  },
  examples: [
    "browse line-1/gateway --path heard --path 0",
    "browse room:lobby",
    "browse room:lobby --path members --path 0",
    "browse room:lobby --table lines",
  ],
  check: ({ table, row, path }, refuse) => {
    if (table === undefined && row !== undefined) refuse("--row needs --table", "row");
    if (table !== undefined && row === undefined && path !== undefined)
      refuse("--path in a table needs --row", "path");
  },
  changes: false,
  run: async ({ mesh }, { agent, table, row, path, from }): Promise<Page> => {
    const { entries, next, ...page } = await mesh.browse(agent, {
      table,
      row: row === undefined ? row : keyOf(row),
      path: path?.map((step) => (step.startsWith('"') ? String(keyOf(step)) : step)),
      from: from === undefined ? from : keyOf(from),
    });
    return {
      ...page,
      entries: entries.map((entry) => ({ ...entry, step: wordOf(entry.step) })),
      ...(next !== undefined && { next: wordOf(next) }),
    };
  },
  render: ({ value, entries, next }, style) =>
    present([
      tableOf(entries, escapeControls(value), style, {
        POSITION:
          entries.some(({ step, label }) => /^"\d+"$/.test(step) && step !== wordOf(label)) &&
          (({ step }) => String(keyOf(step))),
        KEY: ({ label }) => escapeControls(label),
        VALUE: (entry) => escapeControls(entry.value),
      }),
      next !== undefined && `more follow: --from ${escapeControls(next)}`,
    ]).join("\n"),
});

function wordOf(key: TableKey): string {
  return typeof key === "number" ? String(key) : JSON.stringify(key);
}

/** The inverse of {@link wordOf}. Any other word is text. */
function keyOf(word: string): TableKey {
  if (String(Number(word)) === word) return Number(word);
  const quoted = parseJson(word);
  return typeof quoted === "string" ? quoted : word;
}
