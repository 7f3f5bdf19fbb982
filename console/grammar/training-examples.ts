/**
 * Builds training examples by aligning a sentence with its command line: which words became which argument, and which
 * arguments are implied by the wording.
 *
 *   "put a minute's hold on s7"      freeze sector-7                     S ─▶ scope
 *   "who drags its feet in s7?"      agents --slow --within sector-7     S ─▶ within, slow = true
 */
import { isDeepStrictEqual } from "node:util";
import type { Command, Parameter } from "../command/command.ts";
import { type Meant, parametersOf, type Values } from "./lines.ts";
import type { Token } from "./tokens.ts";

/** A free-text argument: its name, and its first and last token. */
export interface Text {
  readonly name: string;
  readonly first: number;
  readonly last: number;
}

/** A training sentence aligned with its command. */
export interface TrainingExample extends Omit<Meant, "args"> {
  readonly sentence: string;
  readonly tokens: readonly Token[];
  /** By token: the parameter that takes it. */
  readonly roles: ReadonlyMap<number, string>;
  readonly texts: readonly Text[];
  /** Arguments implied by the wording: the parameter and its value as JSON. */
  readonly choices: ReadonlyMap<string, string>;
  /** Penalty for arguments that nothing in the sentence explains. */
  readonly unexplained: number;
}

/** Parameters that accept any word: names of people, and capabilities. */
const OPEN = /^(?:name|by|who|which|capability|capabilities|requires|stages|select|to)$/;
const TEXTS = /^(?:message|task|reason|comment|outcome|value)$/;
/** Whether a parameter takes any text rather than a fixed choice. */
const isOpen = ({ schema }: Parameter): boolean => schema.safeParse("x").success;
const SAYING_WHY = /^(?:because|reason|comment|remark|note|due|why)$/;
/** Parameters for operator names, which are lowercased. A signer's name (`by`) keeps its case. */
export const OPERATORS: RegExp = /^(?:name|who|which)$/;

/** Parameters that take a list of words. */
export const LISTS: RegExp = /^(?:agents|requires|stages|capabilities|from)$/;

/** The value that a token would give a parameter; undefined if it does not fit. */
export function takenBy(
  name: string,
  parameter: Parameter,
  token: Token,
  sentence: string,
): unknown {
  const { word, value } = token;
  if (!/^[A-Z]$/.test(word)) {
    if (!OPEN.test(name) || !isOpen(parameter)) return undefined;
    const own = selfReported(token, sentence);
    return OPERATORS.test(name) ? own.toLowerCase() : own;
  }
  if (value === undefined) return undefined;
  // Two numbers with a dash are tokenized as a place, but may be a range of hours.
  if (name === "hours" && word === "S") return /^\d+-\d+$/.exec(selfReported(token, sentence))?.[0];
  if (name === "hours" && word === "R") return String(value).replace("..", "-");
  if (name === "at" && word === "D") return `in ${value}`;
  if (name === "hours" && word === "D") return /^(\d+)h$/.exec(String(value))?.[1];
  if (word === "Q" && parameter.fromText !== undefined) return parameter.fromText(String(value));
  return String(value);
}

/** The whole compound word that starts at a token: `speech-to-text`. */
function selfReported({ from, to }: Token, sentence: string): string {
  const pattern = /[\w.@-]*\w/y;
  pattern.lastIndex = from;
  return (pattern.exec(sentence)?.[0] ?? sentence.slice(from, to)).replace(/'s$/, "");
}

const SHORT_CLASS: ReadonlyMap<string, string> = new Map(
  "A_EDGE B_SERVERLESS C_PERSISTENT D_GPU E_LOCAL F_HUMAN".split(" ").flatMap((name) => {
    const [letter, word] = name.split("_");
    return [
      [letter, `CLASS_${name}`],
      [word, `CLASS_${name}`],
    ];
  }),
);

const canonical = (name: string, value: unknown): unknown =>
  /^(?:class|select|to|target)$/.test(name)
    ? (SHORT_CLASS.get(String(value).toUpperCase()) ?? value)
    : value;

/** The training example for a sentence, using the command line that its words explain best. */
export function trainingExampleOf(
  sentence: string,
  tokens: readonly Token[],
  meanings: readonly Meant[],
  commands: readonly Command[],
): TrainingExample {
  const trainingExamples = meanings.map((meant) => explained(sentence, tokens, meant, commands));
  return trainingExamples.reduce((best, one) => (one.unexplained < best.unexplained ? one : best));
}

function explained(
  sentence: string,
  tokens: readonly Token[],
  { mood, meaning, args }: Meant,
  commands: readonly Command[],
): TrainingExample {
  const parameters = parametersOf(meaning, mood, commands);
  const roles = new Map<number, string>();
  const choices = new Map<string, string>();
  const texts: Text[] = [];
  let unexplained = 0;
  for (const [name, value] of Object.entries(args as Values)) {
    const wanted = canonical(name, value);
    const parameter = parameters[name];
    const items = Array.isArray(wanted) && LISTS.test(name) ? wanted : undefined;
    const found = (items ?? (name === "stages" ? String(wanted).split(",") : [wanted])).map((one) =>
      tokens.findIndex((token, at) => {
        if (parameter === undefined || roles.has(at)) return false;
        const taken = takenBy(name, parameter, token, sentence);
        if (taken === undefined || (one === "all" && !/^[A-Z]$/.test(token.word))) return false;
        if (String(taken).toLowerCase() === String(one).toLowerCase()) return true;
        if (token.word === "F" && parameter.fromText?.(String(taken)) === one) return true;
        const read = parameter.schema.safeParse(taken);
        return read.success && isDeepStrictEqual(read.data, one);
      }),
    );
    if (found.length > 0 && found.every((at) => at >= 0)) {
      for (const at of found) roles.set(at, name);
      continue;
    }
    if (!TEXTS.test(name) || parameter === undefined || !isOpen(parameter)) {
      choices.set(name, JSON.stringify(wanted));
      continue;
    }
    const span = spanOf(String(value), sentence, tokens);
    if (span === undefined) unexplained += 10;
    else {
      texts.push({ name, ...span });
      // An aside counts as a reason only after a word such as "because".
      const before = tokens.slice(Math.max(0, span.first - 3), span.first);
      if (/^(?:reason|comment)$/.test(name) && meaning !== "inbox comment")
        unexplained += before.some(({ word }) => SAYING_WHY.test(word)) ? -1 : 1;
    }
  }
  return { sentence, tokens, mood, meaning, roles, choices, texts, unexplained };
}

function spanOf(
  text: string,
  sentence: string,
  tokens: readonly Token[],
): Omit<Text, "name"> | undefined {
  const from = sentence.toLowerCase().lastIndexOf(text.toLowerCase().replace(/[?!.]$/, ""));
  if (from < 0) return undefined;
  const to = from + text.length;
  const first = tokens.findIndex((token) => token.from >= from);
  const last = tokens.findLastIndex((token) => token.to <= to);
  return first < 0 || last < first ? undefined : { first, last };
}
