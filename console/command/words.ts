/**
 * Splits a REPL line into words. Quotes work as in a shell. JSON needs no quoting: a word that starts with a brace or
 * bracket extends to the matching one, including spaces and quotes.
 */
import { UsageError } from "../terminal/exit.ts";

/** The words of a line; UsageError when a quote or a brace is left open. */
export function wordsOf(line: string): string[] {
  return splitLine(line).words.map(({ text }) => text);
}

/** A line's words, and its comment from `#` on ("" when it has none). */
export interface SplitLine {
  /** `isQuoted`: the word starts with a quote, or is a JSON object or array. */
  readonly words: readonly { readonly text: string; readonly isQuoted: boolean }[];
  readonly comment: string;
}

/** Like {@link wordsOf}, and also reports quoting and the trailing comment. */
export function splitLine(line: string): SplitLine {
  const words: SplitLine["words"][number][] = [];
  let at = 0;
  while (at < line.length) {
    if (/\s/.test(line[at])) {
      at++;
      continue;
    }
    // A comment, so that a script can be piped in.
    if (line[at] === "#") break;
    const word = "{[".includes(line[at]) ? jsonWord(line, at) : shellWord(line, at);
    words.push({ text: word.text, isQuoted: `{["'`.includes(line[at]) });
    at = word.end;
  }
  return { words, comment: line.slice(at) };
}

interface Word {
  readonly text: string;
  readonly end: number;
}

function jsonWord(line: string, start: number): Word {
  let depth = 0;
  let inString = false;
  for (let at = start; at < line.length; at++) {
    const letter = line[at];
    if (inString) {
      if (letter === "\\") at++;
      else if (letter === '"') inString = false;
    } else if (letter === '"') inString = true;
    else if ("{[".includes(letter)) depth++;
    else if ("}]".includes(letter) && --depth === 0) {
      return { text: line.slice(start, at + 1), end: at + 1 };
    }
  }
  throw new UsageError(`the JSON that opens at column ${start + 1} is never closed`);
}

function shellWord(line: string, start: number): Word {
  let text = "";
  let at = start;
  while (at < line.length && !/\s/.test(line[at])) {
    const letter = line[at];
    const isEscaped = at === start && line.startsWith("$'", at);
    if (isEscaped || letter === '"' || letter === "'") {
      const quoted = isEscaped ? escapedPart(line, at) : quotedPart(line, at);
      text += quoted.text;
      at = quoted.end;
    } else {
      if (letter === "\\" && at + 1 < line.length) at++;
      text += line[at++];
    }
  }
  return { text, end: at };
}

/** `$'a\nb'`, as in bash: the form in which names with control characters are shown. */
function escapedPart(line: string, start: number): Word {
  const [whole, inner] = /^\$'((?:[^'\\]|\\.)*)'/s.exec(line.slice(start)) ?? [];
  if (whole === undefined)
    throw new UsageError(`the quote that opens at column ${start + 2} is never closed`);
  const text = inner.replaceAll(/\\(x[\da-f]{2}|u[\da-f]{4}|[nrt'\\])/g, (_, code: string) =>
    code.length > 1
      ? String.fromCharCode(Number.parseInt(code.slice(1), 16))
      : ({ n: "\n", r: "\r", t: "\t" }[code] ?? code),
  );
  return { text, end: start + whole.length };
}

function quotedPart(line: string, start: number): Word {
  const quote = line[start];
  let text = "";
  for (let at = start + 1; at < line.length; at++) {
    if (line[at] === quote) return { text, end: at + 1 };
    // Inside single quotes a backslash is a backslash, as in a shell.
    if (quote === '"' && line[at] === "\\" && at + 1 < line.length) at++;
    text += line[at];
  }
  throw new UsageError(`the quote that opens at column ${start + 1} is never closed`);
}
