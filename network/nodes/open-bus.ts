/** Opens a node's messaging and its shared store. */
import { InvalidOptionError } from "../../api/actor/errors.ts";
import type { Log } from "../../api/actor/ports.ts";
import type { NodeOptions } from "../../api/mesh/node-api.ts";
import { type Applicant, registerMesh } from "./postgres/mesh-registration.ts";
import { postgresRecords } from "./postgres/postgres-records.ts";
import { type NatsMessaging, openMessaging } from "./transport/nats-messaging.ts";
import type { NodeBus, SharedRecords } from "./transport/node-bus.ts";

/** Rejects with MESH_JOIN, MESH_NO_NATS, MESH_STORE or MESH_OTHER_MESH. */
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
      return combine(nats, postgresRecords(database.plan, mesh, nats, log));
    }
    const { openJetStream } = await import("./jetstream/jetstream-store.ts");
    return combine(nats, await openJetStream(nats, options, mesh, log));
  } catch (error) {
    await nats.close();
    throw error;
  }
}

function combine(nats: NatsMessaging, store: SharedRecords): NodeBus {
  return {
    ...store,
    get connected() {
      return nats.connected;
    },
    get maxBytes() {
      return nats.maxBytes;
    },
    get isStoreUp() {
      return store.isStoreUp;
    },
    get writesHeard() {
      return store.writesHeard;
    },
    publish: nats.publish.bind(nats),
    subscribe: nats.subscribe.bind(nats),
    close: async () => void (await Promise.all([store.close(), nats.close()])),
  };
}
