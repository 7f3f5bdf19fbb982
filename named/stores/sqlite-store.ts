import { Worker } from "node:worker_threads";
import { MeshError } from "../../api/actor/errors.ts";
import { codeUrl, loaderFlags } from "../../platform/package-files.ts";
import { PendingRequests } from "../../platform/pending-requests.ts";
import { hashOf } from "../../thread/names.ts";
import type { Dump } from "./dump.ts";
import type { IndexHit } from "./index-entries.ts";
import { MAX_FILTERED_NAMES, NameFilter } from "./name-filter.ts";
import type { KeyRange } from "./ordered-keys.ts";
import { packAgents } from "./packed-agents.ts";
import { NO_STORE, type SqliteAgents, type SqliteFile } from "./sqlite-database.ts";
import type { AgentStore, DueAgent, DueQuery, StoredAgent, Swap } from "./store.ts";

/** A method call for the store's thread. */
export interface SqliteRequest {
  readonly id: number;
  readonly method: keyof SqliteAgents;
  readonly args: readonly unknown[];
}

/** Its result, or the message of its error. */
export interface SqliteAnswer {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: string;
  /** Set if the error was a MeshError. */
  readonly code?: string;
}

/** The thread's young generation, MiB. Its garbage is short-lived, and a larger one would only hold more of it. */
const YOUNG_MIB = 4;
/** Names that are read at a time for the filter. Other requests wait for one such page. */
const FILTER_PAGE = 1024;

/**
 * The store of a single node: an SQLite file on its own thread. Calls reject with MESH_STORE_FULL on a full disk and
 * with MESH_STORE otherwise; they can be repeated. If the thread dies, the next call starts a new one.
 */
export class SqliteStore implements AgentStore {
  readonly #path: string;
  #mayCreate: boolean;
  readonly #pending = new PendingRequests();
  #worker: Worker | undefined;
  #closed: Promise<void> | undefined;
  #filter: NameFilter | undefined;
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
    if (this.#filter !== undefined) for (const { hash } of agents) this.#filter.add(hash);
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
    // From here on `save` adds its names, and the reads below follow every earlier one.
    this.#filter ??= new NameFilter();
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
    return this.#call("dump");
  }

  close(): Promise<void> {
    const worker = this.#worker;
    // libsql releases the file only when its thread ends.
    this.#closed ??= new Promise((resolve) => {
      if (worker === undefined) return resolve();
      worker.once("exit", () => resolve());
      this.#call("close").catch(() => {});
    });
    return this.#closed;
  }

  #call<Method extends keyof SqliteAgents>(
    method: Method,
    ...args: Parameters<SqliteAgents[Method]>
  ): Promise<ReturnType<SqliteAgents[Method]>> {
    if (this.#closed !== undefined) return Promise.reject(this.#error("it is closed"));
    this.#worker ??= this.#start();
    const worker = this.#worker;
    return new Promise((resolve, reject) => {
      this.#pending.add({ resolve, reject }, (id) =>
        worker.postMessage({ id, method, args } satisfies SqliteRequest),
      );
    });
  }

  #start(): Worker {
    const worker = new Worker(codeUrl("named/stores/sqlite-thread.ts"), {
      workerData: { path: this.#path, mayCreate: this.#mayCreate } satisfies SqliteFile,
      execArgv: loaderFlags(),
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MIB },
    });
    let reason = "its thread has exited";
    worker.on("message", ({ id, value, error, code }: SqliteAnswer) => {
      const waiter = this.#pending.take(id);
      if (error === undefined) waiter?.resolve(value);
      else waiter?.reject(code === undefined ? this.#error(error) : new MeshError(code, error));
    });
    worker.on("error", (error) => {
      reason = error.message;
    });
    worker.on("exit", () => {
      this.#worker = undefined;
      this.#pending.rejectAll(this.#error(reason));
    });
    return worker;
  }

  #error(reason: string): MeshError {
    const text = `the store of named agents, ${this.#path}: ${reason}`;
    if (reason === NO_STORE)
      return new MeshError(
        "MESH_JOURNAL_CORRUPT",
        `${text}, but the journal has used it; nothing was changed. To recover, copy the journal's directory back ` +
          "from a complete copy; restore a backup into a new directory (mesh-30k restore BACKUP --data DIR); or set " +
          "the journal aside and start empty (start --fresh, or fresh: true)",
      );
    return /disk is full|ENOSPC|EDQUOT/.test(reason)
      ? new MeshError("MESH_STORE_FULL", `${text}; free some disk space`)
      : new MeshError("MESH_STORE", text);
  }
}
