import { randomUUID } from "node:crypto";
import { sectorOfHash, sectorOfName } from "../../../actors/thread/names.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { batched } from "../../../base/platform/batch-queue.ts";
import type { PgClient, PgRow, PgValue } from "../../../base/platform/databases/postgres.ts";
import { migrate } from "../../../base/platform/databases/postgres-migrations.ts";
import { PgPool } from "../../../base/platform/databases/postgres-pool.ts";
import { connectionConfig, storeError } from "../../../base/platform/databases/store-connection.ts";
import type { StorePlan } from "../../../base/platform/databases/store-plan.ts";
import { SerialTasks, withinMs } from "../../../base/platform/promises.ts";
import { hasRows } from "../state/record.ts";
import {
  type Dump,
  type DumpPart,
  DumpWriter,
  dumpThroughFile,
  FIRST_ROWS,
  readDump,
} from "./dump.ts";
import type { IndexHit } from "./index-entries.ts";
import { blobOf, type KeyRange } from "./ordered-keys.ts";
import { columnsOf, entryColumnsOf, SQL, saveColumnsOf } from "./postgres-queries.ts";
import { RowReads } from "./postgres-row-reads.ts";
import { AGENTS_SCHEMA } from "./postgres-schema.ts";
import {
  agentOfRow,
  agentOfSwap,
  bytesOf,
  hitOfRow,
  kindRange,
  pageOfRows,
  sizeOfRow,
  textOf,
} from "./rows.ts";
import type {
  AgentSize,
  AgentStore,
  DueAgent,
  DueQuery,
  SharedStore,
  StoredAgent,
  Swap,
} from "./store.ts";
import { UNCONFIRMED_JOURNAL } from "./unconfirmed-journal.ts";

/** Timeout of a statement, and the longest wait for the connections to close, ms. */
const STATEMENT_MS = 60_000;
const CLOSE_MS = 5_000;
/** Agents in one page of a dump. */
const PAGE = 512;
/**
 * Session settings. JIT compilation would take longer than these statements do, and due times must be returned without
 * rounding.
 */
const SETTINGS = { jit: "off", extra_float_digits: 3 };

type Query = (text: string, ...values: PgValue[]) => Promise<readonly PgRow[]>;

interface SectorClaim {
  readonly sector: number;
  readonly isLeased: () => boolean;
}

/** The database, and the mesh whose agents it has. Meshes of different names can share a database. */
export interface PostgresStoreOptions {
  readonly plan: StorePlan;
  readonly mesh: string;
  readonly sectors: number;
  /** For the temporary file of a dump. Without it, dumps stay in memory. */
  readonly directory?: string;
  /**
   * Whether other nodes could recover everything that this node's journal has on disk. While this is false, `save`
   * rejects.
   */
  readonly isCopied?: () => boolean;
}

/**
 * The store that several nodes share. A node writes only the sectors that it has acquired, and each write checks their
 * fences in its own transaction. Calls reject with MESH_STORE, and can be repeated.
 */
export class PostgresStore implements AgentStore, SharedStore {
  readonly #options: PostgresStoreOptions;
  readonly #pool: PgPool;
  /** The fence token of each sector that this node has acquired. */
  readonly #tokens = new Map<number, string>();
  /** Runs writes one at a time. Reads wait for it too, so that all calls take effect in order. */
  readonly #writes = new SerialTasks();
  #hasWritten = false;
  readonly #acquire = batched((claims: readonly SectorClaim[]) => this.#acquireAll(claims));
  readonly #rowReads = new RowReads(async (takeValues) => {
    await this.#writes.idle;
    return this.#session((query) => query(SQL.rowRanges, ...takeValues()));
  });

  private constructor(options: PostgresStoreOptions) {
    const { plan, mesh } = options;
    const config = connectionConfig(plan, `${mesh} agents`, STATEMENT_MS);
    this.#options = options;
    this.#pool = new PgPool(
      { ...config, settings: SETTINGS, isDurable: true },
      plan.connections,
      plan.steadyConnections,
    );
  }

  /** Connects, and creates or migrates the tables. */
  static async open(options: PostgresStoreOptions): Promise<PostgresStore> {
    const store = new PostgresStore(options);
    try {
      await store.#session(async (query, client) => {
        await migrate(client, AGENTS_SCHEMA);
        await query(SQL.newSpace, null);
      });
    } catch (error) {
      await store.close();
      throw error;
    }
    return store;
  }

  get refusal(): string | undefined {
    const { refusal } = this.#pool;
    return refusal === undefined ? undefined : storeError(this.#options.plan, refusal).message;
  }

  async load(
    names: readonly string[],
    maxBytes?: number,
  ): Promise<readonly (StoredAgent | undefined)[]> {
    const keys = names.map((name) => Buffer.from(name));
    const found = await (maxBytes === undefined || names.length === 1
      ? this.#read(SQL.load, keys)
      : this.#read(SQL.loadFirst, keys, maxBytes));
    const rows = new Map(found.map((row) => [textOf(row.name), row]));
    const end = names.findIndex((name) => rows.get(name)?.record === null);
    return (end < 0 ? names : names.slice(0, end)).map((name) => {
      const row = rows.get(name);
      return row && agentOfRow(name, row);
    });
  }

  async save(agents: readonly StoredAgent[]): Promise<readonly string[]> {
    // The store must not get ahead of the journal's shared copy: a sector's next holder continues from that copy, and
    // would repeat calls whose effects are already stored.
    if (this.#options.isCopied?.() === false)
      throw new MeshError("MESH_STORE", UNCONFIRMED_JOURNAL);
    const { sectors } = this.#options;
    const columns = saveColumnsOf(agents, sectors);
    const owned = await this.#write(SQL.save, columns[0] as number[], columns);
    return agents.flatMap(({ name, hash }) => (owned.has(sectorOfHash(hash, sectors)) ? [] : name));
  }

  async swap(swaps: readonly Swap[]): Promise<readonly boolean[]> {
    const firsts = [...new Map(swaps.toReversed().map((swap) => [swap.name, swap])).values()];
    const columns = columnsOf(firsts.map(agentOfSwap), this.#options.sectors);
    const rows = await this.#writeInOrder(async (query) => {
      await this.#leaveCut(query);
      return query(
        SQL.swap,
        ...columns,
        firsts.map(({ expected }) => expected ?? null),
        ...entryColumnsOf(firsts.map(agentOfSwap)),
      );
    });
    const swapped = new Set(rows.map((row) => textOf(row.name)));
    return swaps.map(({ name }) => swapped.delete(name));
  }

  async saveBody(name: string, hash: number, revision: number, body: Uint8Array): Promise<void> {
    const sector = sectorOfHash(hash, this.#options.sectors);
    const owned = await this.#write(SQL.saveBody, [sector], [Buffer.from(name), revision, body]);
    if (owned.size === 0)
      throw new MeshError("MESH_STORE_FENCED", `another node has taken over ${name}`);
  }

  async loadBody(name: string, revision: number): Promise<Uint8Array | undefined> {
    const [row] = await this.#read(SQL.loadBody, Buffer.from(name), revision);
    return row && bytesOf(row.body);
  }

  async rows(name: string, range: KeyRange): Promise<Uint8Array> {
    if (!range.reverse) return this.#rowReads.read(name, range);
    return pageOfRows(await this.#read(SQL.rowsReversed, Buffer.from(name), ...valuesOf(range)));
  }

  async reindex(agents: readonly StoredAgent[]): Promise<void> {
    const columns = [...columnsOf(agents, this.#options.sectors), ...entryColumnsOf(agents)];
    const sectors = columns[0] as number[];
    const owned = await this.#write(SQL.reindex, sectors, columns);
    if (!sectors.every((sector) => owned.has(sector)))
      throw new MeshError(
        "MESH_STORE_FENCED",
        "the index was not updated, because another node has taken over some of its agents",
      );
  }

  async countIndex(range: KeyRange): Promise<number> {
    return Number((await this.#read(SQL.countIndex, ...valuesOf(range)))[0].n);
  }

  async scanIndex(range: KeyRange): Promise<readonly IndexHit[]> {
    const text = range.reverse ? SQL.scanIndexReversed : SQL.scanIndex;
    return (await this.#read(text, ...valuesOf(range))).map(hitOfRow);
  }

  async due({ fromHash, toHash, after, limit }: DueQuery): Promise<readonly DueAgent[]> {
    const { dueMs, name } = after ?? { dueMs: -Number.MAX_VALUE, name: "" };
    const rows = await this.#read(SQL.due, dueMs, Buffer.from(name), fromHash, toHash, limit);
    return rows.map((row) => ({ name: textOf(row.name), dueMs: Number(row.due_ms) }));
  }

  async names(kind: string, after: string | undefined, limit: number): Promise<readonly string[]> {
    const rows = await this.#read(SQL.names, ...kindRange(kind, after), limit);
    return rows.map((row) => textOf(row.name));
  }

  async sizes(kind: string, after: string | undefined, limit: number): Promise<AgentSize[]> {
    return (await this.#read(SQL.sizes, ...kindRange(kind, after), limit)).map(sizeOfRow);
  }

  async counts(): Promise<Record<string, number>> {
    const rows = await this.#read(SQL.counts);
    return Object.fromEntries(rows.map((row) => [textOf(row.kind), Number(row.agents)]));
  }

  dump(): Promise<Dump> {
    return dumpThroughFile(this.#options.directory, (fd) => this.#dumpInto(new DumpWriter(fd)));
  }

  #dumpInto(writer: DumpWriter): Promise<readonly DumpPart[]> {
    return this.#inSnapshot(async (query) => {
      for (let after: PgValue = Buffer.alloc(0), found = PAGE; found === PAGE;) {
        const rows = await query(SQL.dumpAgents, after, PAGE);
        for (const row of rows) {
          writer.addAgent(agentOfRow(textOf(row.name), row));
          let range = hasRows(row.record as Buffer) ? FIRST_ROWS : undefined;
          while (range !== undefined)
            range = writer.addRows(
              pageOfRows(await query(SQL.rows, row.name as Buffer, ...valuesOf(range))),
            );
        }
        [after, found] = [rows.at(-1)?.name as Buffer, rows.length];
      }
      for (let [row] = await query(SQL.dumpBody, Buffer.alloc(0), 0); row !== undefined;) {
        const [name, revision] = [textOf(row.name), Number(row.revision)];
        writer.addBody({ name, revision, body: row.body as Buffer });
        [row] = await query(SQL.dumpBody, row.name as Buffer, revision);
      }
      return writer.flush();
    });
  }

  reset(cut: string | undefined, dump: Dump, isWanted: () => boolean): Promise<void> {
    return this.#transaction(async (query) => {
      await query(SQL.lockSpace);
      const [space] = await query(SQL.space);
      const isDone = cut === undefined ? space.is_used === false : space.cut === cut;
      if (!isDone && isWanted()) {
        await query(SQL.setAside);
        await query(SQL.newSpace, cut ?? null);
        await this.#fill(query, dump);
      }
    });
  }

  /** Writes a dump into a new space, under fences that the sectors' first holders replace. */
  async #fill(query: Query, dump: Dump): Promise<void> {
    const { sectors } = this.#options;
    const all = Array.from({ length: sectors }, (_, sector) => sector);
    const token = randomUUID();
    const tokens = all.map(() => token);
    await query(SQL.moveFences, all, token, []);
    for (const { agents, bodies, pages } of readDump(dump)) {
      for (const batch of [agents, pages])
        await query(SQL.save, all, tokens, ...saveColumnsOf(batch, sectors));
      for (const { name, revision, body } of bodies) {
        const sector = sectorOfName(name, sectors);
        await query(SQL.saveBody, [sector], [tokens[sector]], Buffer.from(name), revision, body);
      }
    }
  }

  acquire(sector: number, isLeased: () => boolean): Promise<boolean> {
    return this.#acquire({ sector, isLeased });
  }

  /** A takeover acquires many sectors at once, and has only one connection for that. */
  #acquireAll(claims: readonly SectorClaim[]): Promise<boolean[]> {
    const token = randomUUID();
    return this.#session(async (query) => {
      const fences = await query(
        SQL.fences,
        claims.map(({ sector }) => sector),
      );
      const tokens = new Map(fences.map((fence) => [fence.sector, fence.token as string]));
      // Check the lease after reading the token and before replacing it, so that a later holder's token is never the
      // one replaced.
      const leased = [
        ...new Set(claims.filter(({ isLeased }) => isLeased()).map(({ sector }) => sector)),
      ];
      const moved = await query(
        SQL.moveFences,
        leased,
        token,
        leased.map((sector) => tokens.get(sector) ?? null),
      );
      for (const { sector } of moved) this.#tokens.set(sector as number, token);
      return claims.map(({ sector }) => this.#tokens.get(sector) === token);
    });
  }

  release(sector: number): void {
    this.#tokens.delete(sector);
  }

  async close(): Promise<void> {
    // Do not wait long for an unresponsive server.
    await withinMs(
      this.#writes.idle.then(() => this.#pool.end()),
      CLOSE_MS,
    ).catch(() => {});
  }

  async #read(text: string, ...values: PgValue[]): Promise<readonly PgRow[]> {
    await this.#writes.idle;
    return this.#session((query) => query(text, ...values));
  }

  /**
   * Runs a fenced write, and resolves to the sectors that were written. It uses the fence tokens as of this call, even
   * if it has to wait for earlier writes.
   */
  #write(text: string, sectors: readonly number[], values: PgValue[]): Promise<Set<number>> {
    const held = [...new Set(sectors)].filter((sector) => this.#tokens.has(sector));
    const tokens = held.map((sector) => this.#tokens.get(sector) as string);
    return this.#writeInOrder(async (query) => {
      await this.#leaveCut(query);
      const rows = await query(text, held, tokens, ...values);
      return new Set(rows.map(({ sector }) => sector as number));
    });
  }

  #transaction<T>(work: (query: Query) => Promise<T>): Promise<T> {
    return this.#writeInOrder((query, client) => client.transaction(() => work(query)));
  }

  #inSnapshot<T>(work: (query: Query) => Promise<T>): Promise<T> {
    const mode = "ISOLATION LEVEL REPEATABLE READ READ ONLY";
    return this.#inOrder((query, client) => client.transaction(() => work(query), mode));
  }

  async #leaveCut(query: Query): Promise<void> {
    if (!this.#hasWritten) await query(SQL.leaveCut);
    this.#hasWritten = true;
  }

  #inOrder<T>(work: (query: Query, client: PgClient) => Promise<T>): Promise<T> {
    this.#rowReads.endBatch();
    return this.#writes.run(() => this.#session(work));
  }

  /** The journal forgets what the store has, so the loss of such a commit must be noticed too. */
  #writeInOrder<T>(work: (query: Query, client: PgClient) => Promise<T>): Promise<T> {
    return this.#inOrder(async (query, client) => {
      const result = await work(query, client);
      await this.#options.plan.mark?.advance(client);
      return result;
    });
  }

  async #session<T>(work: (query: Query, client: PgClient) => Promise<T>): Promise<T> {
    const { plan, mesh } = this.#options;
    if (plan.mark?.failure !== undefined) throw plan.mark.failure;
    try {
      return await this.#pool.use((client) =>
        work(async (text, ...values) => (await client.query(text, [mesh, ...values])).rows, client),
      );
    } catch (error) {
      throw storeError(plan, error);
    }
  }
}

function valuesOf({ from, to, limit }: KeyRange): PgValue[] {
  return [blobOf(from), blobOf(to), limit];
}
