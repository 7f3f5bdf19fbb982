import { type KeyRange, rangeAfter } from "../stores/ordered-keys.ts";
import { type Row, readWrites } from "../stores/row-writes.ts";
import type { StoreAccess } from "../stores/store.ts";

/** All stored rows in a range, in pages of at most `limit` rows and about `PAGE_BYTES`. Rejects with the store's error. */
export async function* rowPages(
  store: StoreAccess,
  name: string,
  range: KeyRange,
): AsyncGenerator<readonly Row[]> {
  for (let rest = range; ;) {
    const page = [...readWrites(await store.rows(name, rest))] as Row[];
    if (page.length === 0) return;
    yield page;
    rest = rangeAfter(rest, page[page.length - 1][0]);
  }
}
