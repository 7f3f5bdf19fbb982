/** Reads "Which sensors are silent?" against the agents' own states, which the grammar cannot know. */
import type { Match } from "../../base/api/named/queries.ts";
import type { Command } from "../command/command.ts";
import type { Call } from "../command/method-call.ts";
import { hasStrangeWord } from "../grammar/understand.ts";
import { codeOf } from "../terminal/exit.ts";
import { hasContent, roleNamed, wordsIn } from "./plain-words.ts";

/** States whose fields are tried. */
const SAMPLE = 100;
/** A sentence that begins so can only ask for some of a role's agents. */
const SELECTING = /^(?:which|how many|any|(?:are|is) (?:there|any))\b/i;
/** A sentence that begins so may also ask for something else, as in "show the status of the sensors". */
const ASKING = /^(?:please )?(what|list|find|show)\b/i;

/** A question about the states of a role. */
export interface StateQuestion {
  readonly role: string;
  /** The condition of `find`, such as `status=silent`. Undefined if the sentence cannot be read as one. */
  readonly condition: string | undefined;
}

/** What reading a question needs. */
export interface StateSources {
  /** The names of the tree's roles and groups. */
  readonly roles: readonly string[];
  readonly find: Command;
  readonly ask: (call: Call) => Promise<unknown>;
}

/**
 * The question that a sentence asks about states; undefined if the grammar can answer it.
 * `isListing` says that the grammar reads the sentence as a list of agents. Rejects if `find` does.
 */
export async function stateQuestionIn(
  sentence: string,
  isListing: boolean,
  sources: StateSources,
): Promise<StateQuestion | undefined> {
  const mustSelect = isListing || SELECTING.test(sentence);
  if (!mustSelect && !ASKING.test(sentence)) return undefined;
  const said = wordsIn(sentence.replace(ASKING, ""));
  const noun = said.find((word) => roleNamed(word, sources.roles) !== undefined);
  const role = noun && roleNamed(noun, sources.roles);
  const words = said.filter((word) => word !== noun && hasContent(word)).map(({ text }) => text);
  if (role === undefined || words.length === 0) return undefined;
  if (words.length > 1 && !mustSelect) return undefined;
  const { condition, namesField } = await lookUp(role, words, sentence, sources);
  if (words.length === 1 && condition !== undefined) return { role, condition };
  // The grammar would list "the warmest sensors" as if they were the slowest.
  const isUnread = isListing && words.some(hasStrangeWord);
  const isAboutStates = words.length > 1 && (condition !== undefined || namesField);
  return isUnread || isAboutStates ? { role, condition: undefined } : undefined;
}

/** The condition for a word that is a field's value or a flag's name, and whether a word names any field. */
async function lookUp(
  role: string,
  words: readonly string[],
  sentence: string,
  { find, ask }: StateSources,
): Promise<{ readonly condition: string | undefined; readonly namesField: boolean }> {
  const matchesOf = async (args: object): Promise<readonly Match[]> =>
    ((await ask({ command: find, args: { kind: role, ...args } })) as { matches: Match[] }).matches;
  const sample = await matchesOf({ limit: SAMPLE }).catch((error: unknown) => {
    // The name is that of a group.
    if (codeOf(error) === "MESH_UNKNOWN_KIND") return [];
    throw error;
  });
  const entries = sample.flatMap(({ fields }) => Object.entries(fields));
  // `silent` and `isSilent` both say "silent".
  const named = entries.filter(([field]) =>
    words.includes(field.replace(/^is_?(?=.)/, "").toLowerCase()),
  );
  const namesField = named.length > 0;
  const [flag] = named.find(([, value]) => typeof value === "boolean") ?? [];
  if (flag !== undefined) return { condition: `${flag}=true`, namesField };
  const texts = entries.filter(([, value]) => typeof value === "string").map(([field]) => field);
  const spellings = wordsIn(sentence)
    .filter(({ text }) => words.includes(text))
    .flatMap(({ text, from, to }) => [sentence.slice(from, to), text, text.toUpperCase()]);
  for (const field of new Set(texts)) {
    const [match] = await matchesOf({ where: { [field]: { in: spellings } }, limit: 1 });
    if (match !== undefined) return { condition: `${field}=${match.fields[field]}`, namesField };
  }
  return { condition: undefined, namesField };
}
