/**
 * Rules that stop a sentence from counting as a command: it is retracted, is conditional, makes an exception, or only
 * reports what happened. The classifiers learn most of this; these patterns cover the unambiguous cases.
 */
import { familiesOf } from "./families.ts";
import type { Said } from "./slots.ts";
import { RARE, type Token, textOf, tidied } from "./tokens.ts";

const OFF = new RegExp(
  String.raw`\b(?:(?<!not )(?:kidding|joking)|never ?mind|forget it|no,? wait|scratch that|wrong window)` +
    String.raw`\b(?!,? (?:and|so|just)\b)|` +
    String.raw`\bunless\b|\bprovided (?:that|the)\b|\bassuming\b|\b(?:wants?|likes?) (?:me|us) to\b`,
  "i",
);
const COURTESIES =
  "you'd|you (?:don't|do not|would|could|can|please|like|want|wouldn't|may)|" +
  "(?:it|that)(?:'s| is) (?:not|no|ok|possible|all)|possible|i may|need be|necessary";
/** A condition, and not a courtesy: "if you don't mind". */
const IF = new RegExp(
  String.raw`(?<!\b(?:appreciate (?:it|that)|grateful|glad|happy|nice) )\bif (?!${COURTESIES})|` +
    // "Should it hang, restart it", "when it is back, let it go"; not "once more", nor "when you have a minute".
    String.raw`(?:^|[.,;:] )should (?!i\b|we\b|you\b)[^?]*,|` +
    String.raw`^(?:when(?:ever)?|once|as soon as) (?!more\b|again\b|and\b|you\b|possible\b|convenient\b)[^?]*,`,
  "i",
);
/** Commands for which a condition is part of the request: `ask agent 3 if it is ready`, `take it back if it fails`. */
const SPEAKING = /^(?:tell|ask|broadcast|delegate|pipeline|reload)$/;

/** Whether a sentence retracts its request or makes it conditional. */
export function isCancelled(
  sentence: string,
  { command, changes }: { readonly command: string | null; readonly changes: boolean },
): boolean {
  const spoken = withoutQuotations(sentence);
  return OFF.test(spoken) || (changes && !SPEAKING.test(command ?? "") && IF.test(spoken));
}

function withoutQuotations(sentence: string): string {
  return sentence.replaceAll(/"[^"]*"|(?<!\w)'(?:[^']|(?<=\w)'(?=\w))*'(?!\w)|\{.*\}/g, "");
}

const FORBIDDING = new RegExp(
  String.raw`n't\b|\b(?:no|not|never|nobody|none|nothing|neither|nor|cannot|without|except|excluding|but|instead|` +
    String.raw`(?:do|ca|wo|should|must|would)nt|other than|rather than|apart from|refrain|forbid\w*|prohibit\w*|` +
    String.raw`disallow\w*|banned|prevent|cancel|abort|skip|spare|alone|untouched|off.limits|hold off|hands off|` +
    String.raw`bad idea|out of the question|(?:avoid|stop|quit|cease) (?:\w+ing|an?|any|the)|from \w+ing)\b`,
  "i",
);

/**
 * Whether a sentence may rule an action out. Which action is not worked out: after such a sentence no change is
 * suggested at all, since a missing hint costs less than a hint to do what was forbidden.
 */
export function mayForbid(sentence: string): boolean {
  const spoken = withoutQuotations(tidied(sentence));
  return FORBIDDING.test(spoken) || OFF.test(spoken);
}

/** Signs of a scope that was not read: empty quotes, brackets, `name=value`. */
const UNREAD_SCOPE = /["'`]{2}|[()<>=$]/;
const NARROWING = /^(?:sector|cluster|agent|region|zone|only|part)$/;

/** Whether a command parsed without a scope seems to name one: "freeze this agent", "freeze, payments only". */
export function hintsAtScope(sentence: string, { tokens, used }: Said): boolean {
  if (tokens.some(({ word }) => familiesOf(word).includes("everyone"))) return false;
  const lastBreak = tokens.findLastIndex(({ word }) => /^[,:;-]$/.test(word));
  const afterthought = lastBreak < 0 ? [] : tokens.slice(lastBreak + 1);
  return (
    UNREAD_SCOPE.test(sentence) ||
    tokens.some((token) => !used.has(token) && NARROWING.test(token.word)) ||
    (afterthought.length <= 2 && afterthought.some(({ noun }) => noun === RARE))
  );
}

const LINKS =
  "(?:(?:in|from|to|of|for|on|at|with|by|the|an?|any|those|that|agents?|sectors?|clusters?|ones?) )*";
/** Phrases that exclude a place: "all but sector 4", "not in sector 4". */
const LEFT_OUT = new RegExp(
  String.raw`(?<!, )\bbut ${LINKS}[ASWC]\b|` +
    String.raw`\b(?:not|no|none|non|without|save|outside|beyond|minus|bar|barring|than) ${LINKS}[ASWC]\b|` +
    String.raw`\b(?:all|each|every\w*|any\w*|whole|mesh|who\w*)(?: \w+){0,3} but\b|` +
    String.raw`\bbut (?:not|no|none|never)\b|\bnot as\b|` +
    String.raw`\b(?:except\w*|excluding|excluded|exempt\w*|besides|(?:apart|aside) from|other than)\b`,
);
/** Exclusions that are valid only for `route`: "leave sector 4 out". */
const OMITTED = /\b(?:omit\w*|spar(?:e|ing)|skip\w*|ignor\w*|leav\w+ (?:\w+ ){0,3}out|exclude)\b/;
/** A list or range of places where a command takes one: "sector 4, 5 and 6", "from sector 4 to sector 5". */
const IN_A_ROW = new RegExp(
  String.raw`\b[ASW] to [ASW]\b|` +
    String.raw`\b[ASW] (?:(?:,|and|or|to|-|through|until) )+N(?= (?:[,.;!?]|and|or|to|please|now)|$)`,
);
/** Part of a place, where the command would affect all of it: "restart one agent in sector 4". */
const PART = new RegExp(
  String.raw`\b(?:one|an?|some|any|few|several|[NP]) (?:of )?(?:the )?(?:agents?|clusters?) ` +
    String.raw`(?:in|of|from|on) [SW]\b`,
);
const WHOLE = /^(?:freeze|thaw|heal|restart|kill)$/;
/** A request to stop something that is running: "abort the running cascade". */
const ENDED = new RegExp(
  String.raw`\b(?:abort|cancel|call off|break off|quit|end|stop|halt|terminate|interrupt|kill)\w* ` +
    String.raw`(?:(?:the|that|this|our|my|current|running|ongoing|last) )+(\w+)`,
);
/** A mere report of what happened: "the cascade failed", "sector 7 keeps restarting". */
const TOLD = new RegExp(
  String.raw`^(?!i |we |you )(?:(?:the|my|our|that|this|a) )?\w+(?: (?:of|in|on|to|for|from) \w+)? ` +
    "(?:(?:has|have|had|is|are|was|were|being|got|just|again|still|always|constantly|now) )*" +
    String.raw`(?:(?:keeps? (?:on )?(?:\w+ )?\w+(?:ing|ed|en)|fail\w*|hangs|hung|hanging|crash\w*|stuck|` +
    String.raw`stall\w*|abort(?:s|ed)|broken?|broke|froze|timed out|(?:do|does|did|can|could|will) not \w+)\b` +
    String.raw`[^.,;:!?]*|\w+ed|frozen)$|` +
    // "I have told everyone."
    "^(?:i|we|you|they) (?:have|had) (?:just |already )*" +
    String.raw`(?:\w+ed|\w+en|told|sent|done|put|made|shot)\b[^.,;:!?]*$`,
);
/** Requests for repetition, and ones that only make sense as a follow-up ("do it again"). Neither is a command. */
const ONCE_MORE = new RegExp(
  String.raw`\b(?:every|each) [DH]\b|^(?:continue|proceed|(?:go|carry) on)$|` +
    "^(?:please )?(?:run|do|try|repeat|start) (?:it|this|that|the (?:last|same)(?: one)?)" +
    "(?: again| once more)?(?: please)?$",
);

/** A clause that only says when: "in 5 minutes, restart sector 2". It is neither a remark nor a request. */
const WHEN = /(?:^|[,;:] )(?:(?:but|only) )?(?:at|in|after) (?:about )?[DH](?:$| [,;:])/;

const outlineOf = (tokens: readonly Token[]): string => textOf(tokens).replace(/ [.!]$/, "");

/** Whether a sentence says nothing but a time. */
export function isOnlyTime(tokens: readonly Token[]): boolean {
  const outline = outlineOf(tokens);
  return WHEN.exec(outline)?.[0] === outline;
}

/** Whether a sentence makes an exception, names more targets or times than the command takes, or requests nothing. */
export function isNoneOf(tokens: readonly Token[], said: Said, command: string | null): boolean {
  const [whole, order] = [outlineOf(tokens), outlineOf(said.tokens)];
  const ended = ENDED.exec(order)?.[1].replace(/^sync$/, "cascade");
  return (
    LEFT_OUT.test(order) ||
    (command !== "route" && OMITTED.test(order)) ||
    IN_A_ROW.test(order) ||
    (WHOLE.test(command ?? "") && PART.test(order)) ||
    isOneOfSeveralNames(said) ||
    WHEN.test(outlineOf(said.tokens.filter((token) => !said.used.has(token)))) ||
    (ended !== undefined && ended === command) ||
    TOLD.test(whole) ||
    ONCE_MORE.test(whole)
  );
}

/** Whether several people are named: "alice, bob and carol". */
function isOneOfSeveralNames({ tokens, used }: Said): boolean {
  const word = (at: number): string => tokens[at]?.word ?? "";
  return tokens.some(
    (token, at) =>
      used.has(token) &&
      /^[a-z]/.test(token.word) &&
      /^(?:,|and|or)$/.test(word(at + 1)) &&
      /^[a-z]/.test(word(at + 2)) &&
      !COURTESY.test(word(at + 2)) &&
      !used.has(tokens[at + 2]) &&
      /^(?:|[.,!]|and|or|from|out|to|as)$/.test(word(at + 3)),
  );
}

const COURTESY = /^(?:please|thanks|thank|now|too|immediately|quickly|asap|ok|okay)$/;
