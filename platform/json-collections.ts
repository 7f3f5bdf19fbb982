/** A `JSON.stringify` replacer that writes a Map as an object and a Set as an array, instead of `{}`. */
export function withCollections(_name: string, value: unknown): unknown {
  if (value instanceof Set) return [...value];
  return value instanceof Map ? Object.fromEntries(value) : value;
}
