import { hash } from "node:crypto";
import { turnOfEventLoop } from "../../../base/platform/scheduler.ts";
import type { Spool, SpooledBlock } from "./spool.ts";

const PARTITIONS = 256;
/** Each entry is three numbers: the two halves of a line's digest, and the line number. */
const ENTRY_NUMBERS = 3;
const BLOCK_NUMBERS = 256 * ENTRY_NUMBERS;

interface Partition {
  readonly blocks: SpooledBlock[];
  readonly open: Float64Array;
  length: number;
}

/**
 * Finds two lines with the same identity, even if the lines do not all fit into memory. Their digests are written to a
 * temporary file in partitions, and then compared one partition at a time.
 */
export class DuplicateLines {
  readonly #spool: Spool;
  readonly #partitions = new Map<number, Partition>();

  constructor(spool: Spool) {
    this.#spool = spool;
  }

  add(identity: string, line: number): void {
    const digest = hash("sha256", identity, "buffer");
    const index = digest[12] % PARTITIONS;
    const partition = this.#partitions.get(index) ?? {
      blocks: [],
      open: new Float64Array(BLOCK_NUMBERS),
      length: 0,
    };
    this.#partitions.set(index, partition);
    partition.open[partition.length++] = digest.readUIntLE(0, 6);
    partition.open[partition.length++] = digest.readUIntLE(6, 6);
    partition.open[partition.length++] = line;
    if (partition.length < BLOCK_NUMBERS) return;
    partition.blocks.push(this.#spool.add(new Uint8Array(partition.open.buffer)));
    partition.length = 0;
  }

  /**
   * The number of the first line that duplicates another, and the number of that earlier line. Undefined if there is
   * none.
   */
  async find(): Promise<{ readonly line: number; readonly earlier: number } | undefined> {
    let found: { line: number; earlier: number } | undefined;
    for (const { blocks, open, length } of this.#partitions.values()) {
      const lines = new Map<string, number>();
      const compare = (entries: Float64Array): void => {
        for (let at = 0; at < entries.length; at += ENTRY_NUMBERS) {
          const [digest, line] = [`${entries[at]} ${entries[at + 1]}`, entries[at + 2]];
          const earlier = lines.get(digest);
          if (earlier === undefined) lines.set(digest, line);
          else if (found === undefined || line < found.line) found = { line, earlier };
        }
      };
      for (const block of blocks) {
        compare(new Float64Array(this.#spool.read(block).buffer));
        await turnOfEventLoop();
      }
      compare(open.subarray(0, length));
    }
    return found;
  }
}
