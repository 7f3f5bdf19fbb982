/** The words of a clause that may limit a request to some agents, whatever they mean to the grammar. */
import { hasContent, roleNamed, type Span, type Word, wordsIn } from "./plain-words.ts";

const AGENTS = /^(?:agents?|ones)$/;
/** These stand for agents too, but no adjective precedes them. */
const INDEFINITE = /^(?:(?:every|any)(?:thing|one|body)|those)$/;
const ARTICLE = /^(?:the|all|my|our|those|these)$/;
const PRONOUN = /^(?:they|them|those|these)$/;
const RELATIVE = /^(?:that|which|who|whose|where|with|without|having)$/;
const LOCATING = /^(?:in|of|at|on)$/;
/** A place has at most this many words with its preposition: "in the third sector". */
const PLACE_WORDS = 4;
/** Before a role, these words pick some of its agents. */
const PICKING = /^(?:those|these|that|this|an?|one|another|its|their)$/;
/** These do so only before a singular: "the hub", but not "the hubs". */
const PICKING_ONE = /^(?:the|my|our|any|some)$/;
/** A serial number, such as SN7 or sn0042. Words such as "top5", "sha256" and "P99" are none. */
const CODE = /^(?:(?!P\d\d$)\p{Lu}+\d|\p{L}+\d{4})\w*$/u;
/** A clause without a verb that describes agents: "only the silent ones", "those that are down". */
const DESCRIPTION =
  /^(?:(?:but|only|just|i mean|the) )*(?:(?:[\w-]+ )?ones|those)(?: only)?(?:\W*$| (?:that|which|who|with|in)\b)/i;

/** The words before and after a noun for agents that describe them: "silent", "in lima", "that are down". `roles` are such nouns too. */
export function descriptionsIn(clause: string, roles: readonly string[]): readonly Span[] {
  const words = wordsIn(clause);
  const first = words.findIndex(hasContent);
  const verb = ARTICLE.test(words[first - 1]?.text ?? "") ? undefined : words[first];
  const isNoun = (word: Word): boolean =>
    AGENTS.test(word.text) || roleNamed(word, roles) !== undefined;
  return words.flatMap((noun, at) => {
    const following = tailsOf(words.slice(at + 1));
    if (!isNoun(noun)) return INDEFINITE.test(noun.text) ? following : [];
    const before = words[at - 1];
    const isAdjective = at > 0 && hasContent(before) && before !== verb && !isNoun(before);
    return isAdjective ? [before, ...following] : following;
  });
}

/** Among the words after a noun: a place and a relative clause. Each may end before a later place, which may be the target. */
function tailsOf(after: readonly Word[]): readonly Span[] {
  const isLocated = LOCATING.test(after[0]?.text ?? "");
  const relative = after
    .slice(0, isLocated ? PLACE_WORDS + 1 : 1)
    .findIndex(({ text }) => RELATIVE.test(text));
  const isEnd = (at: number): boolean =>
    at === after.length - 1 || LOCATING.test(after[at + 1].text);
  const starts = [isLocated ? 0 : -1, relative].filter((first) => first >= 0);
  return starts.flatMap((first) =>
    after
      .filter((_, last) => isEnd(last) && after.slice(first + 1, last + 1).some(hasContent))
      .map(({ to }) => ({ from: after[first].from, to })),
  );
}

/** The words that look like an agent's key. */
export function keysIn(clause: string): readonly Span[] {
  return wordsIn(clause).filter(({ from, to }) => CODE.test(clause.slice(from, to)));
}

/** The pronouns for several agents. */
export function pronounsIn(clause: string): readonly Span[] {
  return wordsIn(clause).filter(({ text }) => PRONOUN.test(text));
}

/** Whether a clause only says which agents were meant, as in "restart site-2, the silent ones" and "restart it, SN7". */
export function isAfterthought(clause: string): boolean {
  const words = wordsIn(clause).filter(hasContent);
  return DESCRIPTION.test(clause) || (words.length === 1 && keysIn(clause).length === 1);
}

/** Whether a clause only says where: "in lima", "lima only". */
export function isLocation(clause: string): boolean {
  const words = wordsIn(clause);
  const isShort = words.length <= PLACE_WORDS && words.some(hasContent);
  return isShort && (LOCATING.test(words[0].text) || words.some(({ text }) => text === "only"));
}

/** The words by which a sentence picks only some agents of one of these roles: "those sensors", "the hub". */
export function pickedFrom(sentence: string, roles: readonly string[]): string | undefined {
  const words = wordsIn(sentence);
  const at = words.findIndex(({ text }, index) => {
    const noun = words[index + 1];
    if (noun === undefined || roleNamed(noun, roles) === undefined) return false;
    return PICKING.test(text) || (PICKING_ONE.test(text) && !noun.text.endsWith("s"));
  });
  return at < 0 ? undefined : sentence.slice(words[at].from, words[at + 1].to);
}
