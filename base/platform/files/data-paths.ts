/** Paths in a data directory that are needed without the code that writes them. */
import { existsSync } from "node:fs";
import { join } from "node:path";

/** Paths of the conflict log's files in a data directory. */
export function logFiles(dataDir: string): { readonly log: string; readonly anchor: string } {
  return { log: join(dataDir, "conflicts.sqlite"), anchor: join(dataDir, "conflicts.head") };
}

/** The anchor of this node's chain in a conflict log in PostgreSQL. */
export const STORE_ANCHOR = "conflicts-store.head";

/** Whether a data directory has no conflict log, and no signer that could show that it once had one. */
export function neverLogged(dataDir: string): boolean {
  return ![...Object.values(logFiles(dataDir)), join(dataDir, "audit")].some(existsSync);
}

/** The backup directory of a data directory. */
export function backupsOf(dataDir: string): string {
  return join(dataDir, "backups");
}

/** The directory with the copies that `restart` makes of the agents that it resets. */
export function resetsOf(dataDir: string): string {
  return join(dataDir, "resets");
}

/** The temporary directory of a restore, inside a data directory. It remains only if the restore did not finish. */
export const RESTORE_PART = "restore.part";

/** The lock of a data directory. */
export const JOURNAL_LOCK = "journal.lock";
