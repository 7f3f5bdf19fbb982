/** Answers "Which sensors are silent?" from the agents' own states, where a field has that word. */
import type { Match } from "../api/named/queries.ts";
import type { Command } from "./command/command.ts";
import type { Call } from "./command/method-call.ts";
import { type Described, isNamedAfter } from "./grammar/described-roles.ts";
import { codeOf } from "./terminal/exit.ts";

/** States whose fields are tried. */
const SAMPLE = 100;

/** The `find` for the agents that have the word as a field's value, or a flag of that name; undefined if no state has either. */
export async function findCallFor(
  { role, word }: Described,
  command: Command,
  ask: (call: Call) => Promise<unknown>,
): Promise<Call | undefined> {
  const matchesOf = async (args: object): Promise<readonly Match[]> =>
    ((await ask({ command, args: { kind: role, ...args } })) as { matches: Match[] }).matches;
  const sample = await matchesOf({ limit: SAMPLE }).catch((error: unknown) => {
    // The name is that of a group.
    if (codeOf(error) === "MESH_UNKNOWN_KIND") return [];
    throw error;
  });
  const entries = sample.flatMap(({ fields }) => Object.entries(fields));
  const callWith = (condition: string): Call => ({
    command,
    args: { kind: role, where: condition },
  });
  const [flag] =
    entries.find(([field, value]) => typeof value === "boolean" && isNamedAfter(field, word)) ?? [];
  if (flag !== undefined) return callWith(`${flag}=true`);
  const texts = entries.filter(([, value]) => typeof value === "string").map(([field]) => field);
  const spellings = [...new Set([word, word.toLowerCase(), word.toUpperCase()])];
  for (const field of new Set(texts)) {
    const [match] = await matchesOf({ where: { [field]: { in: spellings } }, limit: 1 });
    if (match !== undefined) return callWith(`${field}=${match.fields[field]}`);
  }
  return undefined;
}
