import { dirname } from "node:path";
import { MessageChannel, type MessagePort } from "node:worker_threads";
import { hashOf } from "../../actors/thread/names.ts";
import { DatabaseThread } from "../../platform/databases/database-thread.ts";
import { type Dump, dumpThroughFile } from "./dump.ts";
import type { IndexHit } from "./index-entries.ts";
import { MAX_FILTERED_NAMES, NameFilter } from "./name-filter.ts";
import type { KeyRange } from "./ordered-keys.ts";
import { packAgents } from "./packed-agents.ts";
import type { SqliteAgents, SqliteFile } from "./sqlite-database.ts";
import { sqliteError } from "./sqlite-errors.ts";
import type { AgentStore, DueAgent, DueQuery, StoredAgent, Swap } from "./store.ts";

/** Names that are read at a time for the filter. Other requests wait for one such page. */
const FILTER_PAGE = 1024;

/**
 * The store of a single node: an SQLite file on its own thread. Calls reject with MESH_STORE_FULL on a full disk and
 * with MESH_STORE otherwise; they can be repeated. If the thread dies, the next call starts a new one.
 */
export class SqliteStore implements AgentStore {
  readonly #path: string;
  #mayCreate: boolean;
  #thread: DatabaseThread | undefined;
  #closed: Promise<void> | undefined;
  #dumps: Promise<void> | undefined;
  /** The thread adds each name that it saves. */
  readonly #filter = new NameFilter();
  #filled: Promise<SharedArrayBuffer | undefined> | undefined;

  private constructor(path: string, mayCreate: boolean) {
    this.#path = path;
    this.#mayCreate = mayCreate;
  }

  /**
   * Opens or creates the file, in a directory that exists. Rejects, and changes nothing, if it cannot be read, and
   * with MESH_JOURNAL_CORRUPT if it is missing or empty and may not be created.
   */
  static async open(
    path: string,
    { mayCreate }: Pick<SqliteFile, "mayCreate"> = { mayCreate: true },
  ): Promise<SqliteStore> {
    const store = new SqliteStore(path, mayCreate);
    try {
      await store.counts();
      store.#mayCreate = false;
    } catch (error) {
      await store.close();
      throw error;
    }
    return store;
  }

  load(names: readonly string[]): Promise<readonly (StoredAgent | undefined)[]> {
    return this.#call("load", names);
  }

  save(agents: readonly StoredAgent[]): Promise<readonly string[]> {
    return this.#call("save", packAgents(agents));
  }

  nameFilter(): Promise<SharedArrayBuffer | undefined> {
    this.#filled ??= this.#fillFilter().catch((error) => {
      this.#filled = undefined;
      throw error;
    });
    return this.#filled;
  }

  async #fillFilter(): Promise<SharedArrayBuffer | undefined> {
    const filter = this.#filter;
    const counts = await this.counts();
    if (Object.values(counts).reduce((sum, count) => sum + count, 0) > MAX_FILTERED_NAMES)
      return undefined;
    for (const kind of Object.keys(counts)) {
      let page = await this.names(kind, undefined, FILTER_PAGE);
      for (; page.length > 0; page = await this.names(kind, page.at(-1), FILTER_PAGE))
        for (const name of page) filter.add(hashOf(name));
    }
    return filter.memory;
  }

  swap(swaps: readonly Swap[]): Promise<readonly boolean[]> {
    return this.#call("swap", swaps);
  }

  saveBody(name: string, hash: number, revision: number, body: Uint8Array): Promise<void> {
    return this.#call("saveBody", name, hash, revision, body);
  }

  loadBody(name: string, revision: number): Promise<Uint8Array | undefined> {
    return this.#call("loadBody", name, revision);
  }

  rows(name: string, range: KeyRange): Promise<Uint8Array> {
    return this.#call("rows", name, range);
  }

  reindex(agents: readonly StoredAgent[]): Promise<void> {
    return this.#call("reindex", agents);
  }

  countIndex(range: KeyRange): Promise<number> {
    return this.#call("countIndex", range);
  }

  scanIndex(range: KeyRange): Promise<readonly IndexHit[]> {
    return this.#call("scanIndex", range);
  }

  due(query: DueQuery): Promise<readonly DueAgent[]> {
    return this.#call("due", query);
  }

  names(kind: string, after: string | undefined, limit: number): Promise<readonly string[]> {
    return this.#call("names", kind, after, limit);
  }

  counts(): Promise<Record<string, number>> {
    return this.#call("counts");
  }

  dump(): Promise<Dump> {
    const dumping = dumpThroughFile(dirname(this.#path), (fd) => this.#call("dump", fd));
    this.#dumps = Promise.allSettled([this.#dumps, dumping]).then(() => {});
    return dumping;
  }

  /** Lets running dumps finish. */
  close(): Promise<void> {
    const thread = this.#thread;
    const close = (): Promise<void> | undefined => {
      thread?.call("close").catch(() => {});
      return thread?.exited;
    };
    this.#closed ??= Promise.resolve(this.#dumps).then(close);
    return this.#closed;
  }

  async connect(): Promise<MessagePort> {
    const { port1, port2 } = new MessageChannel();
    await this.#runningThread().call("connect", [port2], [port2]);
    return port1;
  }

  async #call<Method extends keyof SqliteAgents>(
    method: Method,
    ...args: Parameters<SqliteAgents[Method]>
  ): Promise<Awaited<ReturnType<SqliteAgents[Method]>>> {
    return await this.#runningThread().call<ReturnType<SqliteAgents[Method]>>(method, args);
  }

  #runningThread(): DatabaseThread {
    const path = this.#path;
    if (this.#closed !== undefined) throw sqliteError(path, "it is closed");
    if (this.#thread === undefined || this.#thread.hasExited)
      this.#thread = new DatabaseThread("named/stores/sqlite-thread.ts", {
        workerData: {
          path,
          mayCreate: this.#mayCreate,
          filter: this.#filter.memory,
        } satisfies SqliteFile,
        toError: ({ message }) => sqliteError(path, message),
      });
    return this.#thread;
  }
}
