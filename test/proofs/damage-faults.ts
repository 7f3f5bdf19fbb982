// Damages one file of a data directory, and says which agents had data in the damaged part.
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pick } from "./damage-history.ts";

export const FAULTS = [
  "flipped bit",
  "zeroed page",
  "lost tail",
  "missing file",
  "older file",
] as const;
export type Fault = (typeof FAULTS)[number];

const PAGE = 4096;
/** The bytes with which each batch of the journal begins. */
const BATCH_MAGIC = "M3JB";

export interface Damage {
  readonly file: string;
  /** The offset of the first changed byte. */
  readonly at: number;
  /** The keys of the agents whose name is in a changed page of the store, batch of the journal, or rest of the log. */
  readonly touched: ReadonlySet<string>;
}

/** Draws until a fault really changes a file. Half of the draws go to the store, which has the most structure. */
export function damage(
  dataDir: string,
  older: readonly string[],
  fault: Fault,
  random: () => number,
): Damage {
  const files = (readdirSync(dataDir, { recursive: true }) as string[])
    .filter((name) => statSync(join(dataDir, name)).isFile())
    .sort();
  for (;;) {
    const file =
      fault !== "missing file" && random() < 0.5 ? "journal/agents.sqlite" : pick(random, files);
    const path = join(dataDir, file);
    const before = readFileSync(path);
    const after = changed(Buffer.from(before), fault, join(pick(random, older), file), random);
    if (after?.equals(before)) continue;
    if (after === undefined) rmSync(path);
    else writeFileSync(path, after);
    return { file, ...difference(file, before, after ?? Buffer.alloc(0)) };
  }
}

function changed(
  bytes: Buffer,
  fault: Fault,
  olderPath: string,
  random: () => number,
): Buffer | undefined {
  const at = Math.floor(random() * bytes.length);
  const page = at - (at % PAGE);
  switch (fault) {
    case "flipped bit":
      // A third of the flips hit the beginning of a page, where SQLite has its counts and pointers.
      bytes[random() < 1 / 3 ? page + (at % 24) : at] ^= 1 << Math.floor(random() * 8);
      return bytes;
    case "zeroed page":
      return bytes.fill(0, page, Math.min(bytes.length, page + PAGE));
    case "lost tail":
      return bytes.subarray(0, random() < 0.5 ? at : Math.max(0, bytes.length - (at % PAGE)));
    case "missing file":
      return undefined;
    case "older file":
      return existsSync(olderPath) ? readFileSync(olderPath) : bytes;
  }
}

function difference(file: string, before: Buffer, after: Buffer): Omit<Damage, "file"> {
  const touched = new Set<string>();
  for (let from = 0; from < before.length;) {
    const next = file.endsWith(".journal") ? before.indexOf(BATCH_MAGIC, from + 1) : from + PAGE;
    let to = next < 0 ? before.length : next;
    if (!before.subarray(from, to).equals(after.subarray(from, to))) {
      // Each checksum in the log depends on all earlier ones.
      if (file.endsWith("-wal")) to = before.length;
      for (const [, key] of before.toString("latin1", from, to).matchAll(/ledger:(k\d{4})/g))
        touched.add(key);
    }
    from = to;
  }
  return { at: before.findIndex((byte, i) => byte !== after[i]), touched };
}
