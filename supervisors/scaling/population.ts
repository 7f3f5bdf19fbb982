import type { ThreadView } from "../../actors/thread/memory.ts";
import { NOT_STARTED, VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { RouteMark, type RouteTable } from "../../base/coordination/routing/routes.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import { runsOf } from "../../base/coordination/topology/growth-plan.ts";
import {
  isNamedRow,
  isOccupiedAtStart,
  topologySize,
} from "../../base/coordination/topology/topology.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { PopulationFile } from "./population-file.ts";

/** The dependencies of `Population`. */
export interface PopulationPorts {
  readonly view: ThreadView;
  readonly routes: RouteTable;
  /** Where the population is stored; undefined when nothing is persisted. */
  readonly file: PopulationFile | undefined;
  /** True when the mesh starts from a cut, whose registry then defines the population instead of the file. */
  readonly isOfCut: boolean;
  /** Forgets what main keeps for agents that have left, or for a cluster by the row of its lead. */
  forget(rows: readonly number[]): Promise<void>;
  /** Called when the population has changed. */
  readonly changed: () => void;
  readonly later: Scheduler;
  readonly isRunning: () => boolean;
}

/** Delay before a node saves population changes that other nodes reported, ms. */
const KEEP_MS = 200;

/**
 * Tracks which slots have agents, and which of those are in the routing pool. Vacancy is stored in the registry, where
 * every thread, a worker's successor and a cut can see it. Exclusion from the pool is a route mark. A vacant slot needs
 * no mark, because selection considers only agents that exist.
 */
export class Population {
  readonly #ports: PopulationPorts;
  /** The agents added since the start, newest first. */
  #latest: number[] = [];
  #isSaveScheduled = false;

  constructor(ports: PopulationPorts) {
    this.#ports = ports;
    const { view, file, isOfCut } = ports;
    const { topology, registry } = view;
    // A tree's members are stored with their states.
    const runs =
      isOfCut || topology.tree !== undefined ? undefined : file?.read(topologySize(topology));
    if (runs !== undefined) {
      registry.state.fill(VACANT_SLOT, 0, topology.agents);
      for (const { from, to } of runs) registry.state.fill(NOT_STARTED, from, to);
    }
    // The next start must know that there is a reserve, or that there no longer is one.
    if (runs === undefined && (topology.growth > 0 || file?.size !== undefined)) this.#keep();
  }

  /** Whether no agent of the fixed topology is in this slot. */
  isVacant(agent: number): boolean {
    const { registry, topology } = this.#ports.view;
    return registry.state[agent] === VACANT_SLOT || isNamedRow(topology, agent);
  }

  /** Whether an agent exists but gets no traffic, because it is joining or leaving. */
  isOutside(agent: number): boolean {
    const mark = this.#ports.view.routes.marks[agent];
    return (mark & RouteMark.OUTSIDE) !== 0 && !this.isVacant(agent);
  }

  get agents(): number {
    return this.#occupied().length;
  }

  get vacant(): number {
    const { agents, named, tree } = this.#ports.view.topology;
    return tree === undefined ? agents - named - this.agents : 0;
  }

  /** The agents added since the start, newest first. */
  get latest(): readonly number[] {
    return this.#latest.filter((agent) => !this.isVacant(agent));
  }

  /** Records these agents, given oldest first, as the most recently added. */
  remember(agents: readonly number[]): void {
    const added = new Set(agents);
    this.#latest = [...[...agents].reverse(), ...this.#latest.filter((agent) => !added.has(agent))];
  }

  /** The agents of a range that are outside the routing pool, in ascending order. */
  outsidePool(from = 0, to: number = this.#ports.view.topology.agents): readonly number[] {
    const found: number[] = [];
    for (let agent = from; agent < to; agent++) if (this.isOutside(agent)) found.push(agent);
    return found;
  }

  addressOf(agent: number): string {
    return addressOf(this.#ports.view.topology, agent);
  }

  /**
   * Fills these slots with agents that get no traffic yet. This is saved before any of them starts, because an agent
   * that has been sent a message must exist after a crash. Their workers start them on command; if a worker dies first,
   * its successor does.
   */
  open(agents: readonly number[]): void {
    this.keepOutside(agents, true);
    this.remember(agents);
    this.fill(agents);
  }

  /** Makes vacant slots those of agents that have yet to start. Their mailboxes take messages from now on. */
  fill(agents: readonly number[]): void {
    for (const agent of agents) this.#ports.view.registry.state[agent] = NOT_STARTED;
    this.#keep();
    this.#ports.changed();
  }

  /**
   * Records that the workers have vacated these slots. The row of a lead stands for a cluster that has left a tree. Resolves when the
   * slots can be filled again.
   */
  closed(rows: readonly number[]): Promise<void> {
    const gone = new Set(rows);
    this.#latest = this.#latest.filter((agent) => !gone.has(agent));
    this.keepOutside(
      rows.filter((row) => row < this.#ports.view.topology.agents),
      false,
    );
    this.#keep();
    this.#ports.changed();
    return this.#ports.forget(rows);
  }

  /**
   * Called when another node reports a change in its population. Reports come sector by sector, so the save is delayed.
   */
  learned(): void {
    const { changed, later, isRunning } = this.#ports;
    changed();
    if (this.#isSaveScheduled) return;
    this.#isSaveScheduled = true;
    later(KEEP_MS, () => {
      this.#isSaveScheduled = false;
      if (isRunning()) this.#keep();
    });
  }

  /** Whether a sector has exactly its initial agents. */
  hasInitialAgents(sector: number): boolean {
    const { topology } = this.#ports.view;
    const from = sector * topology.agentsPerSector;
    // Called once a second for each of a node's sectors.
    for (let agent = from; agent < from + topology.agentsPerSector; agent++)
      if (isOccupiedAtStart(topology, agent) === this.isVacant(agent)) return false;
    return true;
  }

  /** The occupied slots of a sector, as a bitmap: see `SectorPopulation`. */
  occupiedSlotsOf(sector: number): string {
    const places = this.#placesOf(sector);
    const bits = Buffer.alloc(Math.ceil(places.length / 8));
    for (const [i, agent] of places.entries())
      if (!this.isVacant(agent)) bits[i >>> 3] |= 1 << (i & 7);
    return bits.toString("base64url");
  }

  /** Sets the occupied slots of a sector that is about to start here: see `SectorPopulation`. */
  setOccupiedSlots(sector: number, slots: string): void {
    const { state } = this.#ports.view.registry;
    const bits = Buffer.from(slots, "base64url");
    for (const [i, agent] of this.#placesOf(sector).entries())
      state[agent] = (bits[i >>> 3] & (1 << (i & 7))) === 0 ? VACANT_SLOT : NOT_STARTED;
    this.learned();
  }

  /** Routes traffic around these agents (`on`), or to them again. */
  keepOutside(agents: readonly number[], on: boolean): void {
    for (const agent of agents) this.#ports.routes.setMark(agent, 1, RouteMark.OUTSIDE, on);
  }

  #placesOf(sector: number): readonly number[] {
    const { agentsPerSector } = this.#ports.view.topology;
    return Array.from({ length: agentsPerSector }, (_, i) => sector * agentsPerSector + i);
  }

  /** Saves the population, so that a restarted node does not bring back removed agents. */
  #keep(): void {
    const { view, file } = this.#ports;
    if (view.topology.tree?.members !== undefined) return;
    file?.write(topologySize(view.topology), runsOf(this.#occupied()));
  }

  #occupied(): number[] {
    const occupied: number[] = [];
    for (let agent = 0; agent < this.#ports.view.topology.agents; agent++)
      if (!this.isVacant(agent)) occupied.push(agent);
    return occupied;
  }
}
