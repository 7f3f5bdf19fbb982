/**
 * Finds words that the grammar has ignored: the sentence means the same without them. The grammar knows nothing of a user's
 * states and names, so it reads "restart the silent sensors" as "restart the sensors", which would reach too many agents.
 */
import { hasContent, roleNamed, type Word, wordsIn } from "./plain-words.ts";

/** Whether a shortened sentence has the meaning of the whole one. */
export type MeansTheSame = (shortened: string) => boolean;

/** A part of a sentence. */
type Span = Pick<Word, "from" | "to">;

const AGENTS = /^(?:agents?|ones)$/;
const PRONOUN = /^(?:they|them|those|these)$/;
/** Anywhere after a noun, these words begin a description: "sensors in site-2 that are down". */
const DESCRIBING = /^(?:that|which|who|whose|where|with|without|having)$/;
/** These do so only directly after it: "sensors in site-2", but not "take the sensors out of rotation". */
const LOCATING = /^(?:in|of|at|on)$/;
/** A last clause that only says which agents were meant: "restart the sensors, the silent ones". */
const AFTERTHOUGHT = /[,:;][^,:;]*\bones\b[^,:;]*$/i;
/** Before a role, these words pick some of its agents. */
const PICKING = /^(?:those|these|that|this|an?|one|another|its|their)$/;
/** These do so only before a singular: "the hub", but not "the hubs". */
const PICKING_ONE = /^(?:the|my|our|any|some)$/;
/** A serial number, such as SN7 or sn0042. Words such as "top5", "sha256" and "P99" are none. */
const CODE = /^(?:(?!P\d\d$)\p{Lu}+\d|\p{L}+\d{4})\w*$/u;
/** Words for a place that are no names of the tree. */
const PLACE = /^(?:t?here|(?:sector|cluster)s?(?:-.*)?)$/;
/** The end of a clause. */
const CLAUSE_END = /[,;.?!](?:\s|$)|\s(?:and|then|because)\s|$/i;

/** The first ignored word after the sentence's verb. It may be the name of a target, as in "inspect Mark". */
export function ignoredName(sentence: string, meansTheSame: MeansTheSame): string | undefined {
  return firstIgnored(sentence, wordsIn(sentence).filter(hasContent).slice(1), meansTheSame);
}

/** The first ignored description of some agents, such as "silent" or "that are down". `roles` are nouns for agents too. */
export function ignoredDescription(
  sentence: string,
  roles: readonly string[],
  meansTheSame: MeansTheSame,
): string | undefined {
  const words = wordsIn(sentence);
  const isNoun = (word: Word | undefined): boolean =>
    word !== undefined && (AGENTS.test(word.text) || roleNamed(word, roles) !== undefined);
  const verb = words.find(hasContent);
  const before = words.filter(
    (word, at) => isNoun(words[at + 1]) && hasContent(word) && word !== verb && !isNoun(word),
  );
  const firstNoun = words.findIndex(isNoun);
  if (firstNoun < 0) return undefined;
  const after = words
    .filter(
      ({ text }, at) =>
        (at > firstNoun && DESCRIBING.test(text)) || (isNoun(words[at - 1]) && LOCATING.test(text)),
    )
    .map(({ from }) => ({ from, to: from + sentence.slice(from).search(CLAUSE_END) }))
    .filter(({ from, to }) => wordsIn(sentence.slice(from, to)).some(hasContent));
  const from = sentence.search(AFTERTHOUGHT);
  const last = from < 0 ? [] : [{ from, to: sentence.length }];
  return firstIgnored(sentence, [...before, ...after, ...last], meansTheSame);
}

/** The first ignored word that looks like an agent's key, as in "show the logs of SN7". */
export function ignoredKey(sentence: string, meansTheSame: MeansTheSame): string | undefined {
  const codes = wordsIn(sentence).filter(({ from, to }) => CODE.test(sentence.slice(from, to)));
  return firstIgnored(sentence, codes, meansTheSame);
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

/**
 * The first word for a place other than the `targets`. Next to a role it means only the role's agents in that place, as in
 * "in site-2, pause the sensors". `isName` recognizes the names of the tree.
 */
export function otherPlaceIn(
  sentence: string,
  targets: readonly string[],
  roles: readonly string[],
  isName: (word: string) => boolean,
): string | undefined {
  const place = wordsIn(sentence.replaceAll(/'s\b/g, "")).find((word) => {
    const role = roleNamed(word, roles);
    return role === undefined
      ? PLACE.test(word.text) || isName(word.text)
      : !targets.includes(role);
  });
  return place?.text;
}

/** The first ignored pronoun for several agents. */
export function ignoredPronoun(sentence: string, meansTheSame: MeansTheSame): string | undefined {
  const pronouns = wordsIn(sentence).filter(({ text }) => PRONOUN.test(text));
  return firstIgnored(sentence, pronouns, meansTheSame);
}

function firstIgnored(
  sentence: string,
  spans: readonly Span[],
  meansTheSame: MeansTheSame,
): string | undefined {
  const ignored = spans.find(({ from, to }) =>
    meansTheSame(`${sentence.slice(0, from).trimEnd()}${sentence.slice(to)}`.trim()),
  );
  return ignored && sentence.slice(ignored.from, ignored.to).replace(/^\W+/, "");
}
