/**
 * Slot filling: which token is which argument, which arguments the wording implies, and where a free-text argument
 * starts and ends.
 */
import type { Parameters } from "../command/command.ts";
import { Classifier, type WrittenClassifier } from "./classifier.ts";
import { type Example, examplesFrom, trainClassifier } from "./classifier-training.ts";
import { chosenBy, contextOf, endOf, isNamed, kindOf, signsOf, startOf } from "./features.ts";
import { addTo, type Repertoire } from "./repertoire.ts";
import { type Token, textOf } from "./tokens.ts";
import { LISTS, OPERATORS, type Text, type TrainingExample, takenBy } from "./training-examples.ts";

const NONE = "-";
/** Meanings that require a free-text argument. */
const SPEAKING = /^(?:tell|ask|broadcast|delegate|pipeline|inbox comment)$/;
/** Minimum occurrences for a value to be learned. */
const MIN_OCCURRENCES = 3;

/** The serialized slot models. */
export interface WrittenSlots {
  readonly roles: WrittenClassifier;
  readonly choices: WrittenClassifier;
  readonly starts: WrittenClassifier;
  readonly ends: WrittenClassifier;
  /** By meaning and token kind: the parameters that accept such a token. */
  readonly takers: Repertoire;
  /** By meaning: the values that wording can imply, such as `state="open"`. */
  readonly values: Repertoire;
  /** By meaning: the free-text parameters. */
  readonly texts: Repertoire;
}

/** Extracted arguments, not yet validated. */
export interface Filled {
  readonly args: Readonly<Record<string, unknown>>;
  /** Whether the sentence names something that may be a target but is in no argument. */
  readonly isPartial: boolean;
  /** The tokens outside the free text, and those of them that became arguments. */
  readonly said: Said;
}

/** A sentence without its free-text argument. */
export interface Said {
  readonly tokens: readonly Token[];
  readonly used: ReadonlySet<Token>;
}

/** Trains the classifiers that extract arguments. */
export function learnSlots(trainingExamples: readonly TrainingExample[]): WrittenSlots {
  const takers: Repertoire = {};
  const texts: Repertoire = {};
  for (const { tokens, meaning, roles, texts: own } of trainingExamples) {
    for (const [at, name] of roles) addTo(takers, `${meaning} ${kindOf(tokens[at])}`, name);
    for (const { name } of own) addTo(texts, meaning, name);
  }
  const values = valuesIn(trainingExamples);
  return {
    roles: rolesIn(trainingExamples, takers),
    choices: choicesIn(trainingExamples, values),
    starts: startsIn(trainingExamples, texts),
    ends: endsIn(trainingExamples),
    takers,
    values,
    texts,
  };
}

/** Extracts the arguments of a meaning from a sentence. */
export type SlotFiller = (
  sentence: string,
  tokens: readonly Token[],
  meaning: string,
  parameters: Parameters,
) => Filled;

/** Loads the trained classifiers. */
export function slotFiller(written: WrittenSlots): SlotFiller {
  const roles = new Classifier(written.roles);
  const choices = new Classifier(written.choices);
  const starts = new Classifier(written.starts);
  const ends = new Classifier(written.ends);

  const fill: SlotFiller = (sentence, tokens, meaning, parameters) => {
    const texts = written.texts[meaning] ?? [];
    const whole = namedIn(sentence, tokens, meaning, parameters);
    const text = texts.some((name) => name in whole.args)
      ? undefined
      : textIn(tokens, meaning, texts);
    // Tokens inside the free text are not arguments: "tell agent 3 that the truck is two hours late".
    const named = text === undefined ? whole : namedIn(sentence, tokens, meaning, parameters, text);
    const args = { ...chosenIn(tokens, meaning, named.args), ...named.args };
    if (text !== undefined && !(text.name in args))
      args[text.name] = saidIn(sentence, tokens, text);
    return {
      args,
      isPartial: named.isPartial || (text !== undefined && isCutWrong(tokens, text)),
      said: named.said,
    };
  };

  function namedIn(
    sentence: string,
    all: readonly Token[],
    meaning: string,
    parameters: Parameters,
    text?: Text,
  ): Filled {
    const args: Record<string, unknown> = {};
    const sure = new Map<string, number>();
    const used = new Map<string, readonly Token[]>();
    let isPartial = false;
    const isOwn = (at: number): boolean =>
      text !== undefined && at >= text.first && at <= text.last;
    const tokens = all.filter((_, at) => !isOwn(at));
    for (const [at, token] of all.entries()) {
      if (isOwn(at)) continue;
      const among = written.takers[`${meaning} ${kindOf(token)}`] ?? [];
      if (among.length === 0) continue;
      const [{ label, share }] = roles.guesses(contextOf(all, at, meaning), [NONE, ...among]);
      const name = chooserOf(parameters, token) ?? label;
      const parameter = parameters[name];
      const value = parameter && takenBy(name, parameter, token, sentence);
      if (value === undefined) continue;
      const known = args[name];
      if (LISTS.test(name)) {
        const all = known === undefined ? [] : String(known).split(",");
        args[name] = [...new Set([...all, String(value)])].join(",");
        used.set(name, [...(used.get(name) ?? []), ...writtenWith(token, tokens, sentence)]);
        continue;
      }
      // Two addresses or people compete for one argument, so one of them would be dropped.
      const isOne = /^[ASW]$/.test(token.word) || OPERATORS.test(name);
      if (isOne && known !== undefined && known !== value) isPartial = true;
      if (share <= (sure.get(name) ?? 0)) continue;
      sure.set(name, share);
      args[name] = value;
      used.set(name, writtenWith(token, tokens, sentence));
    }
    return {
      args,
      said: { tokens, used: new Set([...used.values()].flat()) },
      isPartial: isPartial || isOneOfSeveral(tokens, args) || isWider(tokens, meaning, args),
    };
  }

  /** Whether the command would apply to all agents although a place was named: "66 can carry on". */
  function isWider(
    tokens: readonly Token[],
    meaning: string,
    args: Readonly<Record<string, unknown>>,
  ): boolean {
    const taker = written.takers[`${meaning} S`]?.[0] ?? "";
    if (!/^(?:scope|target|select|within)$/.test(taker) || taker in args) return false;
    const given = Object.values(args).join(",").split(",");
    if (tokens.some(({ word, value }) => /^[ASW]$/.test(word) && given.includes(String(value))))
      return false;
    return tokens.some(
      ({ word, value }) =>
        /^[ASW]$/.test(word) ||
        (word === "N" && taker === "scope" && Number(value) > 0 && Number(value) <= 100),
    );
  }

  function chosenIn(
    tokens: readonly Token[],
    meaning: string,
    named: Readonly<Record<string, unknown>>,
  ): Readonly<Record<string, unknown>> {
    const signs = signsOf(tokens);
    const args: Record<string, unknown> = {};
    const implied = written.values[meaning] ?? [];
    for (const name of new Set(implied.map(nameIn))) {
      if (name in named) continue;
      const values = implied.filter((value) => nameIn(value) === name);
      const told = values.find((value) => isNamed(value.slice(name.length + 1), signs));
      const [{ label }] =
        told === undefined
          ? choices.guesses(chosenBy(signs, meaning, name), [NONE, ...values])
          : [{ label: told }];
      if (label !== NONE) args[name] = JSON.parse(label.slice(name.length + 1));
    }
    return args;
  }

  function textIn(
    tokens: readonly Token[],
    meaning: string,
    names: readonly string[],
  ): Text | undefined {
    let best = { name: "", first: -1, share: SPEAKING.test(meaning) ? 0 : 0.5 };
    for (const [first, token] of tokens.entries()) {
      if (/^\W/.test(token.word)) continue;
      const guesses = starts.guesses(startOf(tokens, first, meaning), [NONE, ...names]);
      const guess = guesses.find(({ label }) => label !== NONE);
      if (guess !== undefined && guess.share > best.share)
        best = { name: guess.label, first, share: guess.share };
    }
    if (best.first < 0) return undefined;
    let last = tokens.length - 1;
    let most = 0;
    for (let at = best.first; at < tokens.length; at++) {
      const guesses = ends.guesses(endOf(tokens, at, meaning), [NONE, best.name]);
      const share = guesses.find(({ label }) => label !== NONE)?.share ?? 0;
      if (share <= most) continue;
      most = share;
      last = at;
    }
    return { name: best.name, first: best.first, last };
  }

  return fill;
}

/** A recipient phrase, such as "to all agents". */
const TARGET_PATTERN = new RegExp(
  " to (?:(?:the|all|any|half|every|of|in|agents|everyone|everybody) )*" +
    String.raw`(?:[ASWCP]\b|(?:mesh|agents|all|everyone|everybody)$)`,
);
const MIDST =
  /^(?:and|or|but|except|excluding|minus|without|besides|apart from|other than|at [NH])\b/;

/**
 * Whether the free text's boundaries look wrong: it starts in the middle of a list, no word outside it asks to send it,
 * or it still contains the recipient.
 */
function isCutWrong(tokens: readonly Token[], { first, last }: Text): boolean {
  const text = textOf(tokens.slice(first, last + 1));
  const beside = tokens.filter(({ word }, at) => /^\w/.test(word) && (at < first || at > last));
  return (
    MIDST.test(text) || beside.length === 0 || (beside.length === 1 && TARGET_PATTERN.test(text))
  );
}

function saidIn(sentence: string, tokens: readonly Token[], { first, last }: Text): string {
  const text = sentence.slice(tokens[first].from, tokens[last].to);
  // In "Could you tell them …?", the question mark belongs to the request, not to the message.
  const isAsked = REQUEST.test(sentence) && !sentence.slice(0, tokens[first].from).includes(":");
  const end = isAsked ? /[\s.,;:?]+$/ : /[\s.,;:]+$/;
  return text.replace(end, "");
}

/** A token and those joined to it without a space: `node-2` is one name. */
function writtenWith(token: Token, tokens: readonly Token[], sentence: string): readonly Token[] {
  const isOne = ({ from, to }: Token): boolean =>
    from >= token.from && /^[\w.@-]+$/.test(sentence.slice(token.from, to));
  return tokens.filter((other) => other === token || isOne(other));
}

/** Whether only one of `sector 3 and sector 4` would be affected. */
function isOneOfSeveral(
  tokens: readonly Token[],
  args: Readonly<Record<string, unknown>>,
): boolean {
  const given = Object.values(args).join(",").split(",");
  return tokens.some(({ word, value }, at) => {
    const other = tokens[at + 2];
    const isPair = /^[AS]$/.test(word) && /^(?:and|,)$/.test(tokens[at + 1]?.word ?? "");
    if (!isPair || other?.word !== word || other.value === value) return false;
    return given.includes(String(value)) !== given.includes(String(other.value));
  });
}

/** The fixed-choice parameter that accepts exactly this quoted word: `send a "decide" cascade down the tree`. */
function chooserOf(parameters: Parameters, { word, value }: Token): string | undefined {
  if (word !== "Q") return undefined;
  const hasWord = ([, { schema }]: (typeof all)[number]): boolean =>
    !schema.safeParse("x").success && schema.safeParse(value).data === value;
  const all = Object.entries(parameters);
  return all.find(hasWord)?.[0];
}

const REQUEST = /^(?:please )?(?:can|could|would|will) (?:you|some\w+|any\w+|an?|one)\b/i;

const nameIn = (value: string): string => value.slice(0, value.indexOf("="));

function valuesIn(trainingExamples: readonly TrainingExample[]): Repertoire {
  const told = new Map<string, number>();
  const each = trainingExamples.flatMap(({ meaning, choices }) =>
    [...choices].map(([name, value]) => ({ meaning, value: `${name}=${value}` })),
  );
  for (const { value } of each) told.set(value, (told.get(value) ?? 0) + 1);
  const values: Repertoire = {};
  for (const { meaning, value } of each)
    if ((told.get(value) ?? 0) >= MIN_OCCURRENCES && !/(?:sector|worker)-|\/|\[\d/.test(value))
      addTo(values, meaning, value);
  return values;
}

function rolesIn(
  trainingExamples: readonly TrainingExample[],
  takers: Repertoire,
): WrittenClassifier {
  const examples = examplesFrom(trainingExamples, ({ tokens, meaning, roles }) =>
    tokens.flatMap((token, at): readonly Example[] => {
      const among = takers[`${meaning} ${kindOf(token)}`] ?? [];
      if (among.length === 0) return [];
      const label = roles.get(at) ?? NONE;
      return [{ features: contextOf(tokens, at, meaning), label, among: [NONE, ...among] }];
    }),
  );
  return trainClassifier(examples, { rounds: 6 });
}

function choicesIn(
  trainingExamples: readonly TrainingExample[],
  values: Repertoire,
): WrittenClassifier {
  const examples = examplesFrom(trainingExamples, ({ tokens, meaning, choices }) => {
    const signs = signsOf(tokens);
    const all = values[meaning] ?? [];
    return [...new Set(all.map(nameIn))].flatMap((name): readonly Example[] => {
      const among = [NONE, ...all.filter((value) => nameIn(value) === name)];
      const label = choices.has(name) ? `${name}=${choices.get(name)}` : NONE;
      return among.includes(label)
        ? [{ features: chosenBy(signs, meaning, name), label, among }]
        : [];
    });
  });
  return trainClassifier(examples, { rounds: 8 });
}

function startsIn(
  trainingExamples: readonly TrainingExample[],
  names: Repertoire,
): WrittenClassifier {
  const examples = examplesFrom(trainingExamples, ({ tokens, meaning, texts, roles }) => {
    const own = names[meaning] ?? [];
    // Skip examples whose text was already found as a quotation.
    if (own.length === 0 || [...roles.values()].some((name) => own.includes(name))) return [];
    return tokens.map((_, at) => ({
      features: startOf(tokens, at, meaning),
      label: texts.find(({ first }) => first === at)?.name ?? NONE,
      among: [NONE, ...own],
    }));
  });
  return trainClassifier(examples, { rounds: 6 });
}

function endsIn(trainingExamples: readonly TrainingExample[]): WrittenClassifier {
  const examples = examplesFrom(trainingExamples, ({ tokens, meaning, texts }) =>
    texts.slice(0, 1).flatMap(({ name, first, last }) =>
      tokens.slice(first).map((_, step) => ({
        features: endOf(tokens, first + step, meaning),
        label: first + step === last ? name : NONE,
        among: [NONE, name],
      })),
    ),
  );
  return trainClassifier(examples, { rounds: 6 });
}
