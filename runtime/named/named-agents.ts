/** Main's side of named agents. Loaded only by a mesh with `kinds` or `remoteKinds`. */

import type { Log } from "../../base/api/actor/ports.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { NamedClient } from "../../features/named/client.ts";
import { attendOnDemand } from "../../features/named/llm/on-demand-service.ts";
import { mainServer } from "../../features/named/main-requests.ts";
import type { NamedModuleOptions } from "../../features/named/module-options.ts";
import { countNamed } from "../../features/named/stores/cut-counts.ts";
import type { PostgresStore } from "../../features/named/stores/postgres-store.ts";
import type { AgentStore } from "../../features/named/stores/store.ts";
import { isConfirmed } from "../../features/network/nodes/gateway/confirmed-calls.ts";
import type { MeshJournal } from "../../storage/journal/journal.ts";
import type { Settings } from "../config/options.ts";
import { openStore } from "../data/agent-store.ts";
import { recordKindsPath } from "../data/kinds-path.ts";
import type { NamedPorts } from "../main/main-ports.ts";
import type { MainServices } from "../main/main-services.ts";
import type { MainModule } from "../modules/behavior-modules.ts";
import type { DeviceParts } from "./named-devices.ts";

/** The store of a mesh, and what the mesh needs to use it. */
export interface NamedParts {
  readonly store: AgentStore;
  readonly ports: NamedPorts;
  /** The mesh's modules, of which the named rows' one now serves the store to the workers. */
  readonly modules: readonly MainModule[];
  /** Only with `remoteKinds`. */
  readonly devices: DeviceParts | undefined;
  /** Creates main's client of named agents. */
  connect(main: MainServices): NamedClient;
}

/** Opens the store. Call it with the data directory locked. The named rows' module is the last of `modules`. */
export async function openNamed(
  settings: Settings,
  options: MeshOptions,
  modules: readonly MainModule[],
  journal: MeshJournal | undefined,
): Promise<NamedParts> {
  const own = modules[modules.length - 1];
  const { dataDir } = settings;
  const { kinds, remoteKinds, llm } = settings.moduleOptions.at(-1) as NamedModuleOptions;
  const model = llm && (await import("../../features/named/llm/thread-model.ts"));
  const joining = remoteKinds.length > 0 ? await import("./named-devices.ts") : undefined;
  let nodes: MainServices["nodes"];
  const store = await openStore(settings, options, journal, () => nodes?.isCopied() ?? true);
  const devices = await joining
    ?.prepareDevices(options, settings.dataDir, store, own.shared, remoteKinds)
    .catch(async (error) => {
      await store.close();
      throw error;
    });
  if (dataDir !== undefined && kinds !== undefined) recordKindsPath(dataDir, kinds);
  const sharedStore = options.nodes && (store as PostgresStore);
  let client: NamedClient;
  let log: Log;
  const call = mainServer({
    store,
    client: (request) => client.serve(request),
    devices: (request) => devices?.serve(request),
    warn: (fields, text) => log.warn(fields, text),
  });
  const attend = model?.attendWithModel(call) ?? attendOnDemand(call);
  return {
    store,
    ports: {
      store: sharedStore ? undefined : store,
      sharedStore,
      deviceConnections: () => devices?.connections(),
      deviceActs: () => devices?.plannedActs(),
      selections: () => client?.selections,
      count: countNamed,
    },
    modules: modules.with(-1, { ...own, module: { attend } }),
    devices,
    connect(main) {
      nodes = main.nodes;
      log = main.thread.ports.log;
      const replication = nodes && {
        confirm: nodes.confirm,
        isConfirmed: isConfirmed.bind(undefined, nodes),
        failure: () => main.nodes?.storeFailure(),
        whenDelivered: nodes.whenDelivered.bind(nodes),
        sendRaisedTiers: nodes.sendRaisedTiers,
      };
      const enrolments = devices?.directory;
      client = new NamedClient({
        main,
        table: own.shared,
        store,
        disk: journal && {
          dataDir: dataDir as string,
          flushJournal: () => journal.flushed(),
          compactJournal: () => journal.compact(),
        },
        replication,
        enrolments,
      });
      return client;
    },
  };
}
