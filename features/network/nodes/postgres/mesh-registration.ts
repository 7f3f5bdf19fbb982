/**
 * A database's row for a mesh: which mesh has the name, and where its shared store is. A node belongs to that mesh if
 * its data directory has the row's id, or else if it has the same secret and reaches its running nodes.
 */
import { randomUUID } from "node:crypto";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Log } from "../../../../base/api/actor/ports.ts";
import type { SharedStoreKind } from "../../../../base/api/mesh/node-api.ts";
import type { PgRow, PgValue } from "../../../../base/platform/databases/postgres.ts";
import { migrate, schemaVersion } from "../../../../base/platform/databases/postgres-migrations.ts";
import type { StorePlan } from "../../../../base/platform/databases/store-plan.ts";
import {
  type JournalFolder,
  type JournalReader,
  readNodeFile,
} from "../../../../storage/journal/journal-files.ts";
import { SQL as AGENTS_SQL } from "../../../named/stores/postgres-queries.ts";
import { SECTORS_FILE } from "../replication/disk-sectors.ts";
import type { NatsMessaging } from "../transport/nats-messaging.ts";
import { MeshDatabase } from "./mesh-database.ts";
import { isGenerated, ownerOf, replaceOwner, type StoreSigner } from "./mesh-secret.ts";
import { WRITTEN } from "./postgres-records.ts";
import { NODES_SCHEMA, SQL } from "./schema.ts";

/** The file in the journal's directory that has the mesh's id. */
export const ID_FILE = "mesh-id";
/** How long a joining node listens on NATS for the traffic of running nodes, ms. */
const LISTEN_MS = 3_000;

/** What a node that has a PostgreSQL database presents when it registers its mesh there. */
export interface Applicant {
  readonly plan: StorePlan;
  /** Undefined if trust is off. */
  readonly signer: StoreSigner | undefined;
  /** The journal's directory; undefined without a data directory. */
  readonly files: JournalFolder | undefined;
  /** Whether this node stores its named agents in the database. */
  readonly hasAgents: boolean;
}

/** The arguments of {@link registerMesh}. */
export interface Application extends Applicant {
  readonly mesh: string;
  readonly wanted: SharedStoreKind | undefined;
  /** Undefined if the database carries the messages. */
  readonly nats: NatsMessaging | undefined;
  readonly log: Log;
}

/** The id of the mesh that a data directory belongs to, if any. Throws MESH_JOURNAL_CORRUPT. */
export function readMeshId(files: JournalReader): string | undefined {
  return readNodeFile(files, ID_FILE, (bytes) => {
    const id = Buffer.from(bytes).toString();
    if (!/^[0-9a-f-]{36}$/.test(id)) throw new Error("expected a UUID");
    return id;
  });
}

/** Creates or checks the row, and resolves with the mesh's shared store. Rejects with MESH_OTHER_MESH or MESH_STORE. */
export function registerMesh(node: Application): Promise<SharedStoreKind> {
  return MeshDatabase.use(node.plan, node.mesh, (database) => register(node, database));
}

/** Creates or migrates the schema for nodes. Resolves with the error if it is absent and the role may not create it. */
export async function migrateIfAllowed({ client }: MeshDatabase): Promise<MeshError | undefined> {
  try {
    await migrate(client, NODES_SCHEMA);
    return undefined;
  } catch (error) {
    if (error instanceof MeshError && (await schemaVersion(client, NODES_SCHEMA)) === 0)
      return error;
    throw error;
  }
}

async function register(node: Application, database: MeshDatabase): Promise<SharedStoreKind> {
  const { plan, signer, files, hasAgents, mesh, wanted, nats, log } = node;
  const owner = ownerOf(signer);
  const query = database.query.bind(database);
  /** The mesh id that is stored in this node's data directory, if any. */
  const ownId = files && readMeshId(files);

  /**
   * Creates or migrates the schema for nodes, and returns whether it exists. If the database role may not create it,
   * the mesh continues with JetStream.
   */
  async function hasSchema(): Promise<boolean> {
    const error = await migrateIfAllowed(database);
    if (error === undefined) return true;
    if (wanted === "postgres" || !(nats?.hasJetStream || (await nats?.hasBucket()))) throw error;
    log.warn(
      {},
      `the database lacks ${NODES_SCHEMA.name} (deploy/${NODES_SCHEMA.file}): the shared store is in JetStream`,
    );
    return false;
  }

  /** Refuses to start if the database has agents of a mesh that never registered its row. */
  async function refuseUnregisteredAgents(): Promise<void> {
    if (!hasAgents || wanted !== undefined || files?.list().includes(SECTORS_FILE)) return;
    const [space] = await query(AGENTS_SQL.space);
    if (space.is_used === true && (await query(SQL.mesh)).length === 0)
      throw refusal("whose leases are not on this NATS server");
  }

  async function checkJoiningNode(row: PgRow, hasBucket: boolean): Promise<void> {
    if (ownId !== undefined) throw refusal("which is not the mesh of this data directory");
    const mayReplace = row.shared_store === "postgres" && signer !== undefined;
    if (
      row.owner !== owner &&
      !(mayReplace && (await isGenerated(database, row.owner as string)))
    ) {
      // A node with this one's secret may have replaced the generated one just now.
      if ((await query(SQL.mesh))[0].owner !== owner)
        throw refusal(
          "with another join secret, keys or trust level. If it is this node's mesh, set its MESH_JOIN_SECRET, or stop all nodes and run mesh-30k set-secret",
        );
    }
    if (row.shared_store === "jetstream") {
      if (hasBucket || wanted !== undefined || files?.list().includes(SECTORS_FILE)) return;
      throw refusal("whose leases are not on this NATS server");
    }
    if (nats === undefined || (await database.recordedNodes()).length === 0) return;
    if (await seesLeaseRenewals("postgres")) return;
    const [later] = await query(SQL.mesh);
    if (later.revision !== row.revision && !(await seesLeaseRenewals("postgres")))
      throw refusal("whose running nodes are not on this NATS server");
  }

  /** Refuses a node that could share the leases of the others, but not their messages. */
  async function checkMessaging(row: PgRow): Promise<void> {
    if (nats === undefined && row.shared_store === "jetstream")
      throw new MeshError(
        "MESH_JOIN",
        `nodes.join: expected the NATS server that has the leases of ${mesh}, got none; to run without NATS, first move them with nodes.sharedStore`,
      );
    const own = nats === undefined ? "postgres" : "nats";
    const other = await database.runningNode(({ messaging = "nats" }) => messaging !== own);
    if (other === undefined) return;
    throw new MeshError(
      "MESH_JOIN",
      `nodes.join: node ${other.name} is running ${nats === undefined ? "with" : "without"} NATS; start this node in the same way, or stop all nodes to switch`,
    );
  }

  /**
   * Moves the mesh's shared store to `to`. The new store begins empty, and the nodes fill it from their data
   * directories.
   */
  async function move(to: SharedStoreKind): Promise<void> {
    const isRunning = await seesLeaseRenewals(to === "postgres" ? "jetstream" : "postgres");
    const hasOldLeases = to === "jetstream" && (await nats?.hasBucket());
    if ((await query(SQL.mesh))[0].shared_store === to) return;
    let fix: string | undefined;
    if (isRunning) fix = "stop all its nodes first";
    else if (hasOldLeases)
      fix = `delete the outdated streams KV_${mesh}, KV_${mesh}-states and ${mesh}-journals first`;
    else if (files?.list().includes(SECTORS_FILE) === false)
      fix = "start its nodes with the data directories that they had";
    if (fix !== undefined)
      throw new MeshError("MESH_JOIN", `nodes.sharedStore: to move the mesh to ${to}, ${fix}`);
    await begin(SQL.move, to);
  }

  /**
   * Runs the statement `text`, and empties the mesh's tables if it changed a row. It changes none if another node ran
   * it first.
   */
  function begin(text: string, ...values: PgValue[]): Promise<void> {
    return database.transaction(async () => {
      if ((await query(text, ...values)).length > 0) await query(SQL.clear);
    });
  }

  /** Whether nodes on this NATS server renew their leases in that store. */
  async function seesLeaseRenewals(store: SharedStoreKind): Promise<boolean> {
    if (nats === undefined) return false;
    return nats.hasTraffic(
      store === "postgres" ? `mesh30k.${mesh}.${WRITTEN}` : `$KV.${mesh}.>`,
      LISTEN_MS,
    );
  }

  function refusal(which: string): MeshError {
    const text = `store ${plan.shown} has a mesh named ${mesh} ${which}. Give each mesh its own name (nodes.mesh, --mesh-name), or check this node's settings`;
    return new MeshError("MESH_OTHER_MESH", text);
  }

  if (!(await hasSchema())) return "jetstream";
  let [row] = await query(SQL.mesh);
  const isOwn = row !== undefined && row.id === ownId;
  const hasBucket =
    nats !== undefined && !(isOwn && row.shared_store === "postgres") && (await nats.hasBucket());
  const found = wanted ?? (hasBucket ? "jetstream" : "postgres");
  // A mesh with JetStream and no named agents needs no row. It keeps only conflict logs here, each under its node's
  // name.
  if (found === "jetstream" && !hasAgents && !isOwn && row?.owner !== owner) return found;
  if (row === undefined) {
    if (!hasBucket) await refuseUnregisteredAgents();
    await begin(SQL.register, ownId ?? randomUUID(), owner, hasBucket ? "jetstream" : found);
    [row] = await query(SQL.mesh);
  }
  await checkMessaging(row);
  if (row.id !== ownId) await checkJoiningNode(row, hasBucket);
  if (row.owner !== owner) {
    await replaceOwner(database, row.owner as string, signer);
    process.emitWarning(
      `store ${plan.shown} had a mesh named ${mesh} with another join secret, keys or trust level, which this node's have replaced. ` +
        "Its other nodes now need the same. If this is another environment's database, stop this node",
      { code: "MESH_SECRET_REPLACED" },
    );
  }
  if (ownId === undefined) files?.replace(ID_FILE, Buffer.from(row.id as string));
  if (wanted !== undefined && wanted !== row.shared_store) await move(wanted);
  return wanted ?? (row.shared_store as SharedStoreKind);
}
