import { setTimeout as sleep } from "node:timers/promises";
import type { MeshShape, SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import { parseJson } from "../../../../base/coordination/primitives/values.ts";
import {
  PgClient,
  type PgConfig,
  type PgRow,
  type PgValue,
} from "../../../../base/platform/databases/postgres.ts";
import {
  connectionConfig,
  storeError,
} from "../../../../base/platform/databases/store-connection.ts";
import type { StorePlan } from "../../../../base/platform/databases/store-plan.ts";
import { CONFIG_KEY, MARGIN, type NodeRecord, nodeOf } from "../leases/lease-records.ts";
import { SQL } from "./schema.ts";

/** Statement timeout, and the interval between reads of the nodes' records, ms. */
const STATEMENT_MS = 60_000;
const POLL_MS = 100;

/** A node's record, with its name. */
export interface RecordedNode extends NodeRecord {
  readonly name: string;
}

/**
 * One connection to a mesh's tables, for a process that has not joined the mesh. It checks no signatures, so a node
 * uses what it reads here only to decide how to start.
 */
export class MeshDatabase {
  readonly mesh: string;
  readonly client: PgClient;
  readonly config: PgConfig;

  private constructor(mesh: string, client: PgClient, config: PgConfig) {
    this.mesh = mesh;
    this.client = client;
    this.config = config;
  }

  /** Connects for the duration of `work`. Rejects with the MeshError of `work`, or else with MESH_STORE. */
  static async use<T>(
    plan: StorePlan,
    mesh: string,
    work: (database: MeshDatabase) => Promise<T>,
  ): Promise<T> {
    const config = { ...connectionConfig(plan, mesh, STATEMENT_MS), isDurable: true };
    let client: PgClient | undefined;
    try {
      client = await PgClient.open(config);
      return await work(new MeshDatabase(mesh, client, config));
    } catch (error) {
      throw storeError(plan, error);
    } finally {
      void client?.end();
    }
  }

  /** Runs a statement whose `$1` is the mesh's name. */
  async query(text: string, ...values: PgValue[]): Promise<readonly PgRow[]> {
    return (await this.client.query(text, [this.mesh, ...values])).rows;
  }

  /** Runs `work` in a transaction whose statements see concurrent commits, whatever the server's default isolation. */
  transaction<T>(work: () => Promise<T>): Promise<T> {
    return this.client.transaction(work, "ISOLATION LEVEL READ COMMITTED");
  }

  /** The generated secret with this name, if there is one. */
  async secret(name: string): Promise<string | undefined> {
    const [row] = await this.query(SQL.secret, name);
    return row?.bytes?.toString();
  }

  /** Stores a generated secret unless another node has, and resolves with the stored one. */
  async addSecret(name: string, secret: string): Promise<string> {
    const [row] = await this.transaction(() =>
      this.query(SQL.addSecret, name, Buffer.from(secret)),
    );
    return String(row.bytes);
  }

  /** The shape with which the mesh last ran, if the database is its shared store. */
  async shape(): Promise<MeshShape | undefined> {
    const [row] = await this.query(SQL.records, CONFIG_KEY);
    return (row && (parseJson(row.value as string) as SharedConfig | undefined)?.size) ?? undefined;
  }

  /** The nodes that have neither left nor been declared dead. They may have been killed. */
  async recordedNodes(): Promise<RecordedNode[]> {
    return (await this.query(SQL.records, "node.%"))
      .map(({ key, value }) => ({
        ...(parseJson(value as string) as NodeRecord),
        name: nodeOf(key as string) as string,
      }))
      .filter(({ state }) => state === "alive" || state === "draining");
  }

  /** A node that renews its lease and passes `isWanted`. Undefined once all such nodes have left or expired. */
  async runningNode(
    isWanted: (node: RecordedNode) => boolean = () => true,
  ): Promise<RecordedNode | undefined> {
    const before = (await this.recordedNodes()).filter(isWanted);
    const limitMs = Math.max(0, ...before.map(({ leaseMs }) => leaseMs * MARGIN));
    for (let waitedMs = 0; waitedMs < limitMs; waitedMs += POLL_MS) {
      await sleep(POLL_MS);
      const nodes = (await this.recordedNodes()).filter(isWanted);
      const running = nodes.find(
        ({ name, beat }) => !before.some((old) => old.name === name && old.beat === beat),
      );
      if (running !== undefined || nodes.length === 0) return running;
    }
    return undefined;
  }
}
