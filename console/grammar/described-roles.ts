/** Finds a word that describes some agents of a role, as "silent" does in "Which sensors are silent?". The model does not know states. */

/** A role or a group, and what a sentence says about some of its agents. */
export interface Described {
  readonly role: string;
  readonly word: string;
}

const ARTICLES = "(?:(?:the|my|our|all|any|those|these|of) )";
const ASKING = "(?:which|what|how many|are there|list|find|show(?: me)?)";
/** These words before a role leave none of its agents out. */
const NO_RESTRICTION =
  /^(?:the|my|our|all|every|each|of|whole|entire|role|group|around|over|to|for|from|in)$/i;

/** What a sentence asks for, if it is only a question such as "Which sensors are silent?" or "list the silent sensors". */
export function askedAbout(sentence: string, roles: readonly string[]): Described | undefined {
  const role = rolePattern(roles);
  const after = `${role} (?:that |which )?(?:are|is) (?<word>[\\w-]+)`;
  const before = `(?<word>[\\w-]+) ${role}`;
  return [after, before]
    .map((form) => describedBy(`^${ASKING} ${ARTICLES}*${form}[.?!]*$`, sentence, roles))
    .find(Boolean);
}

/**
 * What may restrict a role: a clause after it, as in "sensors that are silent" or "sensors in site-2", or else the word before
 * it, as in "restart silent sensors".
 */
export function restrictionIn(
  sentence: string,
  roles: readonly string[],
): (Described & { readonly isClause?: true }) | undefined {
  const role = `\\b${rolePattern(roles)}(?![\\w/-])`;
  const place = `(?:in|of|at|on)(?= ${ARTICLES}*(?:${roles.join("|")}|sector|cluster))`;
  const clause = new RegExp(`${role} (?<word>that|which|who|whose|where|${place})\\b`, "i");
  const { role: written, word } = clause.exec(sentence)?.groups ?? {};
  const known = roles.find((each) => each.toLowerCase() === written?.toLowerCase());
  if (known !== undefined) return { role: known, word, isClause: true };
  return describedBy(`\\b(?<word>[\\w-]+) ${role}`, sentence, roles);
}

/** The role and the further words of a question such as "Which sensors in oslo are not silent?". */
export function questionAbout(
  sentence: string,
  roles: readonly string[],
): { readonly role: string; readonly words: readonly string[] } | undefined {
  const form = `^(?:which|how many) ${ARTICLES}*${rolePattern(roles)} (?<word>.+)`;
  const found = describedBy(form, sentence, roles);
  return found && { role: found.role, words: found.word.match(/[\w-]+/g) ?? [] };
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
