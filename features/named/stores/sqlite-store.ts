import { dirname } from "node:path";
import { MessageChannel } from "node:worker_threads";
import { hashOf } from "../../../actors/thread/names.ts";
import { StoreProgress } from "../../../actors/thread/store-progress.ts";
import { DatabaseThread } from "../../../base/platform/databases/database-thread.ts";
import { dumpThroughFile } from "./dump.ts";
import { MAX_FILTERED_NAMES, NameFilter } from "./name-filter.ts";
import { packAgents } from "./packed-agents.ts";
import type { StoreCheck } from "./sqlite-check.ts";
import type { SqliteAgents, SqliteFile } from "./sqlite-database.ts";
import { sqliteError } from "./sqlite-errors.ts";
import { inspectStore } from "./sqlite-inspection.ts";
import type { AgentStore } from "./store.ts";

/** Names that are read at a time for the filter. Other requests wait for one such page. */
const FILTER_PAGE = 1024;

type OnThread<Method extends (...args: never[]) => unknown> = (
  ...args: Parameters<Method>
) => Promise<Awaited<ReturnType<Method>>>;

/** The store of a single node. */
export interface SqliteStore extends Required<AgentStore> {
  /** Reads everything, while other calls continue. */
  check(): Promise<StoreCheck>;
  readonly rebuild: OnThread<SqliteAgents["rebuild"]>;
  readonly journalBatch: OnThread<SqliteAgents["journalBatch"]>;
  readonly forgetJournalBatch: OnThread<SqliteAgents["forgetJournalBatch"]>;
}

/**
 * Opens the store of a single node: an SQLite file on its own thread, in a directory that exists. Rejects, and changes
 * nothing, if it cannot be read, and with MESH_JOURNAL_CORRUPT if it is damaged as a whole, is behind the journal's
 * `progress`, or is missing and may not be created.
 *
 * Calls reject with MESH_STORE_FULL on a full disk and with MESH_STORE otherwise; they can be repeated. If the thread
 * dies, the next call starts a new one.
 */
export async function openSqliteStore(
  path: string,
  mayCreate = true,
  progress: StoreProgress = new StoreProgress(),
): Promise<SqliteStore> {
  /** A Bloom filter of stored names, to which the database thread adds each name that it saves. */
  const filter = new NameFilter();
  const damageCount = new Int32Array(new SharedArrayBuffer(4));
  let thread: DatabaseThread | undefined;
  let closed: Promise<void> | undefined;
  let dumps: Promise<void> | undefined;
  let filled: Promise<SharedArrayBuffer | undefined> | undefined;

  function runningThread(): DatabaseThread {
    if (closed !== undefined) throw sqliteError(path, "it is closed");
    if (thread === undefined || thread.hasExited)
      thread = new DatabaseThread("features/named/stores/sqlite-thread.ts", {
        workerData: {
          path,
          mayCreate,
          filter: filter.memory,
          progress: progress.memory,
          damageCount,
        } satisfies SqliteFile,
        toError: ({ message }) => sqliteError(path, message),
        onNotification(warning) {
          const { message, code } = warning as { message: string; code: string };
          process.emitWarning(message, { code });
        },
      });
    return thread;
  }

  /** Calls a method of the file on its thread. */
  function method<Name extends keyof SqliteAgents>(name: Name): OnThread<SqliteAgents[Name]> {
    return async (...args) => await runningThread().call<never>(name, args);
  }

  async function fillFilter(): Promise<SharedArrayBuffer | undefined> {
    const counts = await store.counts();
    if (Object.values(counts).reduce((sum, count) => sum + count, 0) > MAX_FILTERED_NAMES)
      return undefined;
    for (const kind of Object.keys(counts)) {
      let page = await store.names(kind, undefined, FILTER_PAGE);
      for (; page.length > 0; page = await store.names(kind, page.at(-1), FILTER_PAGE))
        for (const name of page) filter.add(hashOf(name));
    }
    return filter.memory;
  }

  const store: SqliteStore = {
    check() {
      const checking = method("allowReaders")().then(() => inspectStore("checkStore", path, true));
      // Like a dump, it keeps the write-ahead log from being emptied.
      dumps = Promise.allSettled([dumps, checking]).then(() => {});
      return checking;
    },
    rebuild: method("rebuild"),
    journalBatch: method("journalBatch"),
    forgetJournalBatch: method("forgetJournalBatch"),
    // A health check must not wait for a busy store that has met no damage.
    knownDamage: async () => (Atomics.load(damageCount, 0) === 0 ? [] : method("knownDamage")()),
    load: method("load"),
    save: (agents) => method("save")(packAgents(agents)),
    swap: method("swap"),
    saveBody: method("saveBody"),
    loadBody: method("loadBody"),
    rows: method("rows"),
    reindex: method("reindex"),
    countIndex: method("countIndex"),
    scanIndex: method("scanIndex"),
    due: method("due"),
    names: method("names"),
    sizes: method("sizes"),
    counts: method("counts"),
    nameFilter() {
      filled ??= fillFilter().catch((error) => {
        filled = undefined;
        throw error;
      });
      return filled;
    },
    dump() {
      const dumping = dumpThroughFile(dirname(path), method("dump"));
      dumps = Promise.allSettled([dumps, dumping]).then(() => {});
      return dumping;
    },
    async compact() {
      // Wait for all dumps, because a running dump keeps the write-ahead log from being emptied.
      for (let awaited: typeof dumps; awaited !== dumps; await awaited) awaited = dumps;
      await method("compact")();
    },
    /** Lets running dumps finish. */
    close() {
      closed ??= Promise.resolve(dumps).then(() => {
        thread?.call("close").catch(() => {});
        return thread?.exited;
      });
      return closed;
    },
    async connect() {
      const { port1, port2 } = new MessageChannel();
      await runningThread().call("connect", [port2], [port2]);
      return port1;
    },
  };
  try {
    await store.counts();
  } catch (error) {
    await store.close();
    throw error;
  }
  mayCreate = false;
  return store;
}
