/** Opens a node's messaging and its shared store. */
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { Log } from "../../../base/api/actor/ports.ts";
import type { NodeOptions } from "../../../base/api/mesh/node-api.ts";
import { DatabaseMark } from "./postgres/database-mark.ts";
import { MARK_FILE } from "./postgres/mark-file.ts";
import { type Applicant, registerMesh } from "./postgres/mesh-registration.ts";
import { ownerOf } from "./postgres/mesh-secret.ts";
import { PostgresMessaging } from "./postgres/postgres-messaging.ts";
import { postgresRecords } from "./postgres/postgres-records.ts";
import { openMessaging } from "./transport/nats-messaging.ts";
import type { Messaging, NodeBus, SharedRecords } from "./transport/node-bus.ts";

/** Maximum size of a message over PostgreSQL, unless the mesh's payloads need more, bytes. */
const MESSAGE_BYTES = 1024 * 1024;

/** Opens a bus on PostgreSQL alone, for messages of at least `neededBytes`. Rejects like {@link openBus}. */
export async function openPostgresBus(
  database: Applicant,
  mesh: string,
  neededBytes: number,
  log: Log,
): Promise<NodeBus> {
  const { plan } = database;
  const maxBytes = Math.max(MESSAGE_BYTES, neededBytes);
  const messaging = await PostgresMessaging.open({ plan, mesh, maxBytes, log });
  try {
    await registerMesh({ ...database, mesh, nats: undefined, log, wanted: undefined });
    return await withPostgresRecords(messaging, database, mesh, log);
  } catch (error) {
    await messaging.close();
    throw error;
  }
}

/** Opens a bus on NATS. Rejects with MESH_JOIN, MESH_NO_NATS, MESH_STORE or MESH_OTHER_MESH. */
export async function openBus(
  options: NodeOptions,
  mesh: string,
  log: Log,
  database?: Applicant,
): Promise<NodeBus> {
  if (options.sharedStore === "postgres" && database === undefined)
    throw new InvalidOptionError(
      "store",
      undefined,
      'the URL of a database, for sharedStore "postgres"',
    );
  const nats = await openMessaging(options, mesh, log);
  try {
    const kind =
      database &&
      (await registerMesh({ ...database, mesh, nats, log, wanted: options.sharedStore }));
    if (database !== undefined && kind === "postgres") {
      await nats.openFrames();
      return await withPostgresRecords(nats, database, mesh, log);
    }
    // A later move back to PostgreSQL fills the database from the disks, which the old mark would prevent.
    if (database?.files?.list().includes(MARK_FILE)) database.files.remove(MARK_FILE);
    const { openJetStream } = await import("./jetstream/jetstream-store.ts");
    return combine(nats, await openJetStream(nats, options, mesh, log));
  } catch (error) {
    await nats.close();
    throw error;
  }
}

async function withPostgresRecords(
  messaging: Messaging,
  { plan, signer }: Applicant,
  mesh: string,
  log: Log,
): Promise<NodeBus> {
  const mark = plan.mark instanceof DatabaseMark ? plan.mark : undefined;
  await mark?.begin(log);
  const records = postgresRecords(plan, mesh, ownerOf(signer), messaging, log, mark);
  return combine(messaging, records, mark);
}

/** A node whose database is behind sends nothing, because its calls would bring back a part of what was lost. */
function combine(messaging: Messaging, store: SharedRecords, mark?: DatabaseMark): NodeBus {
  return {
    ...store,
    messaging: messaging instanceof PostgresMessaging ? "postgres" : "nats",
    get connected() {
      return messaging.connected && mark?.failure === undefined;
    },
    get maxBytes() {
      return messaging.maxBytes;
    },
    get isStoreUp() {
      return store.isStoreUp;
    },
    get writesHeard() {
      return store.writesHeard;
    },
    publish(subject, bytes, join) {
      if (mark?.failure === undefined) messaging.publish(subject, bytes, join);
    },
    subscribe: messaging.subscribe.bind(messaging),
    close: async () => void (await Promise.all([store.close(), messaging.close()])),
  };
}
