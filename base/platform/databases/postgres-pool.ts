import { Semaphore } from "../http/semaphore.ts";
import { CONNECT_MS, isOfServer, type PgClient, type PgConfig } from "./postgres.ts";
import { PgRefusal } from "./postgres-refusal.ts";

/** An unused connection is closed after this time, ms. */
const IDLE_MS = 10_000;
/** Work that takes longer than this lets the work behind it open another connection, ms. */
const SLOW_MS = 1_000;

/**
 * A bounded pool of connections, opened on demand. The `pg` package's own pool makes one attempt for each connection,
 * whereas the TLS modes `prefer` and `allow` need two.
 */
export class PgPool {
  readonly #refusal: PgRefusal;
  /** Most recently used last, each with the timer that closes it. */
  readonly #idle = new Map<PgClient, NodeJS.Timeout>();
  readonly #running = new Set<Promise<unknown>>();
  /** Failed connections that the server still works for. They count toward the maximum. */
  readonly #discarded = new Set<PgClient>();
  readonly #permits: Semaphore;
  /** Held by work that is not slow yet. */
  readonly #steadyPermits: Semaphore;
  /** How often work has succeeded. */
  #successes = 0;
  #isClosed = false;

  /** Uses `steadyConnections`, and up to `connections` while some work is slow. */
  constructor(config: PgConfig, connections: number, steadyConnections: number = connections) {
    this.#steadyPermits = new Semaphore(steadyConnections);
    this.#refusal = new PgRefusal(config);
    this.#permits = new Semaphore(connections);
  }

  /** The error with which the last new connection, or a statement without a privilege, failed; undefined once that has ended. */
  get refusal(): unknown {
    return this.#refusal.error;
  }

  /**
   * Lends a connection to `work`, and closes it if that rejects. Also rejects if, while it waits for a connection, no
   * work succeeds for 5 s. A long queue at a slow database is no outage.
   */
  use<T>(work: (client: PgClient) => Promise<T>): Promise<T> {
    if (this.#isClosed) return Promise.reject(new Error("it was closed"));
    const late = new AbortController();
    let seen = this.#successes;
    const timer = setInterval(() => {
      if (this.#successes > seen) {
        seen = this.#successes;
        return;
      }
      clearInterval(timer);
      late.abort(new Error("timeout while all connections were busy"));
    }, CONNECT_MS);
    const result = this.#inTurn(late.signal, () => {
      clearInterval(timer);
      return this.#withClient(work);
    });
    const settled = (): boolean => this.#running.delete(result);
    this.#running.add(result);
    result.then(settled, settled);
    return result;
  }

  /** Calls `run` with a permit of each kind, and returns the steady one when `run` has ended or become slow. */
  async #inTurn<T>(late: AbortSignal, run: () => Promise<T>): Promise<T> {
    await this.#steadyPermits.enter(late);
    let isSlow = false;
    const timer = setTimeout(() => {
      isSlow = true;
      this.#steadyPermits.leave();
    }, SLOW_MS);
    try {
      await this.#permits.enter(late);
      return await run();
    } finally {
      clearTimeout(timer);
      if (!isSlow) this.#steadyPermits.leave();
    }
  }

  /** Waits for the running work and closes the connections. */
  async end(): Promise<void> {
    this.#isClosed = true;
    this.#refusal.close();
    await Promise.allSettled(this.#running);
    for (const client of this.#discarded) client.destroy();
    await Promise.all([...this.#idle.keys()].map((client) => this.#take(client).end()));
  }

  /** Returns its permit when the connection is idle or closed. */
  async #withClient<T>(work: (client: PgClient) => Promise<T>): Promise<T> {
    const idle = [...this.#idle.keys()].findLast((client) => !client.isEnded);
    const client =
      idle === undefined
        ? await this.#refusal.open().catch((error) => {
            this.#permits.leave();
            throw error;
          })
        : this.#take(idle);
    try {
      const result = await work(client);
      this.#successes++;
      this.#idle.set(client, setTimeout(() => this.#take(client).end(), IDLE_MS).unref());
      this.#permits.leave();
      return result;
    } catch (error) {
      this.#refusal.noteFailure(error, client.failedStatement);
      // After a failover, the other connections are silent too.
      if (!isOfServer(error)) for (const other of this.#idle.keys()) this.#take(other).destroy();
      client.discard();
      this.#discarded.add(client);
      void client.ended.then(() => {
        this.#discarded.delete(client);
        this.#permits.leave();
      });
      throw error;
    }
  }

  #take(client: PgClient): PgClient {
    clearTimeout(this.#idle.get(client));
    this.#idle.delete(client);
    return client;
  }
}
