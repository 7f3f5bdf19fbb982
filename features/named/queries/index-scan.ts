/** Answers a query from the store's index: scans the entries of its most selective field, and tests the others. */

import { keyOfName } from "../../../base/api/named/name.ts";
import { fieldPrefix } from "../stores/index-entries.ts";
import { type ByteString, encodeScalar, rangeAfter, utf8Of } from "../stores/ordered-keys.ts";
import type { AgentStore } from "../stores/store.ts";
import { anyValueOf, type Condition, meets, rangesOf } from "./conditions.ts";
import { decodeFields, type Fields, isAbsentIn, SIGNATURE } from "./fields.ts";

/** Entries in one request to the store. */
const PAGE = 512;
/**
 * Limits for counting each condition's index entries. They are tried in turn until some condition has fewer entries
 * than the limit.
 */
const PROBES = [256, 8192, 262_144];
/** Most entries that are sorted in memory. With more, the index of `orderBy` is scanned. */
const MAX_SORTED = 8192;

/** A valid query. `kind` is an `indexedKind`. */
export interface Query {
  readonly kind: string;
  readonly conditions: readonly Condition[];
  readonly orderBy: string | undefined;
  readonly reverse: boolean;
  /** Return only the matches after this {@link positionOf}. Requires `orderBy`. */
  readonly after: ByteString | undefined;
  readonly signal: AbortSignal | undefined;
}

/** A match. */
export interface Found {
  readonly key: string;
  readonly fields: Fields;
}

/** The matches, in pages that may be empty. Rejects with the store's error. */
export async function* scanIndex(store: AgentStore, query: Query): AsyncGenerator<Found[]> {
  const { conditions, orderBy } = query;
  if (orderBy === undefined) {
    const best =
      conditions.length > 1 ? await narrowest(store, query, Number.POSITIVE_INFINITY) : undefined;
    return yield* scan(store, query, best ?? conditions[0] ?? anyValueOf(SIGNATURE));
  }
  const ordered = conditions.find(({ field }) => field === orderBy) ?? anyValueOf(orderBy);
  const best = await narrowest(store, query, MAX_SORTED);
  if (best === undefined || best === ordered)
    return yield* scan(store, query, ordered, query.after);
  const all: Found[] = [];
  for await (const page of scan(store, { ...query, conditions: [...conditions, ordered] }, best))
    all.push(...page);
  yield inOrder(all, query);
}

/** A sort key for a match: its value of the field `orderBy`, which it must have, followed by its key. */
export function positionOf({ key, fields }: Found, orderBy: string): ByteString {
  return encodeScalar(fields[orderBy]) + utf8Of(key);
}

/** The matches beyond the query's `after`, in its order. */
export function inOrder(matches: Found[], { orderBy, reverse, after }: Query): Found[] {
  if (orderBy === undefined) return matches;
  return matches
    .filter(({ fields }) => Object.hasOwn(fields, orderBy))
    .map((found) => [positionOf(found, orderBy), found] as const)
    .filter(([at]) => after === undefined || (reverse ? at < after : at > after))
    .sort(([a], [b]) => (a < b === reverse ? 1 : -1))
    .map(([, found]) => found);
}

/**
 * The condition with the fewest index entries; undefined if every condition reaches the largest of `PROBES` that is at
 * most `most`.
 */
async function narrowest(
  store: AgentStore,
  { kind, conditions }: Query,
  most: number,
): Promise<Condition | undefined> {
  for (const limit of PROBES.filter((each) => each <= most)) {
    const counts = await Promise.all(
      conditions.map(async (condition) => {
        let count = 0;
        for (const range of rangesOf(kind, condition, limit))
          if (count < limit) count += await store.countIndex(range);
        return count;
      }),
    );
    const fewest = Math.min(...counts);
    if (fewest < limit) return conditions[counts.indexOf(fewest)];
  }
  return undefined;
}

async function* scan(
  store: AgentStore,
  query: Query,
  by: Condition,
  after?: ByteString,
): AsyncGenerator<Found[]> {
  // An agent whose field changes during the scan may come up again.
  const seen = new Set<string>();
  for (let range of rangesOf(query.kind, by, PAGE, query.reverse)) {
    if (after !== undefined) {
      const { from, to } = rangeAfter(range, fieldPrefix(query.kind, by.field) + after);
      range = {
        ...range,
        from: from > range.from ? from : range.from,
        to: to < range.to ? to : range.to,
      };
    }
    for (let isFull = range.from < range.to; isFull;) {
      query.signal?.throwIfAborted();
      const hits = await store.scanIndex(range);
      const page = hits
        .filter(([, , json]) => !isAbsentIn(json))
        .map(([, name, json]) => ({ key: keyOfName(name), fields: decodeFields(json) }))
        .filter(({ key, fields }) => !seen.has(key) && meets(fields, query.conditions));
      for (const { key } of page) seen.add(key);
      yield page;
      isFull = hits.length === PAGE;
      if (isFull) range = rangeAfter(range, hits[PAGE - 1][0]);
    }
  }
}
