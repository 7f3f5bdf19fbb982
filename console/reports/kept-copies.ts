/** Counts a data directory's backups and frozen files, with their ages, and measures its conflict log. */
import { readdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { backupsOf, logFiles } from "../../base/platform/files/data-paths.ts";

/** Copies of one kind. */
export interface Copies {
  readonly count: number;
  /** When the newest was taken, ms since the epoch; undefined when there is none. */
  readonly newestMs: number | undefined;
}

/** The backups, frozen files and conflict log size of a data directory. */
export interface KeptCopies {
  readonly backups: Copies;
  readonly frozen: Copies;
  readonly logBytes: number | undefined;
}

/** Scans a data directory; undefined if the mesh has none. */
export async function keptCopies(dataDir: string | undefined): Promise<KeptCopies | undefined> {
  if (dataDir === undefined) return undefined;
  const { size: logBytes } = (await stat(logFiles(dataDir).log).catch(() => undefined)) ?? {};
  return {
    // Further backups of a frozen mesh have the same time, and a number after it.
    backups: await copiesIn(backupsOf(dataDir), /Z(-\d+)?$/),
    frozen: await copiesIn(join(dataDir, "frozen"), /\.mesh$/),
    logBytes,
  };
}

/** Takes the times from the file names, because a file's mtime changes when it is copied. */
async function copiesIn(folder: string, pattern: RegExp): Promise<Copies> {
  const names = (await readdir(folder).catch(() => [])).filter((name) => pattern.test(name));
  const moments = names
    .map((name) => Date.parse(name.replace(/^(.{10}T\d\d)-(\d\d)-(.*Z).*$/, "$1:$2:$3")))
    .filter((atMs) => Number.isFinite(atMs));
  return { count: moments.length, newestMs: moments.sort((a, b) => a - b).at(-1) };
}
