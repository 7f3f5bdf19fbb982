/** Offline access to a stopped mesh's conflict log. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type ConflictLog, promised } from "../../../base/api/services/conflict-log.ts";
import { readStore } from "../../../base/platform/databases/store-plan.ts";
import { logFiles, neverLogged } from "../../../base/platform/files/data-paths.ts";
import { JOURNAL_DIRECTORY } from "../../../storage/journal/journal-files.ts";
import { MemoryLog } from "../../../supervisors/conflicts/store/memory-log.ts";
import { PostgresLog } from "../../../supervisors/conflicts/store/postgres-log.ts";
import { SqliteLog } from "../../../supervisors/conflicts/store/sqlite-log.ts";
import { ConsoleError, EXIT } from "../../terminal/exit.ts";

/** Opens the conflict log read-only, from the store in MESH_STORE or else from the data directory. */
export async function readLog<T>(
  dataDir: string,
  env: NodeJS.ProcessEnv,
  read: (log: ConflictLog) => Promise<T>,
): Promise<T> {
  const log = await openLog(dataDir, env);
  return read(log).finally(() => log.close());
}

async function openLog(dataDir: string, env: NodeJS.ProcessEnv): Promise<ConflictLog> {
  const { MESH_STORE: url, MESH_STORE_NODE: node } = env;
  const store = url ? readStore({ url, ...(node && { node }) }, env) : undefined;
  if (store !== undefined) return PostgresLog.openToRead({ store, dataDir });
  // A mesh creates its log at the first entry.
  if (neverLogged(dataDir) && existsSync(join(dataDir, JOURNAL_DIRECTORY)))
    return promised(new MemoryLog());
  if (existsSync(logFiles(dataDir).log)) return promised(new SqliteLog(dataDir, { toRead: true }));
  const message = `no mesh is running in ${dataDir}, and there is no conflict log there`;
  throw new ConsoleError("CONSOLE_NO_LOG", message, EXIT.unavailable);
}
