/** `find`: lists the agents of a role by their states, or those of a kind by their index fields. */

import type { MeshWithKinds } from "../../../base/api/mesh/mesh-api.ts";
import type { RoleMatch } from "../../../base/api/mesh/role-queries.ts";
import type { Match, Where } from "../../../base/api/named/queries.ts";
import { defined, parseJson } from "../../../base/coordination/primitives/values.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { argument, countOption, flagOption, option, textOption } from "../../command/parameters.ts";
import { anything, text } from "../../command/values.ts";
import {
  ambiguousFields,
  checkComparable,
  type Probe,
  whereOf,
  whereOfWords,
} from "../../command/where.ts";
import type { Style } from "../../terminal/style.ts";
import { table } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

interface Found {
  readonly matches: readonly RoleMatch[];
  readonly hasMore: boolean;
}

/** `find ROLE|KIND [CONDITION...]`. */
export const findCommand: MeshCommand = meshCommand({
  name: "find",
  help: "List the agents of a role by their states, or those of a kind by their index fields.",
  details:
    "A condition is a field, one of = < <= > >=, and a value. Repeat = for a field to allow several values. " +
    "In a shell, quote a condition with < or >. A role covers fixed agents, members and children, and a nested " +
    "field is written limits.high. A kind covers active and stored agents.",
  parameters: {
    kind: {
      ...argument(text("the name of a role or a kind"), "a role, or a kind that has an index"),
      complete: "role",
    },
    where: {
      schema: anything("conditions such as status=open").optional(),
      help: "conditions such as status=open, or the JSON object that mesh.find takes",
      place: "rest",
      fromWords: (words) => {
        const where = words.length === 0 ? undefined : whereOfWords(words);
        // Only the mesh knows the type of such a field.
        return ambiguousFields(words).length > 0 ? [...words] : where;
      },
    },
    orderBy: textOption("field", "the name of a field", "sort by this field"),
    reverse: flagOption("sort downwards"),
    after: option(
      "match",
      anything("a match of the previous page, as JSON"),
      "with --order-by: continue after this match, as --json prints it",
    ),
    limit: countOption(1, 10_000, "maximum number of agents to list (default: 100)"),
  },
  examples: [
    "find sensor status=silent",
    "find order status=open",
    "find order 'total>=100' --order-by total --reverse --limit 10",
  ],
  changes: false,
  run: async (
    { mesh, signal },
    { kind, where, orderBy, after: given, reverse = false, limit = 100 },
  ): Promise<Found> => {
    // Every mesh has `find`, but its type depends on the options.
    const finder = mesh as MeshWithKinds;
    const has: Probe = async (field, comparison) => {
      for await (const _ of finder.find(kind, { [field]: comparison }, { limit: 1, signal }))
        return true;
      return false;
    };
    const isWritten = typeof where === "string" || Array.isArray(where);
    const conditions = isWritten ? await whereOf(where, has) : (where as Where);
    const after = (typeof given === "string" ? (parseJson(given) ?? given) : given) as
      | Match
      | undefined;
    const options = { ...defined({ orderBy, after }), reverse, limit: limit + 1, signal };
    const matches: Found["matches"][number][] = [];
    // A role's match has its own address.
    for await (const match of finder.find(kind, conditions, options))
      matches.push({ address: `${kind}:${match.key}`, ...match });
    if (matches.length === 0) await checkComparable(conditions ?? {}, has);
    return { matches: matches.slice(0, limit), hasMore: matches.length > limit };
  },
  render: renderFound,
});

function renderFound({ matches, hasMore }: Found, style: Style): string {
  const names = [...new Set(matches.flatMap(({ fields }) => Object.keys(fields)))];
  const columns = ["AGENT", ...names].map((name) => ({ heading: escapeControls(name) }));
  const rows = matches.map(({ address, childOf, isDown, fields }) => [
    address + (childOf === undefined ? "" : ` of ${childOf}`) + (isDown ? " (down)" : ""),
    ...names.map((name) => escapeControls(String(fields[name] ?? "–"))),
  ]);
  const more = hasMore ? "\nmore agents match; add a condition or raise --limit" : "";
  return table(columns, rows, "no agent matches", style) + more;
}
