import { existsSync, renameSync } from "node:fs";
import { join } from "node:path";
import { JOURNAL_LOCK } from "../../base/platform/files/data-paths.ts";
import { lockFolder } from "../../base/platform/locks/directory-lock.ts";
import { ExtentFile } from "./journal-extent.ts";
import { JOURNAL_DIRECTORY } from "./journal-files.ts";

/** Sets the journal of a stopped mesh aside, as `fresh` does, and returns its new path. Throws MESH_DATA_IN_USE. */
export function setJournalAside(dataDir: string): string | undefined {
  const lock = lockFolder(join(dataDir, JOURNAL_LOCK));
  try {
    new ExtentFile(dataDir).remove();
    return archiveDirectory(join(dataDir, JOURNAL_DIRECTORY));
  } finally {
    lock.release();
  }
}

/** Renames an existing journal directory, so that it is kept but not used. Returns its new path. */
export function archiveDirectory(folder: string): string | undefined {
  if (!existsSync(folder)) return undefined;
  let number = 1;
  while (existsSync(`${folder}.aside-${number}`)) number++;
  const aside = `${folder}.aside-${number}`;
  renameSync(folder, aside);
  return aside;
}

/** Throws MESH_DATA_IN_USE while a mesh runs on the directory. */
export function assertUnlocked(dataDir: string): void {
  lockFolder(join(dataDir, JOURNAL_LOCK)).release();
}
