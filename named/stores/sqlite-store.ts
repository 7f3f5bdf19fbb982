import { Worker } from "node:worker_threads";
import { MeshError } from "../../api/actor/errors.ts";
import { codeUrl, loaderFlags } from "../../platform/package-files.ts";
import { PendingRequests } from "../../platform/pending-requests.ts";
import type { AgentStore, DueAgent, DueQuery, StoredAgent, Swap } from "../store.ts";
import type { Dump } from "./dump.ts";
import { NO_STORE, type SqliteAgents, type SqliteFile } from "./sqlite-database.ts";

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
    return this.#call("save", agents);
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
