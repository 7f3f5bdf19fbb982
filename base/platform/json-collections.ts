/**
 * A `JSON.stringify` replacer that writes a Map as an object and a Set as an array, instead of `{}`. A Map whose keys
 * would be lost as property names becomes an array of `[key, value]` pairs.
 */
export function withCollections(_name: string, value: unknown): unknown {
  if (value instanceof Set) return [...value];
  if (!(value instanceof Map)) return value;
  const pairs = [...value];
  if (pairs.some(([key]) => hasNoText(key))) return pairs;
  const object = Object.fromEntries(pairs);
  return Object.keys(object).length === pairs.length ? object : pairs;
}

/** Whether the key's text would be one such as "[object Object]", or it has none. */
function hasNoText(key: unknown): boolean {
  if (typeof key !== "object" || key === null) return false;
  const { toString: toText } = key;
  return toText === Object.prototype.toString || typeof toText !== "function";
}
