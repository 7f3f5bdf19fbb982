import type { PgRow, PgValue } from "../../../base/platform/databases/postgres.ts";
import { blobOf, type KeyRange } from "./ordered-keys.ts";
import { pageOfRows } from "./rows.ts";

/** Ranges in one statement. Each may return a whole page. */
const MAX_RANGES = 32;

interface Batch {
  readonly reads: [name: string, range: KeyRange][];
  readonly rows: Promise<readonly PgRow[]>;
}

/** Runs the statement for many ranges. It calls `takeValues` later, when it has a connection. */
type ReadRanges = (takeValues: () => PgValue[]) => Promise<readonly PgRow[]>;

/**
 * Lets the reads of rows that wait for a connection share a statement. Keyed calls and runs each read a few rows, and
 * a node has only one connection for that in steady use.
 */
export class RowReads {
  readonly #readRanges: ReadRanges;
  /** The batch that further reads may join. */
  #open: Batch | undefined;

  constructor(readRanges: ReadRanges) {
    this.#readRanges = readRanges;
  }

  /** Resolves to a page of an ascending range. Rejects with the statement's error. */
  async read(name: string, range: KeyRange): Promise<Uint8Array> {
    this.#open ??= this.#newBatch();
    const { reads, rows } = this.#open;
    const place = reads.push([name, range]);
    if (place === MAX_RANGES) this.endBatch();
    return pageOfRows((await rows).filter((row) => row.place === place));
  }

  /** Call it before a write, which later reads must see. */
  endBatch(): void {
    this.#open = undefined;
  }

  #newBatch(): Batch {
    const reads: Batch["reads"] = [];
    const end = (): void => {
      if (this.#open?.reads === reads) this.endBatch();
    };
    const rows = this.#readRanges(() => {
      end();
      return [
        reads.map(([name]) => Buffer.from(name)),
        reads.map(([, { from }]) => blobOf(from)),
        reads.map(([, { to }]) => blobOf(to)),
        reads.map(([, { limit }]) => limit),
      ];
    });
    return { reads, rows: rows.finally(end) };
  }
}
