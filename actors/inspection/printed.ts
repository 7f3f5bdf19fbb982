import { inspect } from "node:util";

/** Longest text of a state that is shown. */
export const MAX_STATE_TEXT = 8192;

/** A state or a message as an operator sees it: at most `limit` characters. */
export function printed(value: unknown, limit: number): string {
  const text = inspect(value, {
    depth: 3,
    maxArrayLength: 20,
    maxStringLength: 500,
    breakLength: 100,
  });
  return text.slice(0, limit);
}
