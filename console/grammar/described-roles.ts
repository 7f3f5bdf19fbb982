/** Finds a word that describes some agents of a role, as "silent" does in "Which sensors are silent?". The model does not know states. */

/** A role or a group, and what a sentence says about some of its agents. */
export interface Described {
  readonly role: string;
  readonly word: string;
}

const ARTICLES = "(?:(?:the|my|our|all|any|those|these|of) )";
const ASKING = "(?:which|what|how many|are there|list|find|show(?: me)?)";
/** These words before a role leave none of its agents out. */
const NO_RESTRICTION = /^(?:the|my|our|all|of|whole|entire)$/i;

/** What a sentence asks for, if it is only a question such as "Which sensors are silent?" or "list the silent sensors". */
export function askedAbout(sentence: string, roles: readonly string[]): Described | undefined {
  const role = rolePattern(roles);
  const after = `${role} (?:that |which )?(?:are|is) (?<word>[\\w-]+)`;
  const before = `(?<word>[\\w-]+) ${role}`;
  return [after, before]
    .map((form) => describedBy(`^${ASKING} ${ARTICLES}*${form}[.?!]*$`, sentence, roles))
    .find(Boolean);
}

/** The restriction in a sentence such as "restart the silent sensors". */
export function restrictionIn(sentence: string, roles: readonly string[]): Described | undefined {
  const form = `\\b${ARTICLES}+(?<word>[\\w-]+) ${rolePattern(roles)}(?![\\w/-])`;
  return describedBy(form, sentence, roles);
}

/** Whether a field says what a word does: `silent` and `isSilent` do for "silent". */
export function isNamedAfter(field: string, word: string): boolean {
  return field.replace(/^is_?(?=.)/, "").toLowerCase() === word.toLowerCase();
}

function rolePattern(roles: readonly string[]): string {
  return `(?<role>${roles.join("|") || "(?!)"})(?:e?s)?`;
}

function describedBy(
  form: string,
  sentence: string,
  roles: readonly string[],
): Described | undefined {
  const { role, word } = new RegExp(form, "i").exec(sentence.trim())?.groups ?? {};
  const known = roles.find((each) => each.toLowerCase() === role?.toLowerCase());
  if (known === undefined || NO_RESTRICTION.test(word) || roles.includes(word)) return undefined;
  return { role: known, word };
}
