/** Notices a data directory that is older than its database, as after a machine's return to a snapshot. */
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import { readWord } from "../../../../base/trust/crypto/signed-message.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { endOfJournal } from "../../../../storage/journal/journal-size.ts";
import { behind, isBefore, type LogRecord } from "../replication/journal-replicator.ts";
import type { Mark } from "./mark-file.ts";
import type { MeshDatabase } from "./mesh-database.ts";
import { SQL } from "./schema.ts";

/**
 * Whether the database has, or may have, a commit of this directory's node that the directory knows nothing of. Neither
 * test suffices alone: an append does not raise the counter, and a handover deletes the journal's copy. Rejects with the
 * database's error.
 */
export async function isDiskOutdated(
  dataDir: string,
  mark: Mark | undefined,
  database: MeshDatabase,
): Promise<boolean> {
  if (mark !== undefined) {
    const [row] = await database.query(SQL.markCount, mark.id);
    if (Number(row?.count) > (mark.sentCount ?? mark.count)) return true;
  }
  return hasLongerCopy(dataDir, database);
}

async function hasLongerCopy(dataDir: string, database: MeshDatabase): Promise<boolean> {
  // Opening the journal reports its damage.
  const journal = attempt(() => endOfJournal(dataDir));
  if (journal === undefined) return false;
  const codec = new PayloadCodec();
  // Each node that took over has added a seal after the last part.
  for (let skipped = 0; ; skipped++) {
    const [row] = await database.query(SQL.latestEntry, journal.name, skipped);
    if (row === undefined) return false;
    // The signature is not checked, because setting a journal aside is always safe.
    const stored = row.bytes as Uint8Array;
    const bytes = readWord(stored, "")?.bytes ?? stored;
    const record = attempt(() => codec.decodeBytes(bytes) as LogRecord);
    if (record?.kind === "part") return isBefore(journal.end, behind(record.part));
    if (record?.kind !== "seal") return true;
    if (record.at !== undefined) return isBefore(journal.end, record.at);
  }
}
