/** Main's side of the kinds with `http` or `docker`: what their probes need to know of the mesh, and `mesh.devices.services`. */

import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import { knownOptions } from "../../base/api/actor/known-options.ts";
import type { RemoteKind } from "../../base/api/named/devices.ts";
import type { MemberChanges, Services } from "../../base/api/named/services.ts";
import { AVOIDED_MARKS, FROZEN_MARKS } from "../../base/coordination/routing/routes.ts";
import { SerialTasks } from "../../base/platform/promises.ts";
import type { Members, RemoteKindSettings } from "../../features/named/remote/protocol.ts";
import type { LocalDevices } from "../../features/network/devices/hub/hub.ts";
import type { ServiceFleet } from "../../features/network/services/fleet.ts";
import { readRemoteKinds, workerSettingsOf } from "../config/remote-kinds.ts";
import type { MainServices } from "../main/main-services.ts";
import type { DeviceDirectory } from "./device-directory.ts";

/** The marks that an operator sets. The others are the mesh's own reactions to trouble. */
const OPERATOR_MARKS = AVOIDED_MARKS | FROZEN_MARKS;

/** Whether a service of this node is frozen or routed around. The short pause for a snapshot does not count. */
export function isUnderMaintenance(
  { freezer, route, thread }: MainServices,
  name: string,
): boolean {
  const { names, routes } = thread.view;
  if (freezer.isFrozen) return true;
  const row = names?.rowOf(name) ?? -1;
  if (row >= 0) return routes.isAvoided(row, ~OPERATOR_MARKS);
  return freezer.frozen.some(({ scope }) => scope === name) || route.names?.covers(name) === true;
}

/** The dependencies of {@link servicesOf}. */
export interface ServicesParts {
  readonly directory: DeviceDirectory;
  readonly hub: LocalDevices;
  readonly main: MainServices;
  /** The hub's kinds, and those that each new worker is told of. A reload changes both. */
  readonly kinds: Map<string, RemoteKind>;
  readonly workerKinds: readonly RemoteKindSettings[];
  /** The capabilities that the mesh was started with. */
  readonly listedCapabilities: readonly string[];
}

/** Creates `mesh.devices.services`. A program gets it only once its mesh has started, and so has its fleet. */
export function servicesOf(parts: ServicesParts): Services {
  const { directory, hub, main, kinds, workerKinds, listedCapabilities } = parts;
  const fleet = (): ServiceFleet => directory.services as ServiceFleet;
  const reloads = new SerialTasks();

  async function reload(remoteKinds: Readonly<Record<string, object>>): Promise<MemberChanges> {
    if (!main.isRunning) throw new MeshStoppedError();
    main.freezer.assertNotFrozen("reload");
    const next = readRemoteKinds({ remoteKinds });
    fleet().checkReload(next, listedCapabilities);
    const members = new Map<string, Members>();
    for (const plan of next.filter(({ http }) => http !== undefined)) {
      kinds.set(plan.name, { ...(kinds.get(plan.name) as RemoteKind), http: plan.http });
      members.set(plan.name, workerSettingsOf(plan).members as Members);
    }
    for (const kind of workerKinds)
      if (members.has(kind.name)) kind.members = members.get(kind.name);
    // In the same turn, so that a worker learns of a removed member together with the end of its connection.
    const [, changes] = await Promise.all([hub.setMembers(members), fleet().reload()]);
    main.thread.ports.log.info({ ...changes }, "the members were reloaded");
    return changes;
  }

  return {
    states: () => fleet().states(),
    engines: () => fleet().engines(),
    outages: async (query = {}) =>
      fleet().outages(knownOptions("options", query, { service: "string", fromMs: "number" })),
    reload: (remoteKinds) => reloads.run(() => reload(remoteKinds)),
  };
}
