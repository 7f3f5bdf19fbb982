import { PgClient, type PgConfig, type PgFailure, type PgStatement } from "./postgres.ts";

/** The SQLSTATE of a statement for which the role lacks a privilege. */
const NO_PRIVILEGE = "42501";
/** The first and the longest pause between two checks, ms. */
const [FIRST_CHECK_MS, MAX_CHECK_MS] = [250, 2_000];

/**
 * Remembers that a pool was refused a connection or a privilege, and checks until that has ended. It cannot leave that to
 * the pool's users: a node that is not ready gets no calls.
 */
export class PgRefusal {
  readonly #config: PgConfig;
  #ofLogin: unknown;
  #ofStatement: { readonly error: unknown; readonly statement: PgStatement } | undefined;
  /** Set from the first refusal until a check finds none. */
  #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(config: PgConfig) {
    this.#config = config;
  }

  /** The error of the refusal; undefined while there is none. */
  get error(): unknown {
    return this.#ofLogin ?? this.#ofStatement?.error;
  }

  /** Opens a connection, and notes whether that worked. Rejects like `PgClient.open`. */
  async open(): Promise<PgClient> {
    try {
      const client = await PgClient.open(this.#config);
      this.#ofLogin = undefined;
      return client;
    } catch (error) {
      this.#ofLogin = error;
      this.#checkLater(FIRST_CHECK_MS);
      throw error;
    }
  }

  /** Notes the error of a statement, if it is a refusal. */
  noteFailure(error: unknown, statement: PgStatement | undefined): void {
    const { code } = Object(error) as PgFailure;
    if (code !== NO_PRIVILEGE || statement === undefined) return;
    this.#ofStatement = { error, statement };
    this.#checkLater(FIRST_CHECK_MS);
  }

  /** Stops checking. */
  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
  }

  #checkLater(pauseMs: number): void {
    if (this.#isClosed) return;
    this.#timer ??= setTimeout(async () => {
      await this.#check();
      this.#timer = undefined;
      if (this.error !== undefined) this.#checkLater(Math.min(2 * pauseMs, MAX_CHECK_MS));
    }, pauseMs).unref();
  }

  async #check(): Promise<void> {
    if (this.error === undefined) return;
    let client: PgClient | undefined;
    try {
      client = await this.open();
      const statement = this.#ofStatement?.statement;
      // EXPLAIN checks a statement's privileges without running it.
      if (statement !== undefined)
        await client.query(`EXPLAIN ${statement.text}`, statement.values);
      this.#ofStatement = undefined;
    } catch (error) {
      if (client !== undefined && (error as PgFailure).code !== NO_PRIVILEGE)
        this.#ofStatement = undefined;
    } finally {
      client?.discard();
    }
  }
}
