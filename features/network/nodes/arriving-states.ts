import type { RestoreCheck } from "../../../base/api/mesh/node-api.ts";
import { isUnrestored, staysDown } from "../../../base/coordination/registry/agent-state.ts";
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
 * so it waits for its share of them before its start succeeds. A node that has started without sectors is checked at its first ones.
 */
export class ArrivingStates {
  readonly #ports: ArrivingStatesPorts;
  /** By sector: the fixed agents that came with a state which their last node could use. */
  readonly #stored = new Map<number, readonly number[]>();
  /** The agents that could not be restored in the sectors that have arrived since the last check. */
  #unchecked: number[] = [];
  /** The agents that have failed the check, and are still unrestored here. */
  #failed: readonly number[] = [];
  /** Set once the check at the start has passed. */
  #check: RestoreCheck | undefined;
  #isChecking = false;
  /** Whether the node has started without sectors, and none has arrived since. */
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
    const isCurrent = this.#unchecked.length === 0 && !this.#isChecking;
    return this.#check !== undefined && isCurrent && !this.isFailing;
  }

  /** Call when a sector's agents have started. `unrestored` are those that its last node could not restore either. */
  onArrival(sector: number, start: SectorStart, unrestored: readonly number[]): void {
    if (typeof start === "string") return;
    const { topology, registry } = this.#ports.endpoint;
    const excused = new Set(unrestored);
    const agents = start
      .flatMap(({ states }) => states.map(([agent]) => agent))
      .filter((agent) => !isNamedRow(topology, agent) && !excused.has(agent))
      .filter((agent) => !staysDown(registry, agent));
    this.#stored.set(sector, agents);
    this.#unchecked = this.#unchecked.concat(agents.filter(this.#isUnrestoredHere));
  }

  /** Waits for this node's share of the sectors, and rejects as `check` does. Later arrivals get the same check. */
  async checkAtStart(check: RestoreCheck, signal: AbortSignal | undefined): Promise<void> {
    const { endpoint, leases, config, clock, wait, drainMs, isSettled } = this.#ports;
    const hasFixedAgents = namedRowsOf(endpoint.topology, 0).from > 0;
    const endMs = clock.nowMs() + drainMs + SHARE_MS;
    while (hasFixedAgents && config.current.frozen === null && clock.nowMs() < endMs) {
      signal?.throwIfAborted();
      if (!leases.isOwedSectors && isSettled()) break;
      await wait(POLL_MS);
    }
    this.#unchecked = [];
    this.#isStandby = leases.held === 0;
    await check([...this.#stored.values()].flat());
    this.#check = check;
  }

  /** Called several times per lease. */
  poll(): void {
    const { leases, isSettled } = this.#ports;
    if (!this.#failed.every(this.#isUnrestoredHere)) this.#failed = [];
    if (this.#check === undefined || this.#isChecking) return;
    if (!(this.#isStandby && leases.held > 0) && this.#unchecked.length === 0) return;
    if (!isSettled()) return;
    if (this.#unchecked.length > 0) void this.#checkLater(this.#check, this.#isStandby);
    this.#isStandby = false;
  }

  async #checkLater(check: RestoreCheck, wasStandby: boolean): Promise<void> {
    const { leases, log } = this.#ports;
    const agents = this.#unchecked.splice(0);
    this.#isChecking = true;
    try {
      await check([...this.#stored.values()].flat());
    } catch (error) {
      // A node that has served stays in service. If all nodes had the mistake, each would otherwise leave it in turn.
      if (wasStandby) this.#failed = agents;
      this.hasWithdrawn = wasStandby && leases.hasSuccessor;
      if (this.hasWithdrawn) leases.drain();
      const readiness = this.isFailing ? "is not ready" : "serves the others";
      const effect = this.hasWithdrawn ? "hands its sectors back" : readiness;
      log.error({ error: String(error) }, `this node cannot restore its agents, and ${effect}`);
    }
    this.#isChecking = false;
  }

  readonly #isUnrestoredHere = (agent: number): boolean => {
    const { endpoint } = this.#ports;
    const sector = Math.floor(agent / endpoint.topology.agentsPerSector);
    return endpoint.isHere(sector) && isUnrestored(endpoint.registry, agent);
  };
}
