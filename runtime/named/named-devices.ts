/** Main's side of devices. Loaded only by a mesh with `remoteKinds`. */

import type { Log } from "../../base/api/actor/ports.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshEvents } from "../../base/api/mesh/mesh-events.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { Devices } from "../../base/api/named/device-access.ts";
import { type DeviceHub, hasMembers } from "../../base/api/named/devices.ts";
import { keyOfName } from "../../base/api/named/name.ts";
import type { GrowingCapabilityTable } from "../../base/coordination/registry/capability.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { trackImport } from "../../base/platform/lazy-imports.ts";
import { type Scheduler, systemLater } from "../../base/platform/scheduler.ts";
import type { NamedClient } from "../../features/named/client.ts";
import type { RemoteKindSettings } from "../../features/named/remote/protocol.ts";
import type { AgentStore } from "../../features/named/stores/store.ts";
import { AbortReports } from "../../features/network/devices/hub/abort-reports.ts";
import { LocalDevices } from "../../features/network/devices/hub/hub.ts";
import type { NodeLayerPorts } from "../../features/network/nodes/node-layer.ts";
import type { AlertSink } from "../../supervisors/alerts/alert-board.ts";
import { readRemoteKinds } from "../config/remote-kinds.ts";
import { needsStoredToken, withJoinTokens } from "../data/join-tokens.ts";
import type { MainServices } from "../main/main-services.ts";
import { DeviceDirectory } from "./device-directory.ts";
import { isUnderMaintenance, servicesOf } from "./named-services.ts";

/** The parts that serve a mesh's devices. Call the methods in this order. */
export interface DeviceParts {
  readonly directory: DeviceDirectory;
  /** Creates this node's hub. `capabilities` is the table that `main` was given. */
  connect(
    main: MainServices,
    client: NamedClient,
    capabilities: GrowingCapabilityTable,
  ): { readonly devices: LocalDevices; readonly aborts: AbortReports };
  readonly openRelay: NodeLayerPorts["openRelay"];
  /** Adds keys and the join endpoint to the mesh's hub. */
  open(hub: DeviceHub, log: Log): Devices;
  /** Checks the remote kinds, and on several nodes lets devices join through NATS. Returns what ends that. */
  listen(log: Log): Promise<(() => Promise<void>) | undefined>;
  /** Lets MQTT devices join, and probes the services. Call it once the mesh runs. Rejects with MESH_MQTT or MESH_DOCKER. */
  openBridges(alerts: AlertSink, listAgents: Mesh["listAgents"]): Promise<void>;
  /** Answers a worker's request about devices. */
  /** Returns undefined until the mesh is connected. */
  readonly plannedActs: () => LocalDevices["plannedActs"] | undefined;
  readonly serve: (...request: Parameters<LocalDevices["serve"]>) => unknown;
  /** The connections of the join endpoint; undefined until it is open. */
  connections(): ReturnType<Devices["endpoint"]["status"]> | undefined;
}

/** Prepares for the devices of `options.remoteKinds`. `shared` is the memory of the named rows' module, and `workerKinds` is
 * what each new worker is told of the kinds. */
export async function prepareDevices(
  options: MeshOptions,
  dataDir: string | undefined,
  store: AgentStore,
  shared: SharedArrayBuffer,
  workerKinds: readonly RemoteKindSettings[],
): Promise<DeviceParts> {
  const plans = readRemoteKinds(options);
  const kinds = withJoinTokens(plans, dataDir);
  const relay =
    options.nodes &&
    (await trackImport(import("../../features/network/devices/relay/distributed-devices.ts")));
  const time = { clock: systemClock, later: systemLater };
  const directory = new DeviceDirectory({ store, isShared: options.nodes !== undefined, ...time });
  let local: LocalDevices;
  let opened: ReturnType<DeviceDirectory["openDevices"]>;
  let log: Log;
  let mainServices: MainServices;
  let listedCapabilities: readonly string[];

  return {
    directory,
    connect(main, named, capabilities) {
      log = main.thread.ports.log;
      mainServices = main;
      listedCapabilities = [...capabilities.names];
      if (main.route.names !== undefined)
        main.route.names.membersOf = (kind) => {
          const names = directory.services?.bridges.get(kind)?.enrolment.valid;
          return names && Array.from(names, keyOfName);
        };
      main.listeners.on("outage", (outage) => opened.endpoint.setCutOff(outage?.isLocal === true));
      local = new LocalDevices({
        thread: main.thread,
        kinds,
        shared,
        named,
        capabilities: [capabilities, main.dispatcher.capabilities],
        later: systemLater,
        soon: setImmediate,
      });
      return { devices: local, aborts: watchAborts(main, named, systemLater) };
    },
    openRelay: (nodes, endpoint) => relay?.distributedDevices({ local, nodes, endpoint, ...time }),
    open(hub, log) {
      opened = directory.openDevices(hub, log);
      if (!plans.some(hasMembers)) return opened;
      const parts = {
        directory,
        hub: local,
        main: mainServices,
        kinds,
        workerKinds,
        listedCapabilities,
      };
      return Object.assign(opened, { services: servicesOf(parts) });
    },
    async listen(log) {
      local.twins.check(kinds.values());
      for (const { name } of dataDir === undefined ? plans.filter(needsStoredToken) : []) {
        const text = `the generated join token is lost at a restart, which locks its devices out; set remoteKinds.${name}.joinToken or a dataDir`;
        log.warn({ kind: name }, text);
      }
      if (options.nodes?.join === undefined) return undefined;
      const { listenOnNats } = await trackImport(
        import("../../features/network/devices/open-nats.ts"),
      );
      return listenOnNats(options.nodes, opened.endpoint, log);
    },
    openBridges(alerts, listAgents) {
      const { statusReader, operations } = mainServices;
      const opening = directory.openBridges(local, {
        log,
        alerts,
        listAgents: options.nodes && listAgents,
        isRestored: options.from !== undefined,
        isUnderMaintenance: (name) => isUnderMaintenance(mainServices, name),
        recovered: (ms) => operations.scores.recovered(systemClock.nowMs(), ms, "agent"),
      });
      statusReader.services = directory.services;
      return opening;
    },
    serve: (request) => local.serve(request),
    plannedActs: () => local?.plannedActs,
    connections: () => opened?.endpoint.status(),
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
