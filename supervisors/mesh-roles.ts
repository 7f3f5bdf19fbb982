import { type ControlSender, REQUEST_MS } from "../actors/messaging/control-sender.ts";
import type { Outbox } from "../actors/sending/outbox.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import { VACANT } from "../actors/thread/role-table.ts";
import { MeshError, UnknownActorError } from "../api/actor/errors.ts";
import type { CoordinatorReport, LeadReport, Roles } from "../api/services/roles-api.ts";
import {
  addressOf,
  clusterAddress,
  indexOfAddress,
  sectorAddress,
} from "../coordination/topology/address.ts";
import { clusterOf, coordinatorOf, leadOf, sectorOf } from "../coordination/topology/topology.ts";
import { CoordinatorFailover } from "./coordinator-failover.ts";

/** Implements `mesh.roles` from shared memory, so reading works even if a worker does not answer. */
export class MeshRoles implements Roles {
  readonly #thread: ThreadContext;
  readonly #requests: ControlSender;
  readonly #takeovers: CoordinatorFailover;

  constructor(thread: ThreadContext, outbox: Outbox, requests: ControlSender) {
    this.#thread = thread;
    this.#requests = requests;
    this.#takeovers = new CoordinatorFailover(thread, outbox);
  }

  lead(address: string): LeadReport {
    const { topology, roleTable } = this.#thread.view;
    const cluster = this.#clusterOf(address);
    const { holder, term } = roleTable.lead(cluster);
    const lead = cluster * topology.agentsPerCluster + holder;
    const adopter = roleTable.adopterOf(cluster);
    const first = cluster - (cluster % topology.clustersPerSector);
    const caresFor: string[] = [];
    for (let other = first; other < first + topology.clustersPerSector; other++)
      if (roleTable.adopterOf(other) === cluster) caresFor.push(clusterAddress(topology, other));
    return {
      cluster: clusterAddress(topology, cluster),
      heldBy: holder === VACANT ? undefined : addressOf(topology, lead),
      term,
      adoptedBy: adopter < 0 ? undefined : clusterAddress(topology, adopter),
      caresFor,
    };
  }

  coordinator(address: string): CoordinatorReport {
    const { topology, roleTable, placement } = this.#thread.view;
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
      backup: threadName(this.#takeovers.backupOf(home)),
    };
  }

  async giveUp(address: string): Promise<boolean> {
    const { topology } = this.#thread.view;
    const lead = leadOf(topology, this.#clusterOf(address));
    const reply = await this.#requests.ask(lead, { verb: "give-up" }, REQUEST_MS);
    if (reply === undefined)
      throw new MeshError("MESH_NO_ANSWER", `the worker of ${address} did not answer within 10 s`);
    return (reply as { adopted: boolean }).adopted;
  }

  #clusterOf(address: string): number {
    const { topology } = this.#thread.view;
    const index = indexOfAddress(topology, address);
    const cluster = index < 0 ? -1 : clusterOf(topology, index);
    if (cluster >= 0) return cluster;
    throw new UnknownActorError(address, "an address within a cluster, such as sector-1/cluster-1");
  }
}

function threadName(thread: number): string {
  return thread === 0 ? "main" : `worker-${thread}`;
}
