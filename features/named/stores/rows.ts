/** Conversions that the stores share. The SQL drivers differ in the types of blobs and large integers. */

import { hashOf } from "../../../actors/thread/names.ts";
import type { IndexHit } from "./index-entries.ts";
import { byteStringOf } from "./ordered-keys.ts";
import { appendWrites, KEEP_ROWS, type Row } from "./row-writes.ts";
import type { AgentSize, StoredAgent, Swap } from "./store.ts";

/** A blob with a dedicated ArrayBuffer, so that posting it to a thread does not copy a whole Buffer pool. */
export function bytesOf(blob: unknown): Uint8Array {
  const bytes = blob instanceof Uint8Array ? blob : new Uint8Array(blob as ArrayBuffer);
  return bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes);
}

/** The text in a blob of UTF-8. */
export function textOf(blob: unknown): string {
  return Buffer.from(blob as Uint8Array).toString();
}

/** The agent in a row of the table `agents`. */
export function agentOfRow(name: string, row: Readonly<Record<string, unknown>>): StoredAgent {
  return {
    name,
    hash: Number(row.hash),
    revision: Number(row.revision),
    dueMs: row.due_ms === null ? undefined : Number(row.due_ms),
    record: bytesOf(row.record),
    profile: row.profile === null ? undefined : bytesOf(row.profile),
    fields: row.fields ? textOf(row.fields) : undefined,
  };
}

/** Converts a result row with an agent's name and size. */
export function sizeOfRow({ name, bytes }: Readonly<Record<string, unknown>>): AgentSize {
  return { name: textOf(name), bytes: Number(bytes) };
}

/** Encodes a page of rows as writes, in a dedicated ArrayBuffer. */
export function pageOf(rows: readonly Row[]): Uint8Array {
  return bytesOf(appendWrites(KEEP_ROWS, rows));
}

/** Like {@link pageOf}, for result rows of the SQL table `table_rows`. */
export function pageOfRows(rows: readonly Readonly<Record<string, unknown>>[]): Uint8Array {
  return pageOf(rows.map(({ key, value }) => [byteStringOf(key), bytesOf(value)]));
}

/** Converts a result row of `index_entries` that is joined with its agent. */
export function hitOfRow({ entry, name, fields }: Readonly<Record<string, unknown>>): IndexHit {
  return [byteStringOf(entry), textOf(name), textOf(fields)];
}

/**
 * For each swap, whether it takes effect: it is the first swap of its name, and its `expected` equals the record in
 * `found`.
 */
export function matchSwaps(
  swaps: readonly Swap[],
  found: readonly (Pick<StoredAgent, "record"> | undefined)[],
): boolean[] {
  const seen = new Set<string>();
  return swaps.map(({ name, expected }, i) => {
    if (seen.has(name)) return false;
    seen.add(name);
    return isSame(found[i]?.record, expected);
  });
}

/** Whether `found` exists and has the same record as the given agent. */
export function hasSameRecord({ record }: StoredAgent, found: StoredAgent | undefined): boolean {
  return record !== undefined && isSame(record, found?.record);
}

function isSame(one: Uint8Array | undefined, other: Uint8Array | undefined): boolean {
  return one && other ? Buffer.compare(one, other) === 0 : one === other;
}

/** What a swap stores. */
export function agentOfSwap({ name, record, fields }: Swap): StoredAgent {
  return {
    name,
    hash: hashOf(name),
    revision: 1,
    dueMs: undefined,
    profile: undefined,
    record,
    fields: record && fields,
  };
}

/**
 * The range [from, to) of a kind's names after `after`. It ends at `kind;` because the semicolon follows the colon in
 * byte order.
 */
export function kindRange(kind: string, after: string | undefined): [from: Buffer, to: Buffer] {
  return [Buffer.from(after === undefined ? `${kind}:` : `${after}\0`), Buffer.from(`${kind};`)];
}
