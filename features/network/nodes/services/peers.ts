import type { Peers } from "../../../../base/api/mesh/peers.ts";
import { sectorAddress } from "../../../../base/coordination/topology/address.ts";
import type { DistributedServices } from "./distributed-services.ts";

/** The {@link Peers} of a multi-node mesh. */
export function distributedPeers(services: DistributedServices): Peers {
  const { nodes } = services;
  return {
    isLeader: () => nodes.member?.isLeader ?? true,
    publishMode: (mode, forced) => nodes.joined.updateConfig(() => ({ mode, forced })),
    hostOfSector: (sector) => nodes.hostOf(sectorAddress(sector)) ?? "unknown",
    reportFailure: services.circuits.forward,
    tasks: () => Array.from(services.gossip.counts.values(), ({ tasks }) => tasks),
    withdrawTasks: services.tasks.withdrawRemote,
    hasOperation: (messageId, id) => services.operations.isElsewhere(messageId, id),
    trace: services.traces.of,
    freezer: () => services.freezer,
  };
}
