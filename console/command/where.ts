/** Conditions on index fields as an operator types them: `status=open total>=100`, or the JSON of a `where`. */
import type { Comparison, IndexValue, Where } from "../../base/api/named/queries.ts";
import { isPlainObject, parseJson } from "../../base/coordination/primitives/values.ts";
import { type UsageError, usageError } from "../terminal/exit.ts";
import { wordsOf } from "./words.ts";

const CONDITION = /^([^<>=!]+)(<=|>=|<|>|==?)(.*)$/s;
const OPERATORS: Readonly<Record<string, string>> = {
  "<": "lt",
  "<=": "lte",
  ">": "gt",
  ">=": "gte",
};
const LITERAL = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?)$/;
const GROUPED = /^-?[1-9]\d{0,2}(?:,\d{3})+(?:\.\d+)?$/;
const DATE = /^\d{4}-\d\d-\d\d(?:T[\d:.]+(?:Z|[+-]\d\d:\d\d)?)?$/;

/** Whether some agent has a value of this field that passes a comparison. */
export type Probe = (field: string, comparison: Comparison) => Promise<boolean>;

/**
 * Reads a line or the words of conditions. A range matches values of one type, so a bound such as `2026-01-01` or `10115`
 * gets the type that its field has. Rejects with UsageError, also if the field has both.
 */
export async function whereOf(given: string | readonly string[], has: Probe): Promise<Where> {
  const line = typeof given === "string" ? given.trim() : "";
  const words = typeof given !== "string" ? given : line.startsWith("{") ? [line] : wordsOf(line);
  const texts = new Set<string>();
  for (const field of ambiguousFields(words)) {
    if (!(await has(field, { gte: "" }))) continue;
    if (await has(field, { gte: -Number.MAX_VALUE })) {
      const example = `{"${field}":{"gte":"1"}}`;
      const problem = `${field} has both text and numbers; give the range as JSON, such as ${example}`;
      throw usageError("find", `where: ${problem}`, "where");
    }
    texts.add(field);
  }
  return whereOfWords(words, texts);
}

/**
 * Call when nothing has matched. Rejects with UsageError if a field that has only numbers was compared with text, as in
 * `celsius>8C` or `celsius>limit`, because that could never match.
 */
export async function checkComparable(where: Where, has: Probe): Promise<void> {
  for (const [field, test] of Object.entries(where)) {
    const operands = isPlainObject(test) ? Object.values(test).flat() : [test];
    if (operands.length === 0 || !operands.every((each) => typeof each === "string")) continue;
    if ((await has(field, { gte: "" })) || !(await has(field, { gte: -Number.MAX_VALUE })))
      continue;
    const problem = `${field} has numbers, but got ${JSON.stringify(operands[0])}; compare it with a number, and not with a text or another field`;
    throw usageError("find", `where: ${problem}`, "where");
  }
}

/** The fields with a bound that can be a number or a text. */
export function ambiguousFields(words: readonly string[]): string[] {
  return (words[0]?.startsWith("{") ? [] : words).flatMap((word) => {
    const [, field, sign, text] = CONDITION.exec(word) ?? [];
    return OPERATORS[sign] && typeof typed(text) === "number" ? [field] : [];
  });
}

/** Reads one condition from each word. The bounds of `texts` stay text. Throws UsageError. */
export function whereOfWords(words: readonly string[], texts?: ReadonlySet<string>): Where {
  if (words[0]?.startsWith("{")) return fromJson(words.join(" "));
  const where = new Map<string, Comparison>();
  for (const word of words) {
    const [, field, sign, text] = CONDITION.exec(word) ?? [];
    if (field === undefined) throw unreadable(word);
    const before = where.get(field);
    const operator = OPERATORS[sign];
    // A word has no type, so `zip=10115` matches both the number and the text.
    const test =
      operator === undefined
        ? { in: [...new Set([...(before?.in ?? []), typed(text), text])] }
        : { [operator]: texts?.has(field) ? text : typed(text) };
    where.set(field, { ...before, ...test });
  }
  return Object.fromEntries(where);
}

function typed(text: string): IndexValue {
  if (LITERAL.test(text)) return JSON.parse(text);
  if (GROUPED.test(text)) return Number(text.replaceAll(",", ""));
  const ms = DATE.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(ms) ? text : ms;
}

function fromJson(text: string): Where {
  const where = parseJson(text);
  if (where === undefined) throw unreadable(text);
  return where as Where;
}

function unreadable(text: string): UsageError {
  const expected =
    "a condition without spaces, such as status=open or total>=100, or a JSON object";
  return usageError("find", `where: expected ${expected}, got ${JSON.stringify(text)}`, "where");
}
