import type { RestoreCheck } from "../../../base/api/mesh/node-api.ts";
import {
  isUnrestored,
  STARTING,
  staysDown,
} from "../../../base/coordination/registry/agent-state.ts";
import { isNamedRow, namedRowsOf } from "../../../base/coordination/topology/topology.ts";
import type { SectorStart } from "./gateway/sector-migration.ts";
import type { NodeParts } from "./node-parts.ts";

/** How long a starting node waits for its share of the sectors, beyond their drain, ms. */
const SHARE_MS = 5_000;
const POLL_MS = 10;

/** Dependencies of {@link ArrivingStates}. */
export interface ArrivingStatesPorts
  extends NodeParts<"endpoint" | "leases" | "config" | "clock" | "wait" | "log"> {
  /** Maximum time for a sector's agents to finish their messages, ms. */
  readonly drainMs: number;
  /** Whether every sector runs on some node, and none is moving to or from this one. */
  readonly isSettled: () => boolean;
}

/**
 * Keeps a release whose `restore` always throws out of service. A node gets its fixed agents' states from other nodes,
 * so it waits for its share of them before its start succeeds. A node whose start does not get them in time is checked at its first sectors.
 */
export class ArrivingStates {
  readonly #ports: ArrivingStatesPorts;
  /** By sector: the fixed agents that came with a state which their last node could use. */
  readonly #stored = new Map<number, readonly number[]>();
  /** Those of them that are still starting. */
  #starting: readonly number[] = [];
  /** The sectors whose moves have not ended, so that it is not known yet which of their agents are starting. */
  readonly #moving = new Set<number>();
  /** The agents that could not be restored since the last check. */
  #unchecked: number[] = [];
  /** The agents that have failed the check, and are still unrestored here. */
  #failed: readonly number[] = [];
  /** Set once the check at the start has passed. */
  #check: RestoreCheck | undefined;
  #isChecking = false;
  /** Whether the last check has counted starting agents as restored. It is repeated once they have started or left. */
  #isProvisional = false;
  /** Whether the node has started before the agents of its first sectors had, and they have not all been checked since. */
  #isStandby = false;
  /** Whether the node has given up its sectors, and takes no more. */
  hasWithdrawn = false;

  constructor(ports: ArrivingStatesPorts) {
    this.#ports = ports;
  }

  /** Whether the check has failed since the start, so that the node is not ready. */
  get isFailing(): boolean {
    return this.hasWithdrawn || this.#failed.length > 0;
  }

  /** Whether every state that has arrived has been checked, and the check has passed. */
  get hasPassed(): boolean {
    const isOpen = this.#isProvisional || this.#isChecking || this.#unchecked.length > 0;
    return this.#check !== undefined && this.#haveStarted && !isOpen && !this.isFailing;
  }

  /**
   * Call when a sector's agents are about to start, because a slow `restore` delays {@link onArrival}. `unrestored` are those that
   * its last node could not restore either.
   */
  onPlaced(sector: number, start: SectorStart, unrestored: readonly number[]): void {
    if (typeof start === "string") return;
    const { topology, registry } = this.#ports.endpoint;
    const excused = new Set(unrestored);
    const agents = start
      .flatMap(({ states }) => states.map(([agent]) => agent))
      .filter((agent) => !isNamedRow(topology, agent) && !excused.has(agent))
      .filter((agent) => !staysDown(registry, agent));
    this.#stored.set(sector, agents);
    this.#moving.add(sector);
  }

  /** Call when the sector's move has ended. Some of its agents may still be starting. */
  onArrival(sector: number, start: SectorStart, unrestored: readonly number[]): void {
    // Again, because an agent may have ended during its start.
    this.onPlaced(sector, start, unrestored);
    this.#moving.delete(sector);
    if (typeof start === "string") return;
    this.#starting = this.#starting.concat(this.#stored.get(sector) ?? []);
    this.#collectStarted();
  }

  #collectStarted(): void {
    // In this order, because a worker may end a start between the two passes.
    const agents = this.#starting;
    this.#starting = agents.filter(this.#isStartingHere);
    this.#unchecked = this.#unchecked.concat(agents.filter(this.#isUnrestoredHere));
    if (!this.#isProvisional || !this.#haveStarted) return;
    this.#isProvisional = false;
    this.#unchecked = [...this.#stored.values()].flat().filter(this.#isUnrestoredHere);
  }

  /** Whether all stored agents that have come here have started, or failed to. */
  get #haveStarted(): boolean {
    const { endpoint } = this.#ports;
    return this.#starting.length === 0 && ![...this.#moving].some((each) => endpoint.isHere(each));
  }

  /** Whether the node has sectors, none is moving, and their stored agents have started or failed to. */
  get #isServing(): boolean {
    const { leases, isSettled } = this.#ports;
    return leases.held > 0 && this.#haveStarted && isSettled();
  }

  /** Waits for this node's share of the sectors, and rejects as `check` does. Later arrivals get the same check. */
  async checkAtStart(check: RestoreCheck, signal: AbortSignal | undefined): Promise<void> {
    const { endpoint, leases, config, clock, wait, drainMs, isSettled } = this.#ports;
    const hasFixedAgents = namedRowsOf(endpoint.topology, 0).from > 0;
    const endMs = clock.nowMs() + drainMs + SHARE_MS;
    while (hasFixedAgents && config.current.frozen === null && clock.nowMs() < endMs) {
      signal?.throwIfAborted();
      if (!leases.isOwedSectors && isSettled() && this.#starting.length === 0) break;
      await wait(POLL_MS);
      this.#collectStarted();
    }
    this.#unchecked = [];
    this.#isStandby = !this.#isServing;
    await this.#checkAll(check);
    this.#check = check;
  }

  #checkAll(check: RestoreCheck): Promise<void> {
    this.#isProvisional = !this.#haveStarted;
    return check([...this.#stored.values()].flat());
  }

  /** Called several times per lease. */
  poll(): void {
    if (!this.#failed.every(this.#isUnrestoredHere)) this.#failed = [];
    if (this.#check === undefined || this.#isChecking) return;
    this.#collectStarted();
    if (this.#unchecked.length > 0 && this.#ports.isSettled())
      void this.#checkLater(this.#check, this.#isStandby);
    if (this.#isStandby && this.#isServing) this.#isStandby = false;
  }

  async #checkLater(check: RestoreCheck, wasStandby: boolean): Promise<void> {
    const { leases, log } = this.#ports;
    const agents = this.#unchecked.splice(0);
    this.#isChecking = true;
    try {
      await this.#checkAll(check);
    } catch (error) {
      // A node that has served stays in service. If all nodes had the mistake, each would otherwise leave it in turn.
      if (wasStandby) this.#failed = agents;
      this.hasWithdrawn ||= wasStandby && leases.hasSuccessor;
      if (this.hasWithdrawn) leases.drain();
      const readiness = this.isFailing ? "is not ready" : "serves the others";
      const effect = this.hasWithdrawn ? "hands its sectors back" : readiness;
      log.error({ error: String(error) }, `this node cannot restore its agents, and ${effect}`);
    }
    this.#isChecking = false;
  }

  #isHere(agent: number): boolean {
    const { endpoint } = this.#ports;
    return endpoint.isHere(Math.floor(agent / endpoint.topology.agentsPerSector));
  }

  readonly #isStartingHere = (agent: number): boolean =>
    this.#isHere(agent) && this.#ports.endpoint.registry.state[agent] === STARTING;

  readonly #isUnrestoredHere = (agent: number): boolean =>
    this.#isHere(agent) && isUnrestored(this.#ports.endpoint.registry, agent);
}
