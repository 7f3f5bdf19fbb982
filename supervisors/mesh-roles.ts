import { type ControlSender, REQUEST_MS } from "../actors/messaging/control-sender.ts";
import { addressIn } from "../actors/thread/addresses.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import { VACANT } from "../actors/thread/role-table.ts";
import { MeshError, UnknownActorError } from "../base/api/actor/errors.ts";
import type { CoordinatorReport, LeadReport, Roles } from "../base/api/services/roles-api.ts";
import {
  clusterAddress,
  indexOfAddress,
  sectorAddress,
} from "../base/coordination/topology/address.ts";
import {
  clusterOf,
  coordinatorOf,
  leadOf,
  sectorOf,
} from "../base/coordination/topology/topology.ts";
import { adoptedBy } from "./candidates.ts";
import { backupOf } from "./coordinator-failover.ts";

/** Implements `mesh.roles` from shared memory, so reading works even if a worker does not answer. */
export function meshRoles({ plan, view }: ThreadContext, requests: ControlSender): Roles {
  const { topology, roleTable, placement } = view;
  const clusterAt = (address: string): number => {
    const index = indexOfAddress(topology, address);
    const cluster = index < 0 ? -1 : clusterOf(topology, index);
    if (cluster >= 0) return cluster;
    throw new UnknownActorError(address, "an address within a cluster, such as sector-1/cluster-1");
  };
  return {
    lead(address: string): LeadReport {
      const cluster = clusterAt(address);
      const { holder, term } = roleTable.lead(cluster);
      const lead = cluster * topology.agentsPerCluster + holder;
      const adopter = roleTable.adopterOf(cluster);
      return {
        cluster: clusterAddress(topology, cluster),
        heldBy: holder === VACANT ? undefined : addressIn(view, lead),
        term,
        adoptedBy: adopter < 0 ? undefined : clusterAddress(topology, adopter),
        caresFor: adoptedBy(topology, roleTable, cluster).map((at) => clusterAddress(topology, at)),
      };
    },

    coordinator(address: string): CoordinatorReport {
      const index = indexOfAddress(topology, address);
      const sector = index < 0 ? -1 : sectorOf(topology, index);
      if (sector < 0)
        throw new UnknownActorError(address, "an address within a sector, such as sector-1");
      const { holder, term } = roleTable.coordinator(sector);
      const home = placement[coordinatorOf(topology, sector)];
      return {
        sector: sectorAddress(sector),
        heldBy: threadName(holder),
        term,
        home: threadName(home),
        backup: threadName(backupOf(plan, home)),
      };
    },

    async giveUp(address: string): Promise<boolean> {
      const lead = leadOf(topology, clusterAt(address));
      const reply = await requests.ask(lead, { verb: "give-up" }, REQUEST_MS);
      if (reply === undefined)
        throw new MeshError(
          "MESH_NO_ANSWER",
          `the worker of ${address} did not answer within 10 s`,
        );
      return (reply as { adopted: boolean }).adopted;
    },
  };
}

function threadName(thread: number): string {
  return thread === 0 ? "main" : `worker-${thread}`;
}
