/** Keeps a device's tags and twin when its bridge renames it. */
import type { Tags } from "../../../../base/api/named/device-access.ts";
import type { StoredTags } from "../key-records.ts";

/**
 * The tags to store for a kind, from the `stored` ones and those that the bridge has `listed`, all by key. The tag `id`
 * identifies a device, and `twin` is the key of its twin: its first name, or its id if another device has that twin.
 */
export function followRenames(
  stored: ReadonlyMap<string, StoredTags>,
  listed: ReadonlyMap<string, Tags>,
): Map<string, StoredTags> {
  const keyOfId = new Map(Array.from(stored, ([key, { own }]) => [own.id, key]));
  const ids = new Set(Array.from(listed.values(), ({ id }) => id));
  const next = new Map<string, StoredTags>();
  // What a missing device leaves is for when it returns, or for the next device of that name.
  for (const [key, { own, operator }] of stored) {
    const { id, twin = key } = own;
    if (!ids.has(id) && (twin !== key || Object.keys(operator).length > 0))
      next.set(key, { own: id === undefined ? {} : { id, twin }, operator });
  }
  const devices = Array.from(listed, ([key, tags]) => {
    const from = stored.get(key)?.own.id === tags.id ? key : keyOfId.get(tags.id);
    const before = from === undefined ? undefined : stored.get(from);
    // A new device is named after its id, which is no name to keep.
    const twin = from !== key && before?.own.twin === tags.id ? undefined : before?.own.twin;
    return { key, tags, twin, operator: { ...next.get(key)?.operator, ...before?.operator } };
  });
  const taken = new Set(devices.map(({ twin }) => twin));
  for (const { key, tags, operator, twin = taken.has(key) ? tags.id : key } of devices)
    next.set(key, { own: { ...tags, twin }, operator });
  return next;
}
