/** Checks and conversions of plain values that every layer needs. */

/** Whether a value is an object other than an array, such as JSON's `{…}`. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** Like {@link isRecord}, but false for a Date, a Map and the other built-in types. */
export function isPlainObject(value: unknown): value is Record<string, unknown> {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/** Whether a value is a safe integer from 0 up. */
export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** A copy without the fields that are undefined, for a type whose optional fields must then be absent. */
export function defined<T extends object>(
  fields: T,
): { [Key in keyof T]?: Exclude<T[Key], undefined> } {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => value !== undefined),
  ) as never;
}

/** The result of `get`, or `fallback` if it throws. */
export function attempt<T, Fallback = undefined>(get: () => T, fallback?: Fallback): T | Fallback {
  try {
    return get();
  } catch {
    return fallback as Fallback;
  }
}

/** The value of a JSON text; undefined if it is not JSON. */
export function parseJson(text: string): unknown {
  return attempt(() => JSON.parse(text));
}

/** An error's message, or any other thrown value as text. */
export function errorText(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** The lower-case words of a camel-case name, joined by `separator`. */
export function splitCamelCase(name: string, separator: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => separator + letter.toLowerCase());
}
