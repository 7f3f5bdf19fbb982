/** Parses spoken numbers, durations and shares. */
import type { Token } from "./tokens.ts";

const ONES = (
  "zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen fifteen sixteen " +
  "seventeen eighteen nineteen"
).split(" ");
const TENS = "twenty thirty forty fifty sixty seventy eighty ninety".split(" ");
const SCALES: ReadonlyMap<string, number> = new Map([
  ["couple", 2],
  ["dozen", 12],
  ["hundred", 100],
  ["k", 1_000],
  ["thousand", 1_000],
  ["million", 1_000_000],
]);
const UNITS: readonly (readonly [ms: number, noun: string, names: RegExp])[] = [
  [1, "millisecond", /^(?:ms|msecs?|millis?|milliseconds?)$/],
  [1_000, "second", /^(?:s|secs?|seconds?)$/],
  [60_000, "minute", /^(?:m|mins?|minutes?)$/],
  [3_600_000, "hour", /^(?:h|hrs?|hours?)$/],
  [86_400_000, "day", /^(?:d|days?)$/],
  [604_800_000, "week", /^weeks?$/],
];
/** "One" is a number only after these words or before a counted noun, not in `which one`. */
const NUMBERED =
  /^(?:sector|cluster|agent|worker|thread|threat|fork|priority|number|no|letter|entry|level|seed|#)$/;
const COUNTED =
  /^(?:ms|milli.*|secs?|seconds?|mins?|minutes?|hours?|days?|percent|hundred|thousand|level)$/;
const ORDINALS = (
  "first second third fourth fifth sixth seventh eighth ninth tenth eleventh twelfth thirteenth fourteenth " +
  "fifteenth sixteenth seventeenth eighteenth nineteenth twentieth"
).split(" ");

/** The number of an ordinal word such as `seventh`; undefined for other words. */
export function rankOf(word: string | undefined): number | undefined {
  const rank = ORDINALS.indexOf(word ?? "") + 1;
  if (rank > 0) return rank;
  return word === "thirtieth" ? 30 : undefined;
}

/** Replaces numbers, durations and shares with placeholder tokens. */
export function withAmounts(tokens: readonly Token[]): readonly Token[] {
  return shares(durations(numbers(tokens)));
}

/** Replaces a range such as `1 to 500` with one placeholder token. */
export function withRanges(tokens: readonly Token[]): readonly Token[] {
  return replaced(tokens, (at) => {
    const [first, way, last] = tokens.slice(at, at + 3);
    const isRange = first.word === "N" && last?.word === "N" && RANGING.test(way.word);
    const value = `${first.value}..${last?.value}`;
    return isRange ? { token: { word: "R", value }, length: 3 } : undefined;
  });
}

const RANGING = /^(?:to|until|through)$/;

/** Replaces each run of tokens that `read` recognizes with the token it returns. */
export function replaced(
  tokens: readonly Token[],
  read: (
    at: number,
  ) => { readonly token: Omit<Token, "from" | "to">; readonly length: number } | undefined,
): readonly Token[] {
  const written: Token[] = [];
  for (let at = 0; at < tokens.length;) {
    const found = read(at);
    if (found === undefined) written.push(tokens[at]);
    else
      written.push({
        ...found.token,
        from: tokens[at].from,
        to: tokens[at + found.length - 1].to,
      });
    at += found?.length ?? 1;
  }
  return written;
}

function numbers(tokens: readonly Token[]): readonly Token[] {
  return replaced(tokens, (at) => {
    const found = numberAt(tokens, at);
    return found && { token: { word: "N", value: found.value }, length: found.length };
  });
}

/** Parses the number that starts at a token. "Seventy two two" is 72 followed by 2. */
function numberAt(
  tokens: readonly Token[],
  start: number,
): { readonly value: number; readonly length: number } | undefined {
  const word = (at: number): string => tokens[at]?.word ?? "";
  const isScale = (at: number): boolean => SCALES.has(word(at));
  let at = start;
  let total = 0;
  let part: number | undefined;
  // The smallest place value read so far. Only smaller ones may follow.
  let least = Number.POSITIVE_INFINITY;
  if (word(at) === "N") {
    part = tokens[at++].value as number;
    least = 0;
  } else if (/^(?:an?|half)$/.test(word(at)) && (isScale(at + 1) || word(at + 2) === "dozen")) {
    const isHalf = word(at) === "half";
    at += isHalf && !isScale(at + 1) ? 2 : 1;
    part = isHalf ? 0.5 : 1;
    least = 0;
  } else if (word(at) === "one" && !NUMBERED.test(word(at - 1)) && !COUNTED.test(word(at + 1)))
    return undefined;
  for (; at < tokens.length; at++) {
    const [one, ten] = [ONES.indexOf(word(at)), TENS.indexOf(word(at))];
    const scale = SCALES.get(word(at));
    if (ten >= 0 && least > 10) {
      part = (part ?? 0) + (ten + 2) * 10;
      least = 10;
    } else if (one >= 0 && (one < 10 ? least > 1 : least > 10)) {
      part = (part ?? 0) + one;
      least = 1;
    } else if (scale !== undefined && part !== undefined) {
      part *= scale;
      least = scale;
      if (scale >= 1_000) {
        total += part;
        part = 0;
      }
    } else if (word(at) !== "and" || least < 100 || !isUnit(word(at + 1)) || least > 1e6) break;
  }
  return part === undefined ? undefined : { value: total + part, length: at - start };
}

const isUnit = (word: string): boolean => ONES.includes(word) || TENS.includes(word);

/** Words that imply a count of one before a unit: `an hour`, `the last day`. */
const ONCE = /^(?:an?|one|last|past|every|each|per|previous)$/;
/** Words that can follow "a second" when it is a duration. Otherwise it is an ordinal: `a second copy`. */
const AFTER_A_TIME =
  /^(?:|[.,;:!?()-]|from|after|of|later|now|at|to|for|is|i|and|in|or|should|will|before|apart|please)$/;

function durations(tokens: readonly Token[]): readonly Token[] {
  const word = (at: number): string => tokens[at]?.word ?? "";
  const unit = (at: number) => UNITS.find(([, , names]) => names.test(word(at)));
  const made = (count: number, [ms, noun]: (typeof UNITS)[number], length: number) => ({
    token: { word: "D", value: written(count * ms), noun },
    length,
  });
  return replaced(tokens, (at) => {
    const next = unit(at + 1);
    const isHalfMore = word(at + 2) === "and" && word(at + 3) === "a" && word(at + 4) === "half";
    if (word(at) === "N" && next !== undefined)
      return made(Number(tokens[at].value) + (isHalfMore ? 0.5 : 0), next, isHalfMore ? 5 : 2);
    const isPart = /^(?:half|quarter)$/.test(word(at));
    const article = word(at + 1) === "of" ? at + 2 : at + 1;
    const partly = isPart && /^an?$/.test(word(article)) ? unit(article + 1) : undefined;
    if (partly !== undefined)
      return made(word(at) === "half" ? 0.5 : 0.25, partly, article + 2 - at);
    const isTime =
      next !== undefined &&
      word(at + 1).length > 2 &&
      (next[1] !== "second" || !/^an?$/.test(word(at)) || AFTER_A_TIME.test(word(at + 2)));
    if (/^(?:an?|one)$/.test(word(at)) && isTime)
      return isHalfMore ? made(1.5, next, 5) : made(1, next, 2);
    // Keep the preceding word ("last", "every"), which means more than the count.
    const own = ONCE.test(word(at - 1)) && !/^an?$/.test(word(at - 1)) ? unit(at) : undefined;
    return own !== undefined && word(at).length > 2 ? made(1, own, 1) : undefined;
  });
}

/** Formats a duration in the largest unit that divides it. */
function written(ms: number): string {
  const units = [
    [3_600_000, "h"],
    [60_000, "m"],
    [1_000, "s"],
  ] as const;
  const [size, name] = units.find(([unit]) => ms >= unit && ms % unit === 0) ?? [1, "ms"];
  return `${Math.round(ms / size)}${name}`;
}

const PARTS: readonly (readonly [RegExp, number])[] = [
  [/^(?:%|percent|pct)$/, 100],
  [/^tenths?$/, 10],
  [/^quarters?$/, 4],
  [/^thirds?$/, 3],
];

function shares(tokens: readonly Token[]): readonly Token[] {
  const word = (at: number): string => tokens[at]?.word ?? "";
  return replaced(tokens, (at) => {
    const share = (value: number, length: number) => ({
      token: { word: "P", value: Math.round(value * 1_000) / 1_000 },
      length,
    });
    if (word(at) === "half" && /^(?:of|the|its?)$/.test(word(at + 1))) return share(0.5, 1);
    if (word(at) !== "N") return undefined;
    const value = Number(tokens[at].value);
    if (word(at + 1) === "per" && word(at + 2) === "cent") return share(value / 100, 3);
    const [, whole] = PARTS.find(([names]) => names.test(word(at + 1))) ?? [];
    if (whole !== undefined)
      return share(whole === 3 ? Math.round((value / 3) * 100) / 100 : value / whole, 2);
    const of = word(at + 1) === "out" ? at + 3 : at + 2;
    const isOf = /^(?:in|of)$/.test(word(of - 1)) && word(of) === "N";
    const all = isOf ? Number(tokens[of].value) : 0;
    return (all === 100 || all === 10) && value <= all
      ? share(value / all, of + 1 - at)
      : undefined;
  });
}
