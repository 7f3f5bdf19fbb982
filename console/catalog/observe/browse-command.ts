/** `browse`: opens a named agent's state level by level, and lists its tables by pages. */
import { MeshError } from "../../../api/actor/errors.ts";
import type { BrowsedPage } from "../../../api/named/browse.ts";
import type { TableKey } from "../../../api/named/tables.ts";
import { parseJson } from "../../../coordination/primitives/values.ts";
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

/** `browse KIND:KEY [--table NAME [--row KEY]] [--path STEP…] [--from NEXT]`. */
export const browseCommand: MeshCommand = meshCommand({
  name: "browse",
  help: "Show one level of a named agent's state, or a page of one of its tables.",
  details:
    "For what is too large for inspect. It shows what is committed, and does not load the agent. A key or step " +
    "that looks like a number is one; write text as JSON to keep it text, as in --row '\"7\"'.",
  parameters: {
    agent: addressArgument(text("a name such as room:lobby"), "a named agent"),
    table: textOption("name", "the name of a table", "list this table's rows instead of the state"),
    row: textOption("key", "the key of a row", "with --table: open this row"),
    path: {
      ...option("step", lines("keys or indexes"), "open this member; repeat it for each level"),
      repeats: true,
    },
    from: textOption("next", "the next of the previous page", "continue here"),
  },
  examples: [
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
    if (mesh.named === undefined)
      throw new MeshError("MESH_UNKNOWN_KIND", "this mesh has no kinds; use inspect");
    const { entries, next, ...page } = await mesh.named.browse(agent, {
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
