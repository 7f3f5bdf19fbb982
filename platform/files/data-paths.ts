/** Paths in a data directory that are needed without the code that writes them. */
import { join } from "node:path";

/** Paths of the conflict log's files in a data directory. */
export function logFiles(dataDir: string): { readonly log: string; readonly anchor: string } {
  return { log: join(dataDir, "conflicts.sqlite"), anchor: join(dataDir, "conflicts.head") };
}

/** The backup directory of a data directory. */
export function backupsOf(dataDir: string): string {
  return join(dataDir, "backups");
}
