import { MeshError } from "../actors/errors.ts";
import type { Inspection } from "./api/mesh-api.ts";
import type { Roles } from "./api/roles-api.ts";
import type { Why } from "./api/why-api.ts";
import type { Headquarters } from "./headquarters.ts";
import type { NewsDesk } from "./nodes/news-desk.ts";
import { type NodeAnswers, type OtherNodes, otherHostOf } from "./nodes/node-questions.ts";
import { WhyReader } from "./why.ts";

/** For a node that looks at one of its agents, which it does within two seconds though the agent's worker hangs, ms. */
const LOOK_MS = 3_000;
/** Incidents of an inspection. */
const INCIDENTS = 20;

/**
 * Looks into agents, clusters and sectors of all nodes: turns, counts, roles and workers are known only where a sector
 * runs. When that node does not answer, what it has told last is all there is.
 */
export class NodesInspections {
  readonly #headquarters: Headquarters;
  readonly #news: NewsDesk;
  readonly #nodes: OtherNodes;
  readonly #why: WhyReader;
  /** Of this node's sectors; MeshError MESH_OTHER_NODE for those of others, of which `inspect` tells. */
  readonly roles: Roles;

  constructor(headquarters: Headquarters, news: NewsDesk, nodes: OtherNodes) {
    this.#headquarters = headquarters;
    this.#news = news;
    this.#nodes = nodes;
    const { dispatcher, statusReader, interventions } = headquarters;
    this.#why = new WhyReader(dispatcher.plan, dispatcher.view, statusReader, interventions);
    this.roles = {
      lead: (address) => interventions.roles.lead(this.#mustBeHere(address)),
      coordinator: (address) => interventions.roles.coordinator(this.#mustBeHere(address)),
      giveUp: (cluster) => interventions.roles.giveUp(cluster),
    };
  }

  /** What this node does for another one. */
  get answers(): NodeAnswers {
    return {
      inspect: (address: string) => this.#headquarters.interventions.inspect(address, []),
      why: (address: string) => this.#why.read(address),
    };
  }

  async inspect(address: string): Promise<Inspection> {
    const { interventions, incidents } = this.#headquarters;
    const host = otherHostOf(this.#nodes, address);
    if (host === undefined) return interventions.inspect(address, incidents.of(address));
    const told = this.#news
      .incidents()
      .filter(({ subject }) => subject === address || subject.startsWith(`${address}/`));
    // Its rows as they are here: with the way there, and by this node's clock.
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

  /** Undefined when the node does not answer. */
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
