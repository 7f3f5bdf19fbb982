import { MeshError } from "../../api/actor/errors.ts";
import type { Inspection } from "../../api/mesh/mesh-api.ts";
import type { Roles } from "../../api/mesh/roles-api.ts";
import type { Why } from "../../api/mesh/why-api.ts";
import type { MainServices } from "../../runtime/main-services.ts";
import { WhyReader } from "../../supervisors/healing/why.ts";
import type { Gossip } from "../gateway/gossip.ts";
import { type OtherNodes, otherHostOf, type RpcHandlers } from "../transport/node-rpc.ts";

/** Timeout for a remote inspection, ms. A node answers within two seconds even if the agent's worker hangs. */
const LOOK_MS = 3_000;
/** Maximum incidents in an inspection. */
const INCIDENTS = 20;

/**
 * Inspects agents, clusters and sectors on any node. Only a sector's host knows its turns, counters, roles and workers.
 * If the host does not answer, its last gossip is used.
 */
export class DistributedInspections {
  readonly #mainServices: MainServices;
  readonly #news: Gossip;
  readonly #nodes: OtherNodes;
  readonly #why: WhyReader;
  /** Roles in this node's sectors. Throws MESH_OTHER_NODE for remote sectors; use `inspect` for those. */
  readonly roles: Roles;

  constructor(mainServices: MainServices, news: Gossip, nodes: OtherNodes) {
    this.#mainServices = mainServices;
    this.#news = news;
    this.#nodes = nodes;
    const { dispatcher, statusReader, interventions } = mainServices;
    this.#why = new WhyReader(dispatcher.plan, dispatcher.view, statusReader, interventions);
    this.roles = {
      lead: (address) => interventions.roles.lead(this.#mustBeHere(address)),
      coordinator: (address) => interventions.roles.coordinator(this.#mustBeHere(address)),
      giveUp: (cluster) => interventions.roles.giveUp(cluster),
    };
  }

  /** Handlers for requests from other nodes. */
  get answers(): RpcHandlers {
    return {
      inspect: (address: string) => this.#mainServices.interventions.inspect(address, []),
      why: (address: string) => this.#why.read(address),
    };
  }

  async inspect(address: string): Promise<Inspection> {
    const { interventions, incidents } = this.#mainServices;
    const host = otherHostOf(this.#nodes, address);
    if (host === undefined) return interventions.inspect(address, incidents.of(address));
    const told = this.#news
      .incidents()
      .filter(({ subject }) => subject === address || subject.startsWith(`${address}/`));
    // Use the local rows, which include the latency to that node and use this node's clock.
    const here = interventions.rowsOf(address, told.slice(0, INCIDENTS));
    const there = await this.#ask<Inspection>(host, "inspect", address);
    if (there === undefined)
      return { ...here, state: { unavailable: `node ${host} does not answer` } };
    const { impedance, cluster, sector } = here;
    const { worker, coordinator } = there;
    return {
      ...there,
      ...{ impedance, incidents: here.incidents, worker: `${host}/${worker}` },
      ...(cluster && { cluster }),
      ...(sector && { sector }),
      ...(coordinator && {
        coordinator: {
          ...coordinator,
          heldBy: `${host}/${coordinator.heldBy}`,
          home: `${host}/${coordinator.home}`,
          backup: `${host}/${coordinator.backup}`,
        },
      }),
    };
  }

  async why(address: string): Promise<Why> {
    const host = otherHostOf(this.#nodes, address);
    const there = host === undefined ? undefined : await this.#ask<Why>(host, "why", address);
    if (there === undefined) return this.#why.read(address);
    return { ...there, worker: `${host}/${there.worker}` };
  }

  /** Undefined if the node does not answer. */
  async #ask<T>(host: string, question: string, address: string): Promise<T | undefined> {
    try {
      return (await this.#nodes.ask(host, question, [address], LOOK_MS)) as T;
    } catch (error) {
      if ((error as MeshError).code === "MESH_NODE_SILENT") return undefined;
      throw error;
    }
  }

  #mustBeHere(address: string): string {
    const host = otherHostOf(this.#nodes, address);
    if (host === undefined) return address;
    throw new MeshError(
      "MESH_OTHER_NODE",
      `roles: ${address} is run by node ${host}: ask there, or inspect it`,
    );
  }
}
