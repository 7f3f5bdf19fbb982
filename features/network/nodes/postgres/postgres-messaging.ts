/** Messages between nodes, over PostgreSQL's LISTEN and NOTIFY. */
import { randomBytes } from "node:crypto";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Log } from "../../../../base/api/actor/ports.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { errorText } from "../../../../base/coordination/primitives/values.ts";
import { PgClient, type PgConfig } from "../../../../base/platform/databases/postgres.ts";
import {
  connectionConfig,
  storeError,
} from "../../../../base/platform/databases/store-connection.ts";
import type { StorePlan } from "../../../../base/platform/databases/store-plan.ts";
import { withinMs } from "../../../../base/platform/promises.ts";
import type { Join, Messaging } from "../transport/node-bus.ts";
import { channelOf, messageAssembler, payloadsOf } from "./notifications.ts";

/** Statement timeout, and the delay before a reconnect, ms. */
const STATEMENT_MS = 10_000;
const RECONNECT_MS = 250;
/** Interval of a statement that reveals a silent connection, and keeps the server from ending an idle one, ms. */
const PING_MS = 1_000;
/** How long a pooler gets to pass on a notification, and a close to send the last messages, ms. */
const PROBE_MS = 3_000;
const CLOSE_MS = 1_000;
/** A statement takes no further message once it has this many bytes. */
const BATCH_BYTES = 512 * 1024;
/** Maximum bytes of unsent messages. Further messages are dropped, and their links resend them. */
const MAX_UNSENT_BYTES = 16 * 1024 * 1024;

/**
 * A transaction that notifies holds a server-wide lock until it has committed. This one writes no row, so its commit
 * waits for neither a disk nor a standby. Never add a NOTIFY to a statement that writes.
 */
const NOTIFY = `
  SELECT count(pg_notify(channel, payload)) FROM unnest($1::text[], $2::text[]) AS part (channel, payload)`;

type Listener = Parameters<Messaging["subscribe"]>[1];

interface UnsentMessage {
  readonly channel: string;
  readonly payloads: readonly string[];
  readonly bytes: number;
}

/** The arguments of {@link PostgresMessaging.open}. */
export interface PostgresMessagingOptions {
  readonly plan: StorePlan;
  readonly mesh: string;
  /** Maximum message size, bytes. */
  readonly maxBytes: number;
  readonly log: Log;
}

/**
 * One connection that listens and notifies, and is reopened for as long as the node runs. Messages that are published
 * while a node is disconnected never reach it, as with core NATS.
 */
export class PostgresMessaging implements Messaging {
  readonly maxBytes: number;
  readonly #options: PostgresMessagingOptions;
  readonly #config: PgConfig;
  readonly #sender = randomBytes(8).toString("hex");
  /** By channel. */
  readonly #listeners = new Map<string, Listener[]>();
  #client: PgClient | undefined;
  #unsent: UnsentMessage[] = [];
  #unsentBytes = 0;
  #lastNumber = 0;
  #sending: Promise<void> | undefined;
  #isClosed = false;

  private constructor(options: PostgresMessagingOptions) {
    const { plan, mesh, maxBytes } = options;
    this.maxBytes = maxBytes;
    this.#options = options;
    this.#config = {
      ...connectionConfig(plan, `${mesh} messages`, STATEMENT_MS),
      avoidsTransactions: true,
    };
  }

  /** Connects. Rejects with MESH_STORE, also behind a pooler that delivers no notifications. */
  static async open(options: PostgresMessagingOptions): Promise<PostgresMessaging> {
    const messaging = new PostgresMessaging(options);
    let client: PgClient | undefined;
    try {
      client = await PgClient.open(messaging.#config);
      if (client.isPooled) await messaging.#checkPooler(client);
    } catch (error) {
      client?.destroy();
      throw storeError(options.plan, error);
    }
    messaging.#use(client);
    return messaging;
  }

  /** A pooler in transaction mode accepts LISTEN, so only a notification from a second connection shows that it works. */
  async #checkPooler(client: PgClient): Promise<void> {
    const channel = `mesh30k_probe_${this.#sender}`;
    const heard = new Promise<boolean>((resolve) => client.onNotification(() => resolve(true)));
    await client.query(`LISTEN ${channel}`);
    const other = await PgClient.open(this.#config);
    await other.query(`NOTIFY ${channel}`).finally(() => other.destroy());
    const canListen = await Promise.race([heard, sleep(PROBE_MS, false, { ref: false })]);
    await client.query(`UNLISTEN ${channel}`);
    if (canListen) return;
    throw new MeshError(
      "MESH_STORE",
      `store ${this.#options.plan.shown}: this connection pooler does not support LISTEN, which nodes need for their ` +
        "messages. Use the database's direct URL or a pooler in session mode, or set nodes.join to a NATS server",
    );
  }

  get connected(): boolean {
    return this.#client !== undefined;
  }

  #use(client: PgClient): void {
    const assemble = messageAssembler();
    client.onNotification((channel, payload) => {
      const message = payload.startsWith(this.#sender) ? undefined : assemble(payload);
      if (message !== undefined) this.#deliver(channel, message.subject, message.bytes);
    });
    this.#client = client;
    for (const channel of this.#listeners.keys()) void this.#run(`LISTEN ${channel}`);
    const ping = setInterval(() => client.isIdle && this.#run("SELECT 1"), PING_MS).unref();
    void client.ended.then(() => {
      clearInterval(ping);
      this.#onLost(client, new Error("the server closed it"));
    });
  }

  #deliver(channel: string, subject: string, bytes: Uint8Array): void {
    try {
      for (const listener of this.#listeners.get(channel) ?? []) listener(bytes, subject);
    } catch (error) {
      // Any role that can connect to the database can notify on any channel.
      this.#options.log.error(
        { subject, error: errorText(error) },
        "could not handle a message on this subject",
      );
    }
  }

  /** Runs a statement if there is a connection, and replaces the connection if the statement fails. */
  async #run(...statement: Parameters<PgClient["query"]>): Promise<void> {
    const client = this.#client;
    await client?.query(...statement).catch((error) => this.#onLost(client, error));
  }

  #onLost(client: PgClient, cause: unknown): void {
    if (client !== this.#client) return;
    const { plan, log } = this.#options;
    this.#client = undefined;
    this.#unsent = [];
    this.#unsentBytes = 0;
    client.discard();
    log.warn(
      { error: storeError(plan, cause).message },
      "the connection for messages between nodes is lost",
    );
    // Wait for the end, so that connections do not pile up behind a commit that the server cannot finish.
    void client.ended.then(() => this.#reconnect());
  }

  async #reconnect(): Promise<void> {
    await sleep(RECONNECT_MS, undefined, { ref: false });
    if (this.#isClosed) return;
    PgClient.open(this.#config).then(
      (client) => {
        if (this.#isClosed) return client.destroy();
        this.#use(client);
        this.#options.log.info({}, "the connection for messages between nodes is back");
      },
      () => void this.#reconnect(),
    );
  }

  publish(subject: string, head: Uint8Array, join?: Join): void {
    if (!this.connected || this.#unsentBytes >= MAX_UNSENT_BYTES) return;
    const bytes = join?.([head]) ?? head;
    this.#unsent.push({
      channel: channelOf(this.#options.mesh, subject),
      payloads: payloadsOf({ sender: this.#sender, number: ++this.#lastNumber, subject, bytes }),
      bytes: bytes.length,
    });
    this.#unsentBytes += bytes.length;
    this.#sending ??= this.#sendAll();
  }

  /** Sends one statement at a time. The messages that are published meanwhile share the next commit. */
  async #sendAll(): Promise<void> {
    await nextTurn();
    while (this.#unsent.length > 0) {
      let [count, bytes] = [0, 0];
      while (count < this.#unsent.length && bytes < BATCH_BYTES)
        bytes += this.#unsent[count++].bytes;
      const batch = this.#unsent.splice(0, count);
      this.#unsentBytes -= bytes;
      const channels = batch.flatMap(({ channel, payloads }) => payloads.map(() => channel));
      await this.#run(NOTIFY, [channels, batch.flatMap(({ payloads }) => payloads)]);
    }
    this.#sending = undefined;
  }

  subscribe(subject: string, listener: Listener): void {
    const channel = channelOf(this.#options.mesh, subject);
    getOrCreate(this.#listeners, channel, () => []).push(listener);
    void this.#run(`LISTEN ${channel}`);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#sending !== undefined) await withinMs(this.#sending, CLOSE_MS);
    const client = this.#client;
    this.#client = undefined;
    if (client === undefined) return;
    await withinMs(client.end(), CLOSE_MS);
    client.destroy();
  }
}
