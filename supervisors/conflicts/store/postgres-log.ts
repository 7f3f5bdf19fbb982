import { randomBytes } from "node:crypto";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { MeshError } from "../../../base/api/actor/errors.ts";
import {
  type Append,
  type ConflictLog,
  dataHash,
  type Held,
  heldBy,
  type LogExpectation,
  type Verification,
} from "../../../base/api/services/conflict-log.ts";
import { type ChainHead, EMPTY_CHAIN } from "../../../base/coordination/conflicts/log-chain.ts";
import { systemClock } from "../../../base/platform/clock.ts";
import type { PgClient, PgRow, PgValue } from "../../../base/platform/databases/postgres.ts";
import { SCHEMA_NAME } from "../../../base/platform/databases/postgres-migrations.ts";
import type { StorePlan } from "../../../base/platform/databases/store-plan.ts";
import { readIfPresent, replaceFile } from "../../../base/platform/files/atomic-write.ts";
import { STORE_ANCHOR } from "../../../base/platform/files/data-paths.ts";
import { SerialTasks } from "../../../base/platform/promises.ts";
import { fingerprintOf, signerOf } from "../../../base/trust/crypto/identity.ts";
import type { Signer } from "../../../base/trust/crypto/signatures.ts";
import { headSigner } from "../../../base/trust/crypto/signed-head.ts";
import type { KeyEnvironment } from "../../../base/trust/keys/key-files.ts";
import { logSigner } from "../../../base/trust/keys/log-signer.ts";
import { randomSecret } from "../../../base/trust/keys/sealed-file.ts";
import { type Anchored, ChainAnchor, readAnchor } from "../../../base/trust/logs/chain-anchor.ts";
import { SignedCheck } from "../../../base/trust/logs/signed-check.ts";
import { type LinkListener, PostgresConnections } from "./postgres-connections.ts";
import { columnsOf, POSTGRES_DIALECT } from "./postgres-schema.ts";
import {
  type ChainedEntry,
  chainEntries,
  entryOf,
  type LogRow,
  type LogValues,
  SqlLog,
} from "./sql-log.ts";

/** Entries read per page when verifying the chains. */
const PAGE = 2_000;
/** Interval for pinging an idle connection and reopening a lost one, ms. */
const BEAT_MS = 5_000;
/** The file in the data directory that has the node's name. */
const NODE_FILE = "conflicts-store.node";

const COLUMNS = [
  "kind",
  "conflict_id",
  "at_ms",
  "agent",
  "type",
  "priority",
  "item_id",
  "state",
  "act",
];
const INSERT =
  `INSERT INTO ${SCHEMA_NAME}.log (node, seq, hash, body, signature, ${COLUMNS.join(", ")}) ` +
  "SELECT $1, * FROM unnest($2::bigint[], $3::text[], $4::text[], $5::text[], $6::text[], $7::text[], " +
  "$8::float8[], $9::text[], $10::text[], $11::int[], $12::text[], $13::text[], $14::text[])";
const INSERT_WITH_DATA =
  `WITH entries AS (${INSERT}) ` +
  `INSERT INTO ${SCHEMA_NAME}.held (conflict_id, node, at_ms, bytes, data) ` +
  "SELECT a, $1, b, c, d FROM unnest($15::text[], $16::float8[], $17::bigint[], $18::text[]) AS h (a, b, c, d)";

/** Options for opening a log in a store. */
export interface PostgresTask {
  readonly store: StorePlan;
  /** Holds the anchor, the signer and the node's name. Without it none of them outlives the process. */
  readonly dataDir: string | undefined;
  /** Holds the signer's secret, unless that is in a file. */
  readonly env?: KeyEnvironment;
}

/**
 * The conflict log in a PostgreSQL database shared by several nodes. Each node has its own hash chain, so appends never
 * wait for another node, and a node knows its head without a query. Queries cover all nodes, except those for the
 * quarantine and inbox, which are per node. An append is one statement, which the server syncs before replying.
 */
export class PostgresLog extends SqlLog<true> implements ConflictLog {
  readonly node: string;
  readonly #link: PostgresConnections;
  readonly #anchorPath: string | undefined;
  readonly #anchor: ChainAnchor | undefined;
  /** Undefined when read-only. */
  readonly #signer: Signer | undefined;
  readonly #displayName: string;
  /** The last entry confirmed as durable to this node; undefined when read-only. */
  #known: ChainHead | undefined;
  /** The chain's head when the connection was opened. Cleared by the next append. */
  #found: ChainHead | undefined;
  /** Each write extends the chain from the previous one. */
  readonly #writes = new SerialTasks();
  #beat: NodeJS.Timeout | undefined;

  private constructor(
    { store, dataDir, env = {} }: PostgresTask,
    node: string,
    toRead: boolean,
    listener?: LinkListener,
  ) {
    super(POSTGRES_DIALECT, node);
    this.node = node;
    this.#displayName = store.shown;
    this.#link = new PostgresConnections(store, node, listener);
    this.#anchorPath = dataDir && join(dataDir, STORE_ANCHOR);
    if (toRead) return;
    this.#signer = dataDir === undefined ? signerOf(randomSecret()) : logSigner(dataDir, env);
    this.#known = this.#anchored() ?? EMPTY_CHAIN;
    if (this.#anchorPath !== undefined)
      this.#anchor = new ChainAnchor(this.#anchorPath, chainName(node), this.#signer);
  }

  #anchored(): Anchored | undefined {
    if (this.#anchorPath === undefined) return undefined;
    return readAnchor(this.#anchorPath, chainName(this.node));
  }

  /**
   * Opens a node's log, creates any missing tables and locks the node's name. Rejects with MESH_STORE if the store is
   * unreachable, MESH_DATA_IN_USE if another process has the name, or MESH_CONFLICTS_CUT if the chain is not the one
   * that this node signed.
   */
  static async open(task: PostgresTask, listener?: LinkListener): Promise<PostgresLog> {
    const node = task.store.node ?? keptName(task.dataDir);
    if (task.dataDir !== undefined) mkdirSync(task.dataDir, { recursive: true, mode: 0o700 });
    const log = new PostgresLog(task, node, false, listener);
    await log.#closeOnFailure(log.#begin());
    log.#beat = setInterval(() => log.#checkHealth(), BEAT_MS).unref();
    return log;
  }

  /** Opens the log read-only. Appends are refused, and no name is locked. */
  static async openToRead(task: PostgresTask): Promise<PostgresLog> {
    const name = task.store.node ?? (task.dataDir && readName(task.dataDir)) ?? "";
    const log = new PostgresLog(task, name, true);
    await log.#closeOnFailure(log.#link.assertReadable());
    return log;
  }

  #closeOnFailure(opening: Promise<void>): Promise<void> {
    return opening.catch(async (error) => {
      await this.close();
      throw error;
    });
  }

  append(entries: readonly Append[], after?: number): Promise<ChainHead> {
    return this.#writes.run(() => this.#append(entries, after));
  }

  async #append(entries: readonly Append[], after: number | undefined): Promise<ChainHead> {
    const known = this.#requireWritable();
    const chained = chainEntries(known, entries, this.#signer as Signer, chainName(this.node));
    const texts = chained.map(({ text }) => text);
    const { count, hash } = chained.at(-1) ?? known;
    const head = { count, hash };
    const client = await this.#writer();
    if (after !== undefined && known.count === after + texts.length) {
      // A thread that has died committed this append, and this thread found it when opening the log.
      if (await this.#isAppended(client, after, texts)) return known;
    }
    const found = this.#found;
    if (found !== undefined && found.count > known.count) {
      // Either this append was committed and its reply lost, or another writer has used our name.
      if (after !== known.count || found.hash !== head.hash)
        throw this.#truncationError(known, found);
    } else {
      try {
        await client.query(...this.#insertion(chained, heldBy(entries)));
      } catch (error) {
        throw this.#link.failed(error);
      }
    }
    this.#known = head;
    this.#found = undefined;
    // Only after the commit: an anchor ahead of the log would make an intact log look truncated.
    this.#anchor?.write(head);
    return head;
  }

  async #isAppended(client: PgClient, after: number, texts: readonly string[]): Promise<boolean> {
    const { rows } = await client
      .query(
        `SELECT body FROM ${SCHEMA_NAME}.log WHERE node = $1 AND seq > $2 ORDER BY seq LIMIT $3`,
        [this.node, after, texts.length],
      )
      .catch((error) => {
        throw this.#link.failed(error);
      });
    return rows.length === texts.length && rows.every(({ body }, i) => body === texts[i]);
  }

  /** The write connection. A new one first checks the chain's head. */
  async #writer(): Promise<PgClient> {
    const { writer } = this.#link;
    if (writer !== undefined) return writer;
    const client = await this.#link.connect();
    try {
      const known = this.#requireWritable();
      const { rows } = await client.query(
        `SELECT seq, hash, signature FROM ${SCHEMA_NAME}.log WHERE node = $1 AND (seq = $2 OR seq =
           (SELECT max(seq) FROM ${SCHEMA_NAME}.log WHERE node = $1)) ORDER BY seq`,
        [this.node, known.count],
      );
      const [first, last = first] = rows.map(headOf);
      const isThere = first?.count === known.count && first.hash === known.hash;
      if (known.count > 0 && !isThere) throw this.#truncationError(known, last ?? EMPTY_CHAIN);
      this.#found = last ?? EMPTY_CHAIN;
      if (known.count > 0 && this.#found.count > known.count && !this.#isOurs(last))
        throw this.#truncationError(known, last);
      return client;
    } catch (error) {
      throw this.#link.drop(error);
    }
  }

  /** Whether an unexpected head has our signature, meaning that we wrote it and the reply was lost. */
  #isOurs({ signature, ...head }: SignedRow): boolean {
    const own = this.#signer && fingerprintOf(this.#signer.publicKey);
    return headSigner(chainName(this.node), head, signature) === own;
  }

  async #begin(): Promise<void> {
    await this.#writer();
    const found = this.#found ?? EMPTY_CHAIN;
    // The chain may be ahead of the anchor if the process ended during a write.
    this.#known = found;
    this.#found = undefined;
    if (found.count > 0) this.#anchor?.write(found);
  }

  #insertion(
    chained: readonly ChainedEntry[],
    held: readonly Held[],
  ): [string, readonly PgValue[]] {
    const columns = chained.map(({ text }) => columnsOf(text));
    const values: PgValue[] = [
      this.node,
      ...(["count", "hash", "text", "signature"] as const).map((name) =>
        chained.map((entry) => entry[name]),
      ),
      ...COLUMNS.map((name) => columns.map((column) => column[name] ?? null)),
    ];
    if (held.length === 0) return [INSERT, values];
    for (const name of ["conflictId", "atMs", "bytes", "data"] as const)
      values.push(held.map((each) => each[name]));
    return [INSERT_WITH_DATA, values];
  }

  async head(): Promise<ChainHead> {
    return this.#known ?? EMPTY_CHAIN;
  }

  async drop(conflictIds: readonly string[]): Promise<void> {
    this.#requireWritable();
    const text = `DELETE FROM ${SCHEMA_NAME}.held WHERE conflict_id = ANY($1)`;
    await this.#link.read(text, [conflictIds]);
  }

  /** Verifies the chains of all nodes. This node's chain must also reach its anchor. */
  async verify({ signers, head: noted }: LogExpectation = {}): Promise<Verification> {
    const startMs = systemClock.nowMs();
    const anchor = this.#anchored();
    const ours = signers ?? (anchor && [anchor.signer]);
    const own = new SignedCheck(chainName(this.node), { anchor, signers: ours, head: noted });
    const chains = new Map([[this.node, own]]);
    const fault =
      (await this.#followChains(chains, signers)) ??
      [...chains].map(([node, check]) => faultIn(node, check)).find(Boolean) ??
      (await this.#heldFault());
    let entries = 0;
    for (const { head } of chains.values()) entries += head.count;
    const { head } = own;
    const elapsedMs = systemClock.nowMs() - startMs;
    const heads = [...chains]
      .filter(([, check]) => check.head.count > 0)
      .map(([node, check]) => ({ node, ...check.head, signer: check.signer }));
    const found = { entries, head, signer: own.signer, chains: heads, elapsedMs };
    return fault === undefined ? { ok: true, ...found } : { ok: false, fault, ...found };
  }

  async #followChains(
    chains: Map<string, SignedCheck>,
    signers: LogExpectation["signers"],
  ): Promise<string | undefined> {
    const page =
      `SELECT node, seq, hash, body, signature, ${COLUMNS.join(", ")} FROM ${SCHEMA_NAME}.log ` +
      `WHERE (node, seq) > ($1, $2) ORDER BY node, seq LIMIT ${PAGE}`;
    for (let node = "", after = "-9223372036854775808"; ;) {
      const rows = await this.#link.read(page, [node, after]);
      for (const row of rows) {
        node = String(row.node);
        after = String(row.seq);
        const check = chains.get(node) ?? new SignedCheck(chainName(node), { signers });
        chains.set(node, check);
        const body = String(row.body);
        if (!check.add(Number(row.seq), body, String(row.hash), row.signature))
          return faultIn(node, check);
        const columns = columnsOf(body);
        const wrong = COLUMNS.find((name) => (row[name] ?? null) !== (columns[name] ?? null));
        if (wrong !== undefined)
          return `node ${node}: entry ${after}: its column ${wrong} does not match its text`;
      }
      if (rows.length < PAGE) return undefined;
    }
  }

  /** Checks quarantined data against the hashes in the conflict records. Returns the first fault. */
  async #heldFault(): Promise<string | undefined> {
    const page =
      `SELECT h.conflict_id, h.data, l.body FROM ${SCHEMA_NAME}.held h ` +
      `LEFT JOIN ${SCHEMA_NAME}.log l ON l.conflict_id = h.conflict_id AND l.kind = 'conflict' ` +
      "WHERE h.conflict_id > $1 ORDER BY h.conflict_id LIMIT 500";
    for (let after = ""; ;) {
      const rows = await this.#link.read(page, [after]);
      for (const { conflict_id, data, body } of rows) {
        after = String(conflict_id);
        const entry = typeof body === "string" ? entryOf(body) : undefined;
        const hash = entry?.kind === "conflict" ? entry.record.dataHash : undefined;
        if (dataHash(String(data)) !== hash)
          return `quarantined data of ${after}: not what was recorded`;
      }
      if (rows.length < 500) return undefined;
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#beat);
    await this.#writes.idle;
    await this.#link.close();
    this.#anchor?.close();
  }

  protected async query<T>(
    text: string,
    values: LogValues,
    read: (rows: readonly LogRow[]) => T,
  ): Promise<T> {
    // PostgreSQL text cannot contain NUL, so such a value matches nothing.
    if (values.some((value) => typeof value === "string" && value.includes("\0"))) return read([]);
    return read(await this.#link.read(text, values));
  }

  /** Detects that the store is down or back while nothing is written. Errors go to the listener. */
  #checkHealth(): void {
    this.#writes
      .run(async () => {
        const { writer } = this.#link;
        if (writer === undefined) await this.#writer();
        else await writer.query("SELECT 1").catch((error) => this.#link.drop(error));
      })
      .catch(() => {});
  }

  #requireWritable(): ChainHead {
    if (this.#known !== undefined) return this.#known;
    throw new MeshError("MESH_STORE", `store ${this.#displayName}: it was opened read-only`);
  }

  #truncationError(known: ChainHead, found: ChainHead): MeshError {
    return new MeshError(
      "MESH_CONFLICTS_CUT",
      `store ${this.#displayName}: expected the ${known.count} entries that node ${this.node} has committed, ` +
        `got ${found.count}${found.count < known.count ? "" : " of which some differ"}: the log was truncated, modified ` +
        "or rolled back. Run `conflicts verify` for details; rename the node to start a new chain",
    );
  }
}

/** A head as stored in the log, with its signature if it has one. */
interface SignedRow extends ChainHead {
  readonly signature: unknown;
}

function headOf({ seq, hash, signature }: PgRow): SignedRow {
  return { count: Number(seq), hash: String(hash), signature };
}

function faultIn(node: string, check: SignedCheck): string | undefined {
  const fault = check.end();
  return fault && `node ${node}: ${fault}`;
}

/** The name of a node's chain, which its signatures cover. */
function chainName(node: string): string {
  return `conflicts/${node}`;
}

function readName(dataDir: string): string | undefined {
  return readIfPresent(join(dataDir, NODE_FILE))?.trim() || undefined;
}

/** The node name stored in the data directory, generated on first use. */
function keptName(dataDir: string | undefined): string {
  const kept = dataDir && readName(dataDir);
  if (kept) return kept;
  const name = `node-${randomBytes(4).toString("hex")}`;
  if (dataDir === undefined) return name;
  replaceFile(join(dataDir, NODE_FILE), Buffer.from(`${name}\n`));
  return name;
}
