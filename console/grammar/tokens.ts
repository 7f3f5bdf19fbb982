/**
 * The tokenizer. It yields lowercase words, and a placeholder (a mark) for each entity, with the value that a command
 * takes for it.
 *
 *   "Don't restart s7/c4 within 10 seconds"  ──▶  do not restart S within D     S = sector-7/cluster-4, D = 10s
 */
import { withAmounts, withRanges } from "./amounts.ts";
import { tableOfWords } from "./families.ts";
import { withPlaces } from "./places.ts";

/**
 * Placeholder kinds, in order: agent, sector or cluster, worker, class, number, duration, share, time of day,
 * quotation, item id, message id, file.
 */
export type Mark = "A" | "S" | "W" | "C" | "N" | "D" | "P" | "H" | "Q" | "I" | "M" | "F";

/** A word or placeholder, with its position in the sentence. */
export interface Token {
  /** A word, a punctuation mark, or a {@link Mark}. */
  readonly word: string;
  /** A placeholder's value; undefined if it is incomplete ("agent 12", but in which cluster?). */
  readonly value?: string | number | undefined;
  /** A placeholder's subtype, such as `cluster`, `hour` or `conflict`. */
  readonly noun?: string | undefined;
  /** Character offsets in the sentence. */
  readonly from: number;
  readonly to: number;
}

/** The `noun` of a word that is capitalized like a name. */
export const NAME = "name";

/** The `noun` of a word that is rare in the training data. */
export const RARE = "rare";

/** Longer sentences are not read. */
export const LONGEST = 1000;

/** Normalizes quotes, dashes and whitespace. */
export function tidied(sentence: string): string {
  return sentence
    .normalize("NFKC")
    .replaceAll(/[“”„«»]/g, '"')
    .replaceAll(/[‘’‚]/g, "'")
    .replaceAll(/[–—]/g, "-")
    .replaceAll(/\s+/g, " ")
    .trim();
}

/** The words and placeholders of tokens, separated by spaces. */
export function textOf(tokens: readonly Token[]): string {
  return tokens.map(({ word }) => word).join(" ");
}

/** Tokenizes a {@link tidied} sentence. `spell` corrects typos. */
export function tokensOf(sentence: string, spell: (word: string) => string): readonly Token[] {
  return withRanges(withPlaces(withAmounts(plainTokensOf(sentence, spell))));
}

/** The first stage of {@link tokensOf}, in which spoken amounts and places are still words. */
export function plainTokensOf(sentence: string, spell: (word: string) => string): readonly Token[] {
  return scan(sentence).flatMap((token) => spoken(token, spell));
}

const ADDRESS = String.raw`(?:sector|sec|s)[-_ ]?\d+[/_-]?(?:cluster|cl|c)[-_ ]?\d+(?:[/_-]?(?:agent|ag|a)[-_ ]?\d+)?`;
/** The pattern for each kind of token. The first match wins. */
const SHAPES: readonly (readonly [kind: string, pattern: RegExp])[] = [
  ["Q", /\{.*\}|\[.*\]/y],
  ["Q", /"[^"]+"|`[^`]+`|(?<!\w)'(?:[^']|(?<=\w)'(?=\w))+'(?!\w)/y],
  ["M", /(?:sector-\d+\/cluster-\d+\/agent-\d+|outside|spawned-\d+|orchestrator)#\d+/iy],
  [
    "I",
    /(?:review-)?conflict-\w[\w-]*|review-[\w-]*\d[\w-]*|threat-\d+|fork-\d+|s-[0-9a-f]{12}(?!\w)/iy,
  ],
  ["R", /\d+\.\.\d+/y],
  // IPv4 addresses.
  ["I", /\d{1,3}(?:\.\d{1,3}){3}(?![\w.]*\w)/y],
  ["F", /(?<![\w/.-])(?:~|\.{1,2})?\/[\w.@~+-][\w.@~+:/-]*(?<![.:])/y],
  ["F", /\.?\w[\w./:-]*\.(?:mesh|json|[cm]?[jt]s)(?!\w)/y],
  [
    "place",
    new RegExp(String.raw`${ADDRESS}(?![\w-])|\d{1,3}([-/])\d{1,3}(?:\1\d{1,3})?(?![\w/-])`, "iy"),
  ],
  ["H", /\d{1,2}:\d\d(?::\d\d)?(?!\d)/y],
  ["N", /\d+(?:,\d{3})*(?:\.\d+)?/y],
  ["own", /(?<=[\d"])'s(?!\w)/y],
  ["word", /[\p{L}_][\p{L}\d_]*(?:'\p{L}+)?/uy],
  ["stop", /->|[.,;:!?()>%#&-]/y],
];

function scan(sentence: string): readonly Token[] {
  const tokens: Token[] = [];
  for (let from = 0; from < sentence.length;) {
    let to = from + 1;
    if (sentence[from] === " ") {
      from = to;
      continue;
    }
    for (const [kind, pattern] of SHAPES) {
      pattern.lastIndex = from;
      const written = pattern.exec(sentence)?.[0];
      if (written === undefined) continue;
      to = from + written.length;
      const token = scanned(kind, written, from, sentence);
      if (token !== undefined) tokens.push(token);
      break;
    }
    from = to;
  }
  return tokens;
}

function scanned(kind: string, written: string, from: number, sentence: string): Token | undefined {
  const to = from + written.length;
  const low = written.toLowerCase();
  if (kind === "own") return undefined;
  if (kind === "place") return { from, to, word: low, noun: kind };
  // Split constants such as DATA_CONTRADICTION into words.
  if (/^(?!CLASS_)[A-Z]+(?:_[A-Z]+)+$/.test(written))
    return { from, to, word: low.replaceAll("_", " "), noun: kind };
  if (kind === "word") {
    const isName = /^[A-Z][a-z]/.test(written) && /[\w,;] $/.test(sentence.slice(0, from));
    return { from, to, word: low, noun: isName ? NAME : kind };
  }
  if (written === "&") return { from, to, word: "and" };
  // A hyphen within a word splits it, as a space would.
  if (kind === "stop")
    return /^-$/.test(written) && /\S-\S/.test(sentence.slice(Math.max(0, from - 1), from + 2))
      ? undefined
      : { from, to, word: written };
  if (kind === "N") {
    const value = Number(written.replaceAll(",", ""));
    return { from, to, word: value < 1 && value > 0 ? "P" : kind, value };
  }
  if (kind === "Q") {
    const isJson = /^[{[]/.test(written);
    const value = isJson ? written : written.slice(1, -1);
    return { from, to, word: kind, value, noun: isJson ? "json" : "text" };
  }
  if (kind === "I")
    return { from, to, word: kind, value: low, noun: /^[a-z]+/.exec(low)?.[0] ?? "item" };
  const ending = /\.(\w+)$/.exec(low)?.[1] ?? "folder";
  return { from, to, word: kind, value: written, noun: kind === "F" ? ending : undefined };
}

/** Abbreviations and contractions, with their expansions. */
const SHORT = tableOfWords(
  "dont=do not,cant=can not,cannot=can not,wont=will not,didnt=did not,doesnt=does not,isnt=is not," +
    "arent=are not,wasnt=was not,shouldnt=should not,couldnt=could not,wouldnt=would not,havent=have not," +
    "hasnt=has not,whats=what is,hows=how is,whos=who is,wheres=where is,whys=why is,thats=that is," +
    "theres=there is,im=i am,ive=i have,id=i would,ill=i will,youre=you are,theyre=they are,lets=let us," +
    "pls=please,plz=please,u=you,gimme=give me,wanna=want to,gonna=going to,gotta=got to,lemme=let me,abt=about," +
    "rn=right now,atm=at the moment,thru=through,em=them,ppl=people,msg=message,msgs=messages,cmd=command," +
    "cmds=commands,ops=operations,op=operation,prio=priority,yeah=yes,yep=yes,nope=no,nah=no,til=until," +
    "till=until,cuz=because,coz=because,info=information,stat=status,fourty=forty,ninty=ninety,aint=is not," +
    "dlq=dead letter queue,dlqs=dead letter queues,p50=percentile,p75=percentile,p90=percentile," +
    "p95=percentile,p99=percentile,p999=percentile",
);
const ENDINGS: Readonly<Record<string, string>> = {
  "n't": "not",
  "'re": "are",
  "'ve": "have",
  "'ll": "will",
  "'d": "would",
  "'m": "am",
};
/** After these words "'s" means "is"; after others it is possessive. */
const PRONOUN =
  /^(?:what|who|where|when|why|how|that|it|there|here|he|she|everything|nobody|anything|something|everyone)$/;

/** Expands contractions and abbreviations: `don't` becomes two tokens. */
function spoken(token: Token, spell: (word: string) => string): readonly Token[] {
  const { word, noun, from, to } = token;
  if (noun !== "word" && noun !== NAME) return [token];
  const parts = (words: string): readonly Token[] =>
    (words.includes(" ") ? words.split(" ") : [words]).map((part) =>
      noun === NAME ? { from, to, word: part, noun } : { from, to, word: part },
    );
  const short = SHORT.get(word.replace("'", ""));
  if (short !== undefined && word !== "i'll" && word !== "we'll") return parts(short);
  if (!word.includes("'")) return parts(spell(word));
  const [, stem = word, ending = ""] = /^(.+?)(n't|'[a-z]+)$/.exec(word) ?? [];
  if (ending === "'s") {
    if (stem === "let") return parts("let us");
    return parts(PRONOUN.test(stem) ? `${stem} is` : spell(stem));
  }
  if (ending in ENDINGS)
    return parts(`${{ ca: "can", wo: "will", sha: "shall" }[stem] ?? stem} ${ENDINGS[ending]}`);
  return parts(spell(word));
}
