/** Offline access to a stopped mesh's conflict log. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type ConflictLog, promised } from "../../../api/services/conflict-log.ts";
import { logFiles, neverLogged } from "../../../platform/files/data-paths.ts";
import { JOURNAL_DIRECTORY } from "../../../storage/journal/journal-files.ts";
import { MemoryLog } from "../../../supervisors/conflicts/store/memory-log.ts";
import { PostgresLog } from "../../../supervisors/conflicts/store/postgres-log.ts";
import { SqliteLog } from "../../../supervisors/conflicts/store/sqlite-log.ts";
import { readStore } from "../../../supervisors/conflicts/store/store-plan.ts";
import { ConsoleError, EXIT } from "../../terminal/exit.ts";

/** Opens the conflict log read-only, from the store in MESH_STORE or else from the data directory. */
export async function readLog<T>(
  dataDir: string,
  env: NodeJS.ProcessEnv,
  read: (log: ConflictLog) => Promise<T>,
): Promise<T> {
  const { MESH_STORE: url, MESH_STORE_NODE: node } = env;
  const store = url ? readStore({ url, ...(node && { node }) }, env) : undefined;
  if (store !== undefined) {
    const log = await PostgresLog.openToRead({ store, dataDir });
    try {
      return await read(log);
    } finally {
      await log.close();
    }
  }
  const { log } = logFiles(dataDir);
  // A mesh creates its log at the first entry.
  if (neverLogged(dataDir) && existsSync(join(dataDir, JOURNAL_DIRECTORY)))
    return read(promised(new MemoryLog()));
  if (!existsSync(log)) {
    const message = `no mesh is running in ${dataDir}, and there is no conflict log there`;
    throw new ConsoleError("CONSOLE_NO_LOG", message, EXIT.unavailable);
  }
  const file = new SqliteLog(dataDir, { toRead: true });
  try {
    return await read(promised(file));
  } finally {
    file.close();
  }
}
