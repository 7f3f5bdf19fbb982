/** Loads of many agents whose records may not fit into memory together. */
import type { StoreAccess, StoredAgent } from "./store.ts";

/** Approximate maximum bytes of records that {@link loadEach} has in memory at a time. */
const PART_BYTES = 4 * 1024 * 1024;

/**
 * Loads agents in the order of `names`, which must be distinct, a few MiB at a time. Rejects with the store's error.
 */
export async function* loadEach(
  store: Pick<StoreAccess, "load">,
  names: readonly string[],
): AsyncGenerator<StoredAgent | undefined> {
  for (let from = 0; from < names.length;) {
    const agents = await store.load(names.slice(from), PART_BYTES);
    from += agents.length;
    yield* agents;
  }
}

/** `StoreAccess.load` for a store that reads one agent at a time. */
export function loadUpTo(
  names: readonly string[],
  maxBytes: number | undefined,
  read: (name: string) => StoredAgent | undefined,
): (StoredAgent | undefined)[] {
  const agents: (StoredAgent | undefined)[] = [];
  let bytes = 0;
  for (const name of names) {
    const agent = read(name);
    agents.push(agent);
    bytes += agent?.record?.length ?? 0;
    if (maxBytes !== undefined && bytes >= maxBytes) break;
  }
  return agents;
}
