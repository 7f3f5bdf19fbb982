/** Feature extraction for the classifiers: word stems, their synonym families, and word order. */
import { FILLERS, familiesOf, kinAt, stemOf, tableOfWords } from "./families.ts";
import { NAME, RARE, type Token } from "./tokens.ts";

const isStop = (word: string): boolean => /^[^\w]/.test(word);

/** Drops a final full stop or exclamation mark, which users write inconsistently. */
const ended = (tokens: readonly Token[]): readonly Token[] =>
  /^[.!]$/.test(tokens.at(-1)?.word ?? "") ? tokens.slice(0, -1) : tokens;

/** Features for a sentence's meaning: words, word pairs, families, and the first word of each clause. */
export function gistOf(tokens: readonly Token[]): readonly string[] {
  const said = ended(tokens).filter(({ word }) => !FILLERS.has(word));
  const words = said.map(({ word }) => stemOf(word));
  const features = new Set<string>();
  const plain = words.filter((word) => !isStop(word));
  for (const { noun, word } of said)
    if (noun !== undefined && /^[A-Z]$/.test(word)) features.add(`${word}:${noun}`);
  plain.forEach((word, at) => {
    features.add(word);
    features.add(`${plain[at - 1] ?? "^"} ${word}`);
    if (at > 1) features.add(`${plain[at - 2]} _ ${word}`);
    for (const { name, length } of kinAt(plain, at)) {
      features.add(`~${name}`);
      features.add(`~${name} ${plain[at + length] ?? "$"}`);
      features.add(`${plain[at - 1] ?? "^"} ~${name}`);
      for (const { name: next } of kinAt(plain, at + length)) features.add(`~${name} ~${next}`);
    }
  });
  features.add(`${plain.at(-1)} $`);
  words.forEach((word, at) => {
    if (!isStop(word) && (at === 0 || isStop(words[at - 1]))) features.add(`^${word}`);
  });
  return [...features];
}

/** Features for choosing option values: words, bigrams and families only. */
export function signsOf(tokens: readonly Token[]): readonly string[] {
  const words = tokens
    .map(({ word }) => stemOf(word))
    .filter((word) => !FILLERS.has(word) && !isStop(word));
  const signs = new Set<string>();
  for (const { word, noun } of tokens)
    if (noun !== undefined && /^[A-Z]$/.test(word)) signs.add(`${word}:${noun}`);
  words.forEach((word, at) => {
    signs.add(word);
    signs.add(`${word} ${words[at + 1] ?? "$"}`);
    for (const { name } of kinAt(words, at)) signs.add(`~${name}`);
  });
  return [...signs];
}

/** Families of action verbs. */
const ACTION_VERBS = new Set(
  (
    "heal restart kill freeze thaw avoid allow trip reset discard release approve deny comment backup undo add " +
    "remove delegate ask tell broadcast sync cascade scatter reassign renew revoke invite offboard kickout " +
    "reload fork lift shutdown"
  ).split(" "),
);

const NAMED = "NAME";

/** A word as the mood classifier sees it: action verbs are reduced to their grammatical form. */
function formOf({ word, noun }: Token): string {
  if (noun === RARE) return "RARE";
  if (noun === NAME) return NAMED;
  if (!familiesOf(word).some((family) => ACTION_VERBS.has(family))) return word;
  if (/ing$/.test(word)) return "DOING";
  if (/(?:ed|en|froze|undid|sent|told|shot|done|undone)$/.test(word)) return "DONE";
  return /[^s]s$/.test(word) ? "DOES" : "DO";
}

const BREAK = /^(?:[.,;:!?()-]|and|but|so|then|or)$/;
const ACTION_FORM = /^(?:DO|DONE|DOING|DOES)$/;

/**
 * Function words by their effect on a command: its subject, modality, tense, negation, reported speech or condition.
 */
const PARTS = tableOfWords(
  "i we me us=ME,you=YOU," +
    "he she they somebody someone nobody everybody anyone anybody everyone people who whoever it him them " +
    "others=THEY," +
    "would could should might may must shall will can=MAY," +
    "not never no neither nor without instead hardly nothing none stop refuse=NOT," +
    "was were had did has have been be is are am being got get gets do does=IS," +
    "if when unless once until before after whenever while whether provided assuming because since than as=IF," +
    "want need wish like let make sure=WANT," +
    "say says said told wrote reads thinks think asked asks tell believe suggests suggested hear heard=SAY," +
    "tomorrow tonight yesterday later soon monday tuesday wednesday thursday friday saturday sunday next last " +
    "ago week month year already=LATER," +
    "please now just go ahead ok okay yes kindly immediately right away again the a an his her my our their this " +
    "that these those your its any every each some all of in on at for to with by from about against=," +
    "what why how where which=HOW",
);

function partOf(token: Token): string {
  if (/^[A-Z]$/.test(token.word)) return "MARK";
  const form = formOf(token);
  return PARTS.get(token.word) ?? (form === NAMED ? "THEY" : ACTION_FORM.test(form) ? form : "x");
}

/**
 * Features from the outline of each clause, up to its action verb:
 *
 *   "I would never restart it, heal it"  ──▶  ME MAY NOT DO, DO
 */
function outlined(tokens: readonly Token[]): readonly string[] {
  const outlines: string[] = [];
  const features = new Set<string>();
  let start = 0;
  for (let end = 0; end <= tokens.length; end++) {
    if (end < tokens.length && !BREAK.test(tokens[end].word)) continue;
    const parts = tokens
      .slice(start, end)
      .map(partOf)
      .filter((part, at, all) => part !== "" && part !== all[at - 1]);
    const verbAt = parts.findIndex((part) => ACTION_FORM.test(part));
    const outline = parts.slice(0, verbAt < 0 ? 3 : verbAt + 1).join(" ");
    features.add(`(${outline}`);
    features.add(`${tokens[start - 1]?.word ?? "^"} (${outline}`);
    if (verbAt >= 0) {
      features.add(`(${outline} > ${parts[verbAt + 1] ?? "$"}`);
      outlines.push(outline);
    }
    start = end + 1;
  }
  for (let at = 0; at <= outlines.length; at++)
    features.add(`(${outlines[at - 1] ?? "^"}) (${outlines[at] ?? "$"})`);
  const isOrder = outlines.includes("DO");
  for (const part of new Set(tokens.map(partOf))) features.add(`${part} (${isOrder}`);
  return [...features];
}

/** Features for the mood (request, question, report or hypothesis): the function words around the action verb. */
export function moodOf(tokens: readonly Token[]): readonly string[] {
  const said = ended(tokens);
  const words = said.map(formOf);
  const features = new Set(outlined(said));
  const framed = ["^", "^", ...words, "$", "$"];
  for (let at = 1; at < framed.length - 1; at++) {
    features.add(framed[at]);
    features.add(`${framed[at]} ${framed[at + 1]}`);
    features.add(`${framed[at - 1]} ${framed[at]} ${framed[at + 1]}`);
  }
  features.add(`first ${words[0]} ${words[1]}`);
  features.add(`last ${words.at(-1)}`);
  return [...features].map((feature) => `?${feature}`);
}

/** Too common to name a value. */
const COMMON = /^(?:agent|now|all|none|default|last)$/;

/** Whether the sentence spells out a value's name: `DATA_CONTRADICTION` in "data contradictions". */
export function isNamed(value: string, signs: readonly string[]): boolean {
  const words = /^"([A-Za-z_-]+)"$/.exec(value)?.[1].toLowerCase().split(/[_-]/).map(stemOf) ?? [];
  if (words.length === 0 || words.some((word) => COMMON.test(word))) return false;
  return words.every((word) => signs.includes(word));
}

/** The kind of a token: its placeholder letter, or "word". */
export function kindOf({ word }: Token): string {
  return /^[A-Z]$/.test(word) ? word : "word";
}

const stemAt = (tokens: readonly Token[], at: number): string =>
  tokens[at] === undefined ? (at < 0 ? "^" : "$") : stemOf(tokens[at].word);

/** Each feature twice: shared by all meanings, and specific to this one. */
function withMeaning(
  prefix: string,
  meaning: string,
  features: readonly string[],
): readonly string[] {
  const shared = `${prefix} `;
  const specific = `${shared}${meaning} `;
  const both: string[] = [];
  for (const feature of features) both.push(shared + feature, specific + feature);
  return both;
}

/** Features for deciding which parameter the token at `at` fills. */
export function contextOf(
  tokens: readonly Token[],
  at: number,
  meaning: string,
): readonly string[] {
  const token = tokens[at];
  const kind = kindOf(token);
  const near: string[] = [`self ${stemAt(tokens, at)} ${token.noun ?? ""}`];
  if (familiesOf(token.word).length > 0) near.push("in a family");
  if (token.noun === NAME) near.push("as a name");
  if (token.noun === RARE) near.push("rare");
  for (const step of [-3, -2, -1, 1, 2, 3]) {
    const other = stemAt(tokens, at + step);
    near.push(`${step} ${other}`);
    for (const family of familiesOf(other)) near.push(`${step} ~${family}`);
  }
  near.push(`-2-1 ${stemAt(tokens, at - 2)} ${stemAt(tokens, at - 1)}`);
  near.push(`+1+2 ${stemAt(tokens, at + 1)} ${stemAt(tokens, at + 2)}`);
  near.push(`-1+1 ${stemAt(tokens, at - 1)} ${stemAt(tokens, at + 1)}`);
  const same = tokens
    .map((other, where) => (kindOf(other) === kind ? where : -1))
    .filter((where) => where >= 0);
  if (kind !== "word") {
    near.push(`nth ${same.indexOf(at)} of ${same.length}`);
    for (const [where, other] of tokens.entries())
      if (where !== at && /^[A-Z]$/.test(other.word))
        near.push(`with ${other.word} ${where < at ? "before" : "after"}`);
  }
  return [...withMeaning(kind, meaning, near), `${kind} ${meaning}`];
}

/** Features for choosing the implied value of the parameter `name`. */
export function chosenBy(
  signs: readonly string[],
  meaning: string,
  name: string,
): readonly string[] {
  return [`${name} ${meaning}`, ...signs.map((sign) => `${name} ${sign}`)];
}

/** Features for deciding whether free text starts at the token at `at`. */
export function startOf(tokens: readonly Token[], at: number, meaning: string): readonly string[] {
  const near = [-4, -3, -2, -1, 0, 1].map((step) => `${step} ${stemAt(tokens, at + step)}`);
  near.push(
    `-2-1 ${stemAt(tokens, at - 2)} ${stemAt(tokens, at - 1)}`,
    `-1+0 ${stemAt(tokens, at - 1)} ${stemAt(tokens, at)}`,
    `-3-2-1 ${stemAt(tokens, at - 3)} ${stemAt(tokens, at - 2)} ${stemAt(tokens, at - 1)}`,
    `mark before ${tokens.slice(0, at).some(({ word: one }) => /^[ASWC]$/.test(one))}`,
    `colon ahead ${tokens.slice(at).some(({ word: one }) => one === ":")}`,
    `colon behind ${tokens.slice(0, at).some(({ word: one }) => one === ":")}`,
    `at ${Math.min(at, 8)}`,
  );
  return withMeaning("s", meaning, near);
}

/** Features for deciding whether free text ends at the token at `at`. */
export function endOf(tokens: readonly Token[], at: number, meaning: string): readonly string[] {
  const near = [-1, 0, 1, 2, 3, 4].map((step) => `${step} ${stemAt(tokens, at + step)}`);
  near.push(
    `+1+2 ${stemAt(tokens, at + 1)} ${stemAt(tokens, at + 2)}`,
    `left ${Math.min(tokens.length - at, 8)}`,
    `mark ahead ${tokens.slice(at + 1).some(({ word: one }) => /^[ASWCDP]$/.test(one))}`,
  );
  return withMeaning("e", meaning, near);
}
