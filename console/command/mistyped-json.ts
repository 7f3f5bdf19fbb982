/** Finds a message that was meant as JSON, such as `{amount: 5}`, and would be sent as text. */
import { parseJson } from "../../base/coordination/primitives/values.ts";
import { shortened } from "../terminal/format.ts";
import { escapeControls } from "../terminal/text-width.ts";
import { messageOf } from "./message.ts";
import type { TypedLine } from "./typed-line.ts";

/** An object or an array. `[info] done` is text. */
const STRUCTURED = /^\s*(?:\{|\[\s*[[{"']|\[.*\]\s*$)/s;
/** A string in either quotes, a number, a bare word, or a trailing comma. */
const TOKEN =
  /"(?:[^"\\]|\\.)*"|'((?:[^'\\]|\\.)*)'|[\p{L}\p{N}_$][\p{L}\p{N}_$.+-]*|,(?=\s*[}\]])/gu;
/** Maximum characters of a message that are shown. */
const MAX_SHOWN = 500;

/** What is wrong with the line's message and how to write it; undefined if nothing is. */
export function mistypedJson({ command, invocation, words }: TypedLine): string | undefined {
  const [name] =
    Object.entries(command.parameters).find(([, each]) => each.fromText === messageOf) ?? [];
  const message = name === undefined ? undefined : invocation.args[name];
  // Text that was written as a JSON string differs from its word.
  const isAsTyped = (text: string): boolean =>
    words.some(
      (_, from) =>
        words[from] === text ||
        (text === message && `${words.slice(from).join(" ")} `.startsWith(`${text} `)),
    );
  const text = [message]
    .flat()
    .find((each) => typeof each === "string" && STRUCTURED.test(each) && isAsTyped(each));
  if (typeof text !== "string") return undefined;
  return `${howToWriteJson(text)}, or ${escapeControls(quoted(text))} for text`;
}

/** Says that a text is not JSON, and shows the JSON that was probably meant. */
export function howToWriteJson(text: string): string {
  const meant = parseJson(text.replaceAll(TOKEN, asJson));
  const fix = meant === undefined ? `write JSON such as '{"amount": 5}'` : `write ${quoted(meant)}`;
  return escapeControls(`${shortened(text, MAX_SHOWN)} is not JSON; ${fix}`);
}

function asJson(token: string, inSingleQuotes: string | undefined): string {
  if (inSingleQuotes !== undefined) return JSON.stringify(inSingleQuotes.replaceAll("\\'", "'"));
  if (token === ",") return "";
  return parseJson(token) === undefined ? JSON.stringify(token) : token;
}

/** A value as JSON in single quotes, which both a shell and the prompt read. */
function quoted(value: unknown): string {
  return `'${shortened(JSON.stringify(value).replaceAll("'", "\\u0027"), MAX_SHOWN)}'`;
}
