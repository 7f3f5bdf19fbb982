/** Reads the records of agents without activating them, in bounded memory. */
import { Semaphore } from "../../../base/platform/http/semaphore.ts";
import { readHead } from "../state/record.ts";
import { isDamaged } from "../stores/damage.ts";
import type { StoreAccess } from "../stores/store.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { completed } from "./whole-record.ts";

type RecordParts = Pick<WorkerParts, "codec" | "store" | "directory">;

/** Bytes of records in one reply of the store, beyond the first record. */
const REPLY_BYTES = 1024 * 1024;
/** Calls of {@link mapRecords} that read at a time on one worker. A query makes one for each sector. */
const READERS = 8;

const readersOf = new WeakMap<StoreAccess, Semaphore>();

/**
 * What `use` makes of each agent's whole record, by name. It gets no record for an agent that is damaged or does not
 * exist, and must not keep one. Rejects with the store's error.
 */
export async function mapRecords<T>(
  parts: RecordParts,
  names: readonly string[],
  use: (name: string, record: (() => Buffer) | undefined) => T,
): Promise<Map<string, T>> {
  const { store, directory } = parts;
  const results = new Map<string, T>();
  if (names.length === 0) return results;
  const visit = async (name: string, snapshot: Uint8Array | undefined): Promise<void> => {
    const exists =
      snapshot !== undefined && !isDamaged(snapshot) && !readHead(snapshot).isDestroyed;
    results.set(name, use(name, exists ? await completed(parts, snapshot) : undefined));
  };
  const readers = readersOf.get(store) ?? new Semaphore(READERS);
  readersOf.set(store, readers);
  await readers.enter();
  try {
    const stored: string[] = [];
    for (const name of new Set(names)) {
      const snapshot = directory.find(name)?.snapshot;
      if (snapshot === undefined) stored.push(name);
      else await visit(name, snapshot);
    }
    while (stored.length > 0) {
      const agents = await store.load(stored, REPLY_BYTES);
      if (agents.length === 0)
        throw new Error(`the store answered for none of ${stored.length} agents`);
      for (const [i, name] of stored.splice(0, agents.length).entries())
        await visit(name, agents[i]?.record);
    }
  } finally {
    readers.leave();
  }
  return results;
}
