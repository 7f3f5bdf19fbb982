/**
 * Checks that a change request is understood in full. Any leftover may alter its meaning: a word never seen with this
 * command, an address that is in no argument, or a number next to unusual words. In "the disks are full, freeze
 * everything on node-2 for the night", the first clause is a remark and the whole second clause has to be understood.
 */

import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { familiesOf, stemOf } from "./families.ts";
import { addTo, type Repertoire } from "./repertoire.ts";
import type { Said } from "./slots.ts";
import type { Token } from "./tokens.ts";
import type { TrainingExample } from "./training-examples.ts";

/** Minimum occurrences with a command for a word, or a family, to count as part of its wording. */
const OFTEN = 2;
const AKIN = 10;
/** A word seen with this many commands is accepted with any. */
const WIDELY = 8;
/** Key of the words accepted with any command. */
const ANY = "";

/** Tokens that separate a remark from the request. */
const BREAK = /^(?:[.,;:!?()-]|because|since|while|therefore|hence|thus)$/;
/** Words of manner, accepted with any command. */
const HOW = new RegExp(
  "^(?:am|able|appreciate|afraid|very|exactly|precisely|quite|really|simply|finally|quickly|instant|instantly|" +
    "single|urgently|rather|same|own)$",
);
/** Words that reverse or alter most commands and are usual in only a few: "stop avoiding", "without a file". */
const TURNING = /^(?:stop|finish|end|after|befor|until|without|second)$/;
/** Time words, which are never part of a command's wording but may appear in a remark. */
const WHEN = new RegExp(
  "^(?:tonight|tomorrow|later|soon|noon|midnight|evenings?|mornings?|nights?|overnight|weekends?|hourly|daily|" +
    "nightly|weekly|monthly|yearly|(?:mon|tues|wednes|thurs|fri|satur|sun)days?|am|pm|o'clock)$",
);
const MARK = /^[A-Z]$/;
const PLACE = /^[ASWC]$/;
const AMOUNT = /^[NDPR]$/;

/** The probability that the tokens alone have a meaning. */
export type Likelihood = (tokens: readonly Token[], meaning: string) => number;

/** Learns the usual wording of each change request. By meaning: the accepted word features. */
export function learnWording(
  trainingExamples: readonly TrainingExample[],
  likelihood: Likelihood,
): Repertoire {
  const times = new Map<string, Map<string, number>>();
  for (const { tokens, mood, meaning, roles, texts } of trainingExamples) {
    if (mood !== "order") continue;
    const isText = (at: number): boolean =>
      texts.some(({ first, last }) => at >= first && at <= last);
    const said = {
      tokens: tokens.filter((_, at) => !isText(at)),
      used: new Set([...roles.keys()].map((at) => tokens[at])),
    };
    const own = getOrCreate(times, meaning, () => new Map<string, number>());
    const order = orderIn(said, meaning, likelihood);
    const signs = order.flatMap((token) =>
      said.used.has(token) ? besideAmount(said, token) : signsOf(token),
    );
    for (const sign of new Set(signs)) own.set(sign, (own.get(sign) ?? 0) + 1);
  }
  const widely = new Map<string, number>();
  for (const own of times.values())
    for (const sign of own.keys()) widely.set(sign, (widely.get(sign) ?? 0) + 1);
  const said: Repertoire = {};
  const isAny = (sign: string): boolean =>
    /^(?:\w|[<>]D)/.test(sign) && !TURNING.test(sign) && (widely.get(sign) ?? 0) >= WIDELY;
  for (const sign of widely.keys()) if (isAny(sign)) addTo(said, ANY, sign);
  for (const [meaning, own] of times)
    for (const [sign, count] of own)
      if (count >= leastOf(sign) && !isAny(sign)) addTo(said, meaning, sign);
  return said;
}

/** Whether the request contains something that is neither usual wording nor an argument. */
export function isCut(
  said: Said,
  meaning: string,
  wording: Repertoire,
  likelihood: Likelihood,
): boolean {
  const any = new Set(wording[ANY]);
  const own = new Set(wording[meaning]);
  const values = new Set([...said.used].map(({ value }) => value));
  const isKnown = (sign: string): boolean => any.has(sign) || own.has(sign);
  // An amount may follow a word specific to this command: "act half a second from now".
  const isUsual = (sign: string): boolean =>
    isKnown(sign) || (sign.startsWith("<D") && own.has(sign.slice(3)));
  const order = orderIn(said, meaning, likelihood);
  // "Freeze everything. Sector 9 must run on."
  const isAll = order.some(({ word }) => familiesOf(word).includes("everyone"));
  const last = said.tokens.indexOf(order[order.length - 1]);
  if (
    isAll &&
    said.tokens.slice(last + 1).some((token) => PLACE.test(token.word) && said.used.has(token))
  )
    return true;
  return order.some((token) => {
    if (said.used.has(token)) return !besideAmount(said, token).every(isUsual);
    if (MARK.test(token.word)) return !values.has(token.value);
    return !HOW.test(token.word) && !signsOf(token).some(isKnown);
  });
}

/** A word's features: its stem and its families. */
const signsOf = ({ word }: Token): readonly string[] =>
  MARK.test(word) || WHEN.test(word)
    ? []
    : [stemOf(word), ...familiesOf(word).map((name) => `~${name}`)];

/** An amount's features are its neighbours: "by 100" differs from "to 100", and "100 times" from "100 agents". */
function besideAmount({ tokens, used }: Said, token: Token): readonly string[] {
  if (!AMOUNT.test(token.word)) return [];
  const at = tokens.indexOf(token);
  const sign = (side: string, next: Token | undefined): readonly string[] =>
    next === undefined || !/^\w/.test(next.word) || (used.has(next) && !MARK.test(next.word))
      ? []
      : [`${side}${token.word} ${stemOf(next.word)}`];
  return [...sign("<", tokens[at - 1]), ...sign(">", tokens[at + 1])];
}

const leastOf = (sign: string): number =>
  sign.startsWith("~") ? AKIN : /^\w/.test(sign) ? OFTEN : 1;

/** The words of the clause that contains the request. */
function orderIn(
  { tokens, used }: Said,
  meaning: string,
  likelihood: Likelihood,
): readonly Token[] {
  const clauses: Token[][] = [[]];
  // "While" does not start a clause in "in a while".
  for (const [at, token] of tokens.entries())
    if (!used.has(token) && BREAK.test(token.word) && tokens[at - 1]?.word !== "a")
      clauses.push([]);
    else if (/^\p{L}/u.test(token.word)) clauses.at(-1)?.push(token);
  const said = clauses.filter((clause) => clause.length > 0);
  if (said.length < 2) return said[0] ?? [];
  const shares = said.map((clause) => likelihood(clause, meaning));
  return said[shares.indexOf(Math.max(...shares))];
}
