/** Main's side of named agents. Loaded only by a mesh with `kinds` or `remoteKinds`. */

import type { Log } from "../api/actor/ports.ts";
import type { MeshEvents, MeshOptions } from "../api/mesh/mesh-api.ts";
import type { Devices } from "../api/named/device-access.ts";
import type { DeviceHub } from "../api/named/devices.ts";
import type { GrowingCapabilityTable } from "../coordination/registry/capability.ts";
import { NamedClient } from "../named/client.ts";
import type { GroupRequest } from "../named/groups/group-rpc.ts";
import { attendWithModel } from "../named/llm/thread-model.ts";
import { isDeviceRequest } from "../named/remote/protocol.ts";
import { withClassWarnings } from "../named/state/stored-classes.ts";
import { countNamed } from "../named/stores/cut-counts.ts";
import { PostgresStore } from "../named/stores/postgres-store.ts";
import type { AgentStore } from "../named/stores/store.ts";
import { serveStore } from "../named/stores/store-rpc.ts";
import { AbortReports } from "../network/devices/hub/abort-reports.ts";
import { LocalDevices } from "../network/devices/hub/hub.ts";
import type { NodeLayerPorts } from "../network/nodes/node-layer.ts";
import { callConfirmer } from "../network/nodes/replication/confirmed-calls.ts";
import { systemClock } from "../platform/clock.ts";
import { type Scheduler, systemLater } from "../platform/scheduler.ts";
import { openStore } from "./agent-store.ts";
import type { Settings } from "./config/options.ts";
import { readRemoteKinds } from "./config/remote-kinds.ts";
import { withJoinTokens } from "./join-tokens.ts";
import type { NamedPorts } from "./main-ports.ts";
import type { MainServices } from "./main-services.ts";
import type { MainModule } from "./modules/behavior-modules.ts";

/** The store of a mesh, and what the mesh needs to use it. */
export interface NamedParts {
  readonly store: AgentStore;
  readonly ports: NamedPorts;
  /** The mesh's modules, of which the named rows' one now serves the store to the workers. */
  readonly modules: readonly MainModule[];
  /** `capabilities` is the table that `main` was given. */
  connect(main: MainServices, capabilities: GrowingCapabilityTable): NamedServices;
  readonly openRelay: NodeLayerPorts["openRelay"];
  /** Adds keys and the join endpoint to the mesh's hub. Only with `remoteKinds`. */
  openDevices(hub: DeviceHub, log: Log): Devices | undefined;
  /** Lets MQTT devices join. Call it once the mesh runs. Rejects with MESH_MQTT. */
  readonly connectBrokers: () => Promise<void>;
  /** Checks the remote kinds, and on several nodes lets devices join through NATS. Returns what ends that. */
  listen(devices: Devices, log: Log): Promise<(() => Promise<void>) | undefined>;
}

/** What main offers of named agents. */
export interface NamedServices {
  readonly client: NamedClient;
  /** Only with `remoteKinds`. */
  readonly devices: LocalDevices | undefined;
  readonly aborts: AbortReports | undefined;
}

/** Opens the store. Call it with the data directory locked. The named rows' module is the last of `modules`. */
export async function openNamed(
  settings: Settings,
  options: MeshOptions,
  modules: readonly MainModule[],
): Promise<NamedParts> {
  const plans = readRemoteKinds(options);
  const kinds = withJoinTokens(plans, settings.dataDir);
  const joining =
    kinds.size > 0 ? await import("../network/devices/device-directory.ts") : undefined;
  const relay =
    joining && options.nodes && (await import("../network/devices/relay/distributed-devices.ts"));
  const time = { clock: systemClock, later: systemLater };
  let nodes: MainServices["nodes"];
  const store = await openStore(settings, options, () => nodes?.isCopied() ?? true);
  const sharedStore = store instanceof PostgresStore ? store : undefined;
  const isShared = options.nodes !== undefined;
  const directory = joining && new joining.DeviceDirectory({ store, isShared, ...time });
  const own = modules[modules.length - 1];
  let client: NamedClient;
  let joinEndpoint: Devices["endpoint"] | undefined;
  let devices: LocalDevices | undefined;
  const call = async (request: unknown): Promise<unknown> => {
    if (Array.isArray(request)) return serveStore(store, request);
    if (isDeviceRequest(request)) return devices?.serve(request);
    return client.serve(request as GroupRequest);
  };
  const attend = attendWithModel(withClassWarnings(call));
  return {
    store,
    ports: {
      store: sharedStore ? undefined : store,
      sharedStore,
      deviceConnections: () => joinEndpoint?.status(),
      selections: () => client?.selections,
      count: countNamed,
    },
    modules: modules.with(-1, { ...own, module: { attend } }),
    openRelay: (nodes, endpoint) =>
      devices &&
      relay &&
      new relay.DistributedDevices({ local: devices, nodes, endpoint, ...time }),
    openDevices: (hub, log) => directory?.openDevices(hub, log),
    connectBrokers: async () => devices && directory?.openBridges(devices),
    async listen({ endpoint }, log) {
      joinEndpoint = endpoint;
      devices?.twins.check(kinds.values());
      for (const { name, joinToken, mqtt } of plans) {
        if (joinToken !== undefined || mqtt || settings.dataDir !== undefined) continue;
        const text = `the generated join token is lost at a restart, which locks its devices out; set remoteKinds.${name}.joinToken or a dataDir`;
        log.warn({ kind: name }, text);
      }
      if (options.nodes === undefined) return undefined;
      const { listenOnNats } = await import("../network/devices/open-nats.ts");
      const listener = await listenOnNats(options.nodes, endpoint, log);
      return () => listener.close();
    },
    connect: (main, capabilities) => {
      nodes = main.nodes;
      const confirm = nodes && callConfirmer(nodes, systemClock, systemLater);
      client = new NamedClient({ main, table: own.shared, store, confirm, enrolments: directory });
      if (kinds.size > 0)
        devices = new LocalDevices({
          ...{ thread: main.thread, kinds, shared: own.shared, named: client },
          capabilities: [capabilities, main.dispatcher.capabilities],
          ...{ later: systemLater, soon: setImmediate },
        });
      const aborts = devices && watchAborts(main, client, systemLater);
      return { client, devices, aborts };
    },
  };
}

/** Makes main emit `aborted`. */
export function watchAborts(
  main: MainServices,
  { selections }: NamedClient,
  later: Scheduler,
): AbortReports {
  const { clock, log } = main.thread.ports;
  const emit = (report: MeshEvents["aborted"]): void => main.listeners.emit("aborted", report);
  const aborts = new AbortReports({ clock, log, later, selections, emit });
  main.gathers.watch(aborts);
  return aborts;
}
