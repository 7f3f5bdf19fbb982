import { toPlain } from "./plain.ts";
import { jsonText } from "./text-width.ts";

/** Maximum characters of a value that is printed on one line. */
const MAX_LINE = 80;

/** All of a value, as terminal-safe JSON: on one line if it is short, and otherwise indented. Throws as {@link toPlain} does. */
export function wholeValue(value: unknown): string {
  const plain = toPlain(value);
  const line = jsonText(plain);
  return line.length <= MAX_LINE ? line : jsonText(plain, 2);
}
