/**
 * Size limits for plain maps and sets, which iterate in insertion order. Reading an entry does not refresh it, and an
 * empty collection costs nothing.
 */

/** Removes the oldest entry if there are more than `limit`. Call it after each insertion. */
export function evictOldest<K>(entries: Map<K, unknown> | Set<K>, limit: number): void {
  if (entries.size > limit) entries.delete(entries.keys().next().value as K);
}

/** Sets an entry and makes it the newest, then evicts the oldest if there are more than `limit`. */
export function setNewest<K, V>(map: Map<K, V>, key: K, value: V, limit: number): void {
  map.delete(key);
  map.set(key, value);
  evictOldest(map, limit);
}

/** The value of `key`, which is created and stored if the map has none. */
export function getOrCreate<K, V>(
  map: Pick<Map<K, V>, "get"> & { set(key: K, value: V): unknown },
  key: K,
  create: () => NoInfer<V>,
): V {
  let value = map.get(key);
  if (value === undefined) {
    value = create();
    map.set(key, value);
  }
  return value;
}
