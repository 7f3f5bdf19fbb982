import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { SharedContext } from "../../actors/thread/control-requests.ts";
import { ACTIVE } from "../../coordination/registry/agent-state.ts";
import { addressOf, clusterAddress, sectorAddress } from "../../coordination/topology/address.ts";
import { clusterOf, sectorOf } from "../../coordination/topology/topology.ts";
import type { NoContext } from "./repair-handler.ts";

/** Donors to ask before giving up. */
const ATTEMPTS = 8;
const SHARE_MS = 1000;

/** A context and a description of its source: another sector, or a cluster or agent in the same sector. */
export interface Loan extends SharedContext {
  readonly from: string;
}

/**
 * Finds a healthy agent of the same module to share its context. It prefers the nearest (same cluster, same sector,
 * then sectors by distance), and within each of those an agent of the same class.
 */
export class ContextDonors {
  readonly #thread: ThreadContext;
  readonly #requests: ControlSender;
  /** Contexts found during one heal, by sector and module. */
  readonly #found = new Map<string, Loan | undefined>();

  constructor(thread: ThreadContext, requests: ControlSender) {
    this.#thread = thread;
    this.#requests = requests;
  }

  /** A context for an agent that has lost its own; undefined when no nearby agent shares one. */
  async loanFor(agent: number): Promise<Loan | undefined> {
    const { topology } = this.#thread.view;
    const key = `${sectorOf(topology, agent)}/${this.#moduleOf(agent)}`;
    if (!this.#found.has(key)) this.#found.set(key, await this.#ask(agent));
    return this.#found.get(key);
  }

  async #ask(agent: number): Promise<Loan | undefined> {
    let attempts = 0;
    for (const donor of this.#candidates(agent)) {
      if (++attempts > ATTEMPTS) return undefined;
      const shared = (await this.#requests
        .ask(donor, { verb: "share-context" }, SHARE_MS)
        .catch(() => undefined)) as SharedContext | NoContext | undefined;
      if (shared === undefined) continue;
      if ("none" in shared) {
        if (shared.none === "ever") return undefined;
        continue;
      }
      return { context: shared.context, hash: shared.hash, from: this.#placeOf(donor, agent) };
    }
    return undefined;
  }

  /** Active agents of the same module, the nearest first. */
  *#candidates(agent: number): Iterable<number> {
    const { topology } = this.#thread.view;
    const { agentsPerCluster, agentsPerSector, sectors } = topology;
    const cluster = clusterOf(topology, agent);
    const sector = sectorOf(topology, agent);
    yield* this.#fitting(agent, cluster * agentsPerCluster, agentsPerCluster);
    for (let distance = 0; distance < sectors; distance++) {
      for (const near of distance === 0 ? [sector] : [sector - distance, sector + distance]) {
        if (near < 0 || near >= sectors) continue;
        yield* this.#fitting(agent, near * agentsPerSector, agentsPerSector);
      }
    }
  }

  /** One donor from a range: of the same class if possible, otherwise of another. */
  *#fitting(agent: number, from: number, count: number): Iterable<number> {
    const { classOf } = this.#thread.view.topology;
    const { state } = this.#thread.view.registry;
    let other = -1;
    for (let donor = from; donor < from + count; donor++) {
      if (state[donor] !== ACTIVE || this.#moduleOf(donor) !== this.#moduleOf(agent)) continue;
      if (classOf[donor] === classOf[agent]) {
        yield donor;
        return;
      }
      if (other < 0) other = donor;
    }
    if (other >= 0) yield other;
  }

  #moduleOf(agent: number): number {
    return this.#thread.plan.moduleOf?.[agent] ?? 0;
  }

  #placeOf(donor: number, agent: number): string {
    const { topology } = this.#thread.view;
    const sector = sectorOf(topology, donor);
    if (sector !== sectorOf(topology, agent)) return sectorAddress(sector);
    const cluster = clusterOf(topology, donor);
    if (cluster !== clusterOf(topology, agent)) return clusterAddress(topology, cluster);
    return addressOf(topology, donor);
  }
}
