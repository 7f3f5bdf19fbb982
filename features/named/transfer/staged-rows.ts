/**
 * Replaces all of an agent's rows in one commit, even if they are more than a commit can hold:
 *
 *   1. The new rows are written to a reserved table, in which no action sees them.      importStage "unused"
 *   2. The import commits the new state. From now on the staged rows are the agent's.   importStage "committed"
 *   3. They are copied over the user's tables,
 *   4. and deleted.                                                                     importStage "unused", then none
 *
 * Each turn first does what is left of steps 3 and 4, so a crash leaves either the old agent or the new one.
 */

import type { ImportStage } from "../schedules/schedule-table.ts";
import { type ByteString, HIGHEST } from "../stores/ordered-keys.ts";
import { type RowWrite, readWrites, sizeOfWrite } from "../stores/row-writes.ts";
import type { StoreAccess } from "../stores/store.ts";
import { rowPages } from "../tables/row-pages.ts";
import { STAGED, USER_ROWS } from "./row-keys.ts";

/** Maximum bytes of row writes in one commit of an import, unless it has a single row. */
const COMMIT_BYTES = 8 * 1024 * 1024;
const PAGE_ROWS = 1024;
const STAGED_ROWS = [[STAGED, STAGED + HIGHEST]] as const;

type Pages = AsyncIterable<readonly RowWrite[]>;

/** An agent whose rows are being replaced. The store must have all its commits so far. */
export interface RowTarget {
  readonly name: string;
  /** False for an agent that has never had rows. */
  readonly hasRows: boolean;
  readonly store: StoreAccess;
  /** Commits these writes and the stage, and nothing else. Resolves when the store has them. */
  commit(writes: readonly RowWrite[], stage: ImportStage | undefined): Promise<void>;
}

/** What the import's own commit has to include. With a `stage`, call {@link finishStagedRows} after it. */
export interface PreparedRows {
  readonly writes: readonly RowWrite[];
  readonly stage?: "committed";
}

/** Prepares to replace the user's rows by those in `pages`, and changes nothing that the user can see. */
export async function prepareRows(
  target: RowTarget,
  pages: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<PreparedRows> {
  const batches = inBatches(writesOf(pages));
  const first = (await batches.next()).value as Batch;
  if (first.isLast) {
    if (!target.hasRows) return first;
    const old = (await inBatches(deletionsOf(target, USER_ROWS)).next()).value as Batch;
    if (old.isLast && old.bytes + first.bytes <= COMMIT_BYTES)
      return { writes: [...new Map([...old.writes, ...first.writes])] };
  }
  const stage = ({ writes }: Batch): Promise<void> =>
    target.commit(
      writes.map(([key, value]) => [STAGED + key, value]),
      "unused",
    );
  if (target.hasRows) await commitAll(target, deletionsOf(target, STAGED_ROWS), "unused");
  await stage(first);
  for await (const batch of batches) await stage(batch);
  return { writes: [], stage: "committed" };
}

/** Does what is left after an import's commit, or after an import that ended before it. It can be repeated. */
export async function finishStagedRows(target: RowTarget, stage: ImportStage): Promise<void> {
  if (stage === "committed") {
    await commitAll(target, deletionsOf(target, USER_ROWS), stage);
    await commitAll(target, unstaged(target), stage);
  }
  await commitAll(target, deletionsOf(target, STAGED_ROWS), "unused");
  await target.commit([], undefined);
}

interface Batch {
  readonly writes: readonly RowWrite[];
  readonly bytes: number;
  readonly isLast: boolean;
}

/** Yields at least one batch, which may be empty. */
async function* inBatches(pages: Pages): AsyncGenerator<Batch> {
  const writes: RowWrite[] = [];
  let bytes = 0;
  for await (const page of pages)
    for (const write of page) {
      const size = STAGED.length + sizeOfWrite(...write);
      if (bytes > 0 && bytes + size > COMMIT_BYTES) {
        yield { writes: writes.splice(0), bytes, isLast: false };
        bytes = 0;
      }
      writes.push(write);
      bytes += size;
    }
  yield { writes, bytes, isLast: true };
}

async function commitAll(target: RowTarget, pages: Pages, stage: ImportStage): Promise<void> {
  for await (const { writes } of inBatches(pages))
    if (writes.length > 0) await target.commit(writes, stage);
}

async function* writesOf(pages: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Pages {
  for await (const page of pages) yield [...readWrites(page)];
}

async function* unstaged(target: RowTarget): Pages {
  for await (const page of storedPages(target, ...STAGED_ROWS[0]))
    yield page.map(([key, value]) => [key.slice(STAGED.length), value]);
}

async function* deletionsOf(target: RowTarget, ranges: typeof USER_ROWS): Pages {
  for (const [from, to] of ranges)
    for await (const page of storedPages(target, from, to))
      yield page.map(([key]) => [key, undefined]);
}

function storedPages({ store, name }: RowTarget, from: ByteString, to: ByteString): Pages {
  return rowPages(store, name, { from, to, reverse: false, limit: PAGE_ROWS });
}
