/** Reads everything in an SQLite store. That takes long, so it runs on a separate thread: see `inspectStore`. */

import { getOrCreate } from "../../../base/coordination/primitives/bounded-map.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { openSqlite } from "../../../base/platform/databases/sqlite.ts";
import { isStructural, StructureError } from "../../../base/platform/databases/sqlite-damage.ts";
import { FORMAT, NO_CHECKSUM, readFormat } from "../../../storage/migrations/sqlite-store.ts";
import { type ChangingStep, ChangingSteps } from "./changing-steps.ts";
import { isDamaged } from "./damage.ts";
import { FIRST_ROWS } from "./dump.ts";
import { entriesOf } from "./index-entries.ts";
import { blobOf, rangeAfter } from "./ordered-keys.ts";
import { readWrites } from "./row-writes.ts";
import { dumpSteps } from "./sqlite-dump.ts";
import { SqliteReader } from "./sqlite-reader.ts";
import { KEY_OF } from "./sqlite-schema.ts";
import { RESERVED_PREFIX, type StoredAgent } from "./store.ts";

/** An agent that has lost data. */
export interface DamagedAgent {
  /** `kind:key`. A name that begins with `#` is one of the mesh's own records, such as a device's key. */
  readonly name: string;
  readonly lostState: boolean;
  readonly lostRows: number;
}

/** What a store has. */
export interface StoreContents {
  /** Stored agents and rows, damaged ones included. */
  readonly agents: number;
  readonly rows: number;
  /** Values that have no checksum yet, because they were written in format 1 or 2. */
  readonly unchecked: number;
  readonly damaged: readonly DamagedAgent[];
  /** At most 1,000 steps of unfinished runs of format 1 that have changed their transaction. */
  readonly changingSteps: readonly ChangingStep[];
}

/** The contents and the journal's batch at the latest write, or the damage to the file's structure that ended the check. */
export type StoreCheck =
  { readonly contents: StoreContents; readonly journalBatch: number } | { readonly fault: string };

/** Checks the file as of one commit. With `isOpen`, a store is using it. Throws errors that are not damage. */
export function checkStore(path: string, isOpen: boolean): StoreCheck {
  const db = openSqlite(path, { readOnly: isOpen });
  try {
    // An exclusive connection needs no file for the log's index.
    if (!isOpen) db.exec("PRAGMA locking_mode = EXCLUSIVE");
    db.exec("PRAGMA cell_size_check = ON; BEGIN");
    const file = new SqliteReader(db, readFormat(db));
    const verdict = String(file.sql("PRAGMA integrity_check(1)").all()[0].integrity_check);
    if (verdict !== "ok") return { fault: verdict.split("\n").at(-1) as string };
    return { contents: readContents(file), journalBatch: file.journalBatch() };
  } catch (error) {
    if (!isStructural(error)) throw error;
    return { fault: error.message };
  } finally {
    db.close();
  }
}

function readContents(file: SqliteReader): StoreContents {
  const damaged = new Map<string, { name: string; lostState: boolean; lostRows: number }>();
  const lossOf = (name: string): { lostState: boolean; lostRows: number } =>
    getOrCreate(damaged, name, () => ({ name, lostState: false, lostRows: 0 }));
  let [records, agents, rows] = [0, 0, 0];
  let latest = "";
  const changingSteps = new ChangingSteps();
  const steps = dumpSteps(file, {
    addAgent(agent) {
      latest = agent.name;
      records++;
      if (!latest.startsWith(RESERVED_PREFIX)) agents++;
      if (isDamaged(agent.record)) lossOf(latest).lostState = true;
      else assertFindable(file, agent);
    },
    addRows(page) {
      const writes = [...readWrites(page)];
      rows += writes.length;
      for (const [key, value] of writes)
        if (isDamaged(value)) lossOf(latest).lostRows++;
        else changingSteps.add(latest, [key, value]);
      return writes.length === 0 ? undefined : rangeAfter(FIRST_ROWS, writes[writes.length - 1][0]);
    },
    addBody({ name, body }) {
      if (isDamaged(body)) lossOf(name).lostState = true;
    },
  });
  while (!steps.next().done);
  if (Object.values(file.counts()).reduce((sum, count) => sum + count, 0) !== records)
    throw new StructureError("the counts of agents are wrong");
  const unchecked = file.format < FORMAT ? records + rows : countUnchecked(file);
  return {
    agents,
    rows,
    unchecked,
    changingSteps: changingSteps.found,
    damaged: [...damaged.values()].sort((a, b) => (a.name < b.name ? -1 : 1)),
  };
}

/** A query cannot notice that an entry is missing from the index of fields. */
function assertFindable(file: SqliteReader, { name, fields }: StoredAgent): void {
  if (fields === undefined) return;
  const key = Buffer.from(name);
  const select = file.sql("SELECT 1 FROM index_entries WHERE entry = ? AND name = ?");
  const isFindable =
    file.head(key) !== "damaged" &&
    attempt(() => entriesOf(name, fields))?.every((entry) => select.get(blobOf(entry), key));
  if (!isFindable) throw new StructureError(`the index of fields lacks ${name}`);
}

function countUnchecked({ sql }: SqliteReader): number {
  return Object.keys(KEY_OF)
    .map((table) =>
      Number(sql(`SELECT count(*) AS n FROM ${table} WHERE checksum = ${NO_CHECKSUM}`).get()?.n),
    )
    .reduce((sum, count) => sum + count);
}
