/** Answers "Which sensors are silent?" from the agents' own states, where a field has that word. */
import type { Match } from "../base/api/named/queries.ts";
import type { Command } from "./command/command.ts";
import type { Call } from "./command/method-call.ts";
import { isNamedAfter } from "./grammar/described-roles.ts";
import { codeOf } from "./terminal/exit.ts";

/** States whose fields are tried. */
const SAMPLE = 100;

/** The condition of `find` that some of the words stand for, and whether one of them names a field. */
export interface StateWords {
  /** Such as `status=silent`, for a field's value or a flag's name. */
  readonly condition: string | undefined;
  readonly namesField: boolean;
}

/** Looks for the words in the states of a role. `command` is `find`. */
export async function stateWordsOf(
  role: string,
  words: readonly string[],
  command: Command,
  ask: (call: Call) => Promise<unknown>,
): Promise<StateWords> {
  const matchesOf = async (args: object): Promise<readonly Match[]> =>
    ((await ask({ command, args: { kind: role, ...args } })) as { matches: Match[] }).matches;
  const sample = await matchesOf({ limit: SAMPLE }).catch((error: unknown) => {
    // The name is that of a group.
    if (codeOf(error) === "MESH_UNKNOWN_KIND") return [];
    throw error;
  });
  const entries = sample.flatMap(({ fields }) => Object.entries(fields));
  const named = entries.filter(([field]) => words.some((word) => isNamedAfter(field, word)));
  const namesField = named.length > 0;
  const [flag] = named.find(([, value]) => typeof value === "boolean") ?? [];
  if (flag !== undefined) return { condition: `${flag}=true`, namesField };
  const texts = entries.filter(([, value]) => typeof value === "string").map(([field]) => field);
  const spellings = words.flatMap((word) => [word, word.toLowerCase(), word.toUpperCase()]);
  for (const field of new Set(texts)) {
    const [match] = await matchesOf({ where: { [field]: { in: spellings } }, limit: 1 });
    if (match !== undefined) return { condition: `${field}=${match.fields[field]}`, namesField };
  }
  return { condition: undefined, namesField };
}
