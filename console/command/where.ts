/** Conditions on index fields as an operator types them: `status=open total>=100`, or the JSON of a `where`. */
import type { Comparison, IndexValue, Where } from "../../api/named/queries.ts";
import { UsageError } from "../terminal/exit.ts";
import { wordsOf } from "./words.ts";

const CONDITION = /^([^<>=!]+)(<=|>=|<|>|==?)(.*)$/s;
const OPERATORS: Readonly<Record<string, string>> = {
  "<": "lt",
  "<=": "lte",
  ">": "gt",
  ">=": "gte",
};
const LITERAL = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?)$/;
const DATE = /^\d{4}-\d\d-\d\d(?:T[\d:.]+(?:Z|[+-]\d\d:\d\d)?)?$/;

/** Reads a line of conditions. Throws UsageError. */
export function whereOfText(text: string): Where {
  const line = text.trim();
  return whereOfWords(line.startsWith("{") ? [line] : wordsOf(line));
}

/** Reads one condition from each word. Throws UsageError. */
export function whereOfWords(words: readonly string[]): Where {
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
        : { [operator]: typed(text) };
    where.set(field, { ...before, ...test });
  }
  return Object.fromEntries(where);
}

function typed(text: string): IndexValue {
  if (LITERAL.test(text)) return JSON.parse(text);
  const ms = DATE.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(ms) ? text : ms;
}

function fromJson(text: string): Where {
  try {
    return JSON.parse(text);
  } catch {
    throw unreadable(text);
  }
}

function unreadable(text: string): UsageError {
  const expected =
    "a condition without spaces, such as status=open or total>=100, or a JSON object";
  return new UsageError(
    `find: where: expected ${expected}, got ${JSON.stringify(text)}`,
    "find",
    "where",
  );
}
