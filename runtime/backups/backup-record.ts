/** Where a mesh remembers its backups, which may be on a disk that it cannot see now. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { BackupRecord } from "../../base/api/mesh/backup-api.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { readIfPresent, replaceFile } from "../../base/platform/files/atomic-write.ts";

const FILE = "backups.json";

/** The keeper of a {@link BackupRecord}: a single node's file, or the layer of several nodes. */
export interface BackupRecords {
  /** One key for each live node, this node's first. */
  readonly keys: readonly string[];
  readonly backupRecord: BackupRecord;
  /** Merges the result of `change` into the record, unless it is undefined. Rejects if that cannot be stored. */
  updateBackupRecord(change: (record: BackupRecord) => BackupRecord | undefined): Promise<void>;
}

/** The record of a single node. Without a data directory it is only in memory. */
export function localBackupRecords(
  dataDir: string | undefined,
  isFresh: boolean,
  onUnsaved: (error: unknown) => void,
): BackupRecords {
  // A fresh mesh is another mesh, whose `keep` must leave the backups of the old one alone.
  if (dataDir !== undefined && isFresh) rmSync(join(dataDir, FILE), { force: true });
  const records = {
    keys: ["local"],
    backupRecord: dataDir === undefined ? {} : readBackupRecord(dataDir),
    async updateBackupRecord(change: (record: BackupRecord) => BackupRecord | undefined) {
      const changed = change(records.backupRecord);
      if (changed === undefined) return;
      records.backupRecord = { ...records.backupRecord, ...changed };
      try {
        if (dataDir !== undefined) writeBackupRecord(dataDir, records.backupRecord);
      } catch (error) {
        // A backup to another disk has to work while this one is full.
        onUnsaved(error);
      }
    },
  };
  return records;
}

/** Replaces the record in a data directory. Throws the error of the file system. */
export function writeBackupRecord(dataDir: string, record: BackupRecord): void {
  replaceFile(join(dataDir, FILE), Buffer.from(JSON.stringify(record)));
}

/** The record in a data directory. A damaged one says that a backup is overdue, and so the next backup replaces it. */
export function readBackupRecord(dataDir: string): BackupRecord {
  const record = attempt(() => JSON.parse(readIfPresent(join(dataDir, FILE)) ?? "{}"));
  const isValid =
    record instanceof Object &&
    Number.isFinite(record.scheduledMs ?? 0) &&
    (record.last === undefined || Number.isFinite(record.last?.takenMs));
  return isValid ? record : { scheduledMs: 0 };
}
