import { InvalidOptionError, UnknownActorError } from "../../../base/api/actor/errors.ts";
import type { DeviceTags, Tags } from "../../../base/api/named/device-access.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import { MAX_TAGS } from "../../../base/api/protocol/frames.ts";
import { isRecord } from "../../../base/coordination/primitives/values.ts";
import { encodeFields } from "../../named/queries/fields.ts";
import type { KeyRecords, StoredTags } from "./key-records.ts";

/** The tags of devices. An operator's are kept apart, so that the device's next join does not undo them. */
export class TagRegistry implements DeviceTags {
  readonly #records: KeyRecords;
  readonly #exists: (address: string) => Promise<boolean>;

  constructor(records: KeyRecords, exists: (address: string) => Promise<boolean>) {
    this.#records = records;
    this.#exists = exists;
  }

  async get(address: string): Promise<Tags> {
    return merged((await this.#records.tags(address)).value);
  }

  async set(address: string, changes: Parameters<DeviceTags["set"]>[1]): Promise<Tags> {
    if (!isRecord(changes))
      throw new InvalidOptionError("tags", changes, 'an object such as { room: "kitchen" }');
    if (!(await this.#exists(address)))
      throw new UnknownActorError(address, "a device that has joined at least once");
    return this.#update(address, ({ own, operator }) => {
      const kept = Object.entries({ ...operator, ...changes }).filter(([, value]) => value != null);
      const next = Object.fromEntries(kept) as Tags;
      encodeFields("tags", { ...own, ...next });
      return { own, operator: next };
    });
  }

  /** Replaces the tags that a device has given itself. It writes only if they have changed. */
  async declare(address: string, own: Tags): Promise<void> {
    await this.#update(address, ({ operator }) => ({ own, operator }));
  }

  /** Replaces the tags of all devices of a kind, by key. Repeats `change` until its result is stored, and returns that. */
  async replaceAll(
    kind: string,
    change: (stored: ReadonlyMap<string, StoredTags>) => Map<string, StoredTags>,
  ): Promise<Map<string, StoredTags>> {
    const read = async (key: string) => [key, await this.#records.tags(`${kind}:${key}`)] as const;
    for (;;) {
      const keys = (await this.#records.tagged(kind)).map(keyOfName);
      const entries = new Map(await Promise.all(keys.map(read)));
      const next = change(
        new Map([...entries].flatMap(([key, { value }]) => (value ? [[key, value]] : []))),
      );
      const write = async (key: string): Promise<boolean> => {
        const tags = next.get(key);
        const entry = entries.get(key) ?? (await read(key))[1];
        if (JSON.stringify(tags) === JSON.stringify(entry.value)) return true;
        if (!entries.has(key) && entry.value !== undefined) return false;
        return entry.replace(tags, tags && encodeFields("tags", merged(tags)));
      };
      const writeAll = async (all: string[]) =>
        !(await Promise.all(all.map(write))).includes(false);
      // Deletes come last, so that a crash cannot lose tags that have moved.
      if (
        (await writeAll([...next.keys()])) &&
        (await writeAll(keys.filter((key) => !next.has(key))))
      )
        return next;
    }
  }

  async clear(address: string): Promise<void> {
    await this.#update(address, () => undefined);
  }

  async #update(
    address: string,
    change: (tags: StoredTags) => StoredTags | undefined,
  ): Promise<Tags> {
    for (;;) {
      const entry = await this.#records.tags(address);
      const before = entry.value ?? { own: {}, operator: {} };
      const next = change(before);
      const tags = merged(next);
      if (JSON.stringify(next) === JSON.stringify(next ? before : entry.value)) return tags;
      if (await entry.replace(next, next && encodeFields("tags", tags))) return tags;
    }
  }
}

/** If they are too many together, the device's last ones are left out, so that it can still join. */
function merged(tags: StoredTags | undefined): Tags {
  const all = { ...tags?.operator, ...tags?.own, ...tags?.operator };
  return Object.fromEntries(Object.entries(all).slice(0, MAX_TAGS));
}
