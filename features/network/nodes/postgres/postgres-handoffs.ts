import {
  answerBatch,
  type BatchedRequest,
  BatchQueue,
} from "../../../../base/platform/batch-queue.ts";
import type { PgRow, PgValue } from "../../../../base/platform/databases/postgres.ts";
import type { SharedRecords } from "../transport/node-bus.ts";
import { SQL } from "./schema.ts";

/** Maximum size of the values that one statement writes, bytes. A larger value goes alone. */
const WRITE_BYTES = 512 * 1024;
/** Maximum values that one statement reads. Each may be as large as a message. */
const READ_VALUES = 32;

type Value = readonly [name: string, bytes: Uint8Array];

/**
 * Stores and reads, in batches, the agent states that nodes hand over. A stop hands over hundreds of small parts at
 * once. One statement per part would outlast the stop's deadline on a distant database, and hold up the journal's
 * writes.
 */
export function postgresHandoffs(
  query: (text: string, values: PgValue[]) => Promise<readonly PgRow[]>,
): Pick<SharedRecords, "keep" | "kept" | "discardKept"> {
  const writes = new BatchQueue<BatchedRequest<Value, boolean>>(
    (batch) => answerBatch(batch, writeAll),
    {
      maxWeight: WRITE_BYTES,
      weigh: ({ request: [, bytes] }) => bytes.length,
      defer: setImmediate,
    },
  );
  const reads = new BatchQueue<BatchedRequest<string, Uint8Array | undefined>>(
    (batch) => answerBatch(batch, readAll),
    { maxWeight: READ_VALUES, defer: setImmediate },
  );

  async function writeAll(values: readonly Value[]): Promise<boolean[]> {
    // A statement may write each row only once, so the last value of a name wins.
    const latest = new Map(values);
    const lengths = Array.from(latest.values(), ({ length }) => length);
    const starts = [0];
    for (const length of lengths.slice(0, -1)) starts.push((starts.at(-1) as number) + length);
    const bytes = Buffer.concat([...latest.values()]);
    await query(SQL.keep, [[...latest.keys()], starts, lengths, bytes]);
    return values.map(() => true);
  }

  async function readAll(names: readonly string[]): Promise<(Uint8Array | undefined)[]> {
    const rows = await query(SQL.kept, [names]);
    const found = new Map(rows.map(({ name, bytes }) => [name, bytes as Uint8Array]));
    return names.map((name) => found.get(name));
  }

  async function discardKept(isObsolete: (name: string) => boolean): Promise<void> {
    const rows = (await query(SQL.handoffNames, [])).filter(({ name }) => isObsolete(String(name)));
    if (rows.length === 0) return;
    const columns = ["name", "version"].map((column) => rows.map((row) => String(row[column])));
    await query(SQL.discard, columns);
  }

  return {
    discardKept,
    keep: (name, bytes) =>
      new Promise((resolve) =>
        writes.push({ request: [name, bytes], resolve, reject: () => resolve(false) }),
      ),
    kept: (request) => new Promise((resolve, reject) => reads.push({ request, resolve, reject })),
  };
}
