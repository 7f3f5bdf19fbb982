/** Opens a node's messaging and its shared store. */
import { InvalidOptionError } from "../../api/actor/errors.ts";
import type { Log } from "../../api/actor/ports.ts";
import type { NodeOptions } from "../../api/mesh/node-api.ts";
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
  const { plan, signer } = database;
  const maxBytes = Math.max(MESSAGE_BYTES, neededBytes);
  const messaging = await PostgresMessaging.open({ plan, mesh, maxBytes, log });
  try {
    await registerMesh({ ...database, mesh, nats: undefined, log, wanted: undefined });
  } catch (error) {
    await messaging.close();
    throw error;
  }
  return combine(messaging, postgresRecords(plan, mesh, ownerOf(signer), messaging, log));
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
      return combine(
        nats,
        postgresRecords(database.plan, mesh, ownerOf(database.signer), nats, log),
      );
    }
    const { openJetStream } = await import("./jetstream/jetstream-store.ts");
    return combine(nats, await openJetStream(nats, options, mesh, log));
  } catch (error) {
    await nats.close();
    throw error;
  }
}

function combine(messaging: Messaging, store: SharedRecords): NodeBus {
  return {
    ...store,
    messaging: messaging instanceof PostgresMessaging ? "postgres" : "nats",
    get connected() {
      return messaging.connected;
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
    publish: messaging.publish.bind(messaging),
    subscribe: messaging.subscribe.bind(messaging),
    close: async () => void (await Promise.all([store.close(), messaging.close()])),
  };
}
