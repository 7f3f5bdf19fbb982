import type { RoleHooks } from "../actors/hooks.ts";
import type { ActorLifecycle } from "../actors/lifecycle/actor-lifecycle.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import { VACANT } from "../actors/thread/role-table.ts";
import { OFFLINE } from "../base/coordination/registry/agent-state.ts";
import { addressOf, clusterAddress } from "../base/coordination/topology/address.ts";
import {
  agentsOfCluster,
  clusterOf,
  clustersOfSector,
  coordinatorOf,
  leadOf,
} from "../base/coordination/topology/topology.ts";
import { adoptedBy, chooseAdopter, chooseLead, mayLead } from "./candidates.ts";
import type { SupervisionTree } from "./supervision-tree.ts";

/**
 * The roles that this thread holds: coordinator of its sectors and lead of its clusters. A holder's knowledge is in
 * shared memory (rows, custody, the role table), so a new holder only has to claim the role in the next term. Pending
 * decisions of an earlier term are void, and the new holder decides again.
 */
export class Roles implements RoleHooks {
  readonly #thread: ThreadContext;
  readonly #lifecycle: ActorLifecycle;
  readonly #supervisionTree: SupervisionTree;
  #firstSector = 0;
  /** This thread's coordinator terms, by sector counted from the first; 0 until it holds the role. */
  #terms: number[] = [];

  constructor(thread: ThreadContext, lifecycle: ActorLifecycle, supervisionTree: SupervisionTree) {
    this.#thread = thread;
    this.#lifecycle = lifecycle;
    this.#supervisionTree = supervisionTree;
    thread.departures.onCluster((cluster) => this.#endAdoptions(cluster));
  }

  /** The next cluster in the place of one that has left is neither adopted nor an adopter. */
  #endAdoptions(cluster: number): void {
    const { roleTable, topology, placement, thread } = this.#thread.view;
    if (placement[cluster * topology.agentsPerCluster] !== thread) return;
    roleTable.adopt(cluster, -1);
    for (const guest of adoptedBy(topology, roleTable, cluster)) {
      if (this.adopt(guest, "its adopter was removed")) continue;
      roleTable.adopt(guest, -1);
      this.#resetSupervision(guest);
    }
  }

  /**
   * Claims the roles of this thread's sectors once its agents are up. A replacement worker takes them back from the
   * backups and elects new leads, because the previous ones died with their thread.
   */
  begin(firstSector: number, sectors: number): void {
    const { view, epoch } = this.#thread;
    this.#firstSector = firstSector;
    this.#terms = Array.from({ length: sectors }, () => 0);
    for (let sector = firstSector; sector < firstSector + sectors; sector++) {
      const { holder, term } = view.roleTable.coordinator(sector);
      if (epoch === 1 && holder === view.thread) this.#terms[sector - firstSector] = term;
      else this.#take(sector);
      for (const cluster of clustersOfSector(view.topology, sector))
        if (epoch !== 1 || !this.#hasLead(cluster)) this.elect(cluster);
    }
  }

  termOf(sector: number): number {
    const term = this.#terms[sector - this.#firstSector] ?? 0;
    const role = this.#thread.view.roleTable.coordinator(sector);
    return role.term === term && role.holder === this.#thread.view.thread
      ? term
      : this.#take(sector);
  }

  #take(sector: number): number {
    const { roleTable, thread } = this.#thread.view;
    for (;;) {
      const { term } = roleTable.coordinator(sector);
      const taken = roleTable.promoteCoordinator(sector, term, thread);
      if (taken === 0) continue;
      this.#terms[sector - this.#firstSector] = taken;
      return taken;
    }
  }

  #hasLead(cluster: number): boolean {
    const { roleTable, registry, topology } = this.#thread.view;
    const { holder } = roleTable.lead(cluster);
    if (holder === VACANT) return false;
    return mayLead(registry.state[cluster * topology.agentsPerCluster + holder]);
  }

  elect(cluster: number): number {
    const { roleTable, registry, topology } = this.#thread.view;
    const { holder, term } = roleTable.lead(cluster);
    const next = chooseLead(registry, topology, cluster, holder);
    // Only this thread assigns the leads of its clusters, so the term cannot have changed.
    roleTable.promoteLead(cluster, term, next);
    return next;
  }

  ended(agent: number): void {
    const { roleTable, topology } = this.#thread.view;
    const cluster = clusterOf(topology, agent);
    if (cluster < 0 || this.#terms.length === 0) return;
    if (roleTable.lead(cluster).holder !== agent - cluster * topology.agentsPerCluster) return;
    this.elect(cluster);
  }

  started(agent: number): void {
    const { roleTable, topology } = this.#thread.view;
    const cluster = clusterOf(topology, agent);
    if (cluster < 0 || this.#terms.length === 0 || roleTable.lead(cluster).holder !== VACANT)
      return;
    this.elect(cluster);
  }

  /** Replaces a failed or retired lead with another agent, and resets the restart counts. */
  loseLead(cluster: number, why: string): void {
    const { topology, roleTable } = this.#thread.view;
    const position = this.elect(cluster);
    const leads =
      position === VACANT
        ? "none of its agents can lead it"
        : `${addressOf(topology, cluster * topology.agentsPerCluster + position)} leads it`;
    const text = `${why}; ${leads} in term ${roleTable.lead(cluster).term}`;
    this.#supervisionTree.note(leadOf(topology, cluster), text, "promote");
    this.#resetSupervision(cluster);
    for (const guest of adoptedBy(topology, roleTable, cluster)) this.#resetSupervision(guest);
  }

  /**
   * Replaces a failed or retired coordinator. The new one runs on the same thread, which has the agents and the
   * operations' custody. It keeps their progress, resets its leads' restart counts, and elects missing leads.
   */
  loseCoordinator(sector: number, why: string): void {
    const { topology } = this.#thread.view;
    this.#take(sector);
    this.#supervisionTree.forgetCoordinator(sector);
    this.#supervisionTree.note(coordinatorOf(topology, sector), why, "promote");
    for (const cluster of clustersOfSector(topology, sector)) {
      if (!this.#hasLead(cluster)) this.elect(cluster);
      this.#resetSupervision(cluster);
    }
  }

  /**
   * Resets a cluster's supervision for a new holder. Agents that wait for a delayed restart are restarted at once,
   * because the earlier decision is void.
   */
  #resetSupervision(cluster: number): void {
    const { view } = this.#thread;
    this.#supervisionTree.forgetLead(cluster);
    const agents = agentsOfCluster(view.topology, cluster);
    this.#lifecycle.restartInOrder(
      agents.filter((agent) => view.registry.state[agent] === OFFLINE),
    );
  }

  adopt(cluster: number, why: string): boolean {
    const { roleTable, registry, topology } = this.#thread.view;
    const by = chooseAdopter(registry, topology, roleTable, cluster);
    if (by < 0) return false;
    roleTable.adopt(cluster, by);
    // Clusters that this one had adopted move to the new adopter too.
    for (const guest of adoptedBy(topology, roleTable, cluster)) roleTable.adopt(guest, by);
    const text = `${why}; ${clusterAddress(topology, by)} supervises its agents`;
    this.#supervisionTree.note(leadOf(topology, cluster), text, "adopt");
    this.#resetSupervision(cluster);
    return true;
  }

  /** Returns an adopted cluster to its own lead; false if it was not adopted, or none of its agents can lead. */
  restoreOwnLead(cluster: number): boolean {
    const { roleTable } = this.#thread.view;
    if (roleTable.adopterOf(cluster) < 0) return false;
    if (roleTable.lead(cluster).holder === VACANT && this.elect(cluster) === VACANT) return false;
    roleTable.adopt(cluster, -1);
    this.#resetSupervision(cluster);
    return true;
  }
}
