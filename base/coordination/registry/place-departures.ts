import { setNewest } from "../primitives/bounded-map.ts";
import { addressOf, indexOfAddress, numericAddressOf } from "../topology/address.ts";
import { agentsOfCluster, isNamedRow, kindOf, type Topology } from "../topology/topology.ts";
import { VACANT_SLOT } from "./agent-state.ts";
import type { Registry } from "./registry.ts";

/** Names whose departure is remembered. Beyond this, the oldest is dropped. */
const MAX_NAMES = 10_000;

/** The part of a thread's view that says which places have an owner. */
export interface PlaceView {
  readonly topology: Topology;
  readonly registry: Pick<Registry, "state">;
  /** Thread by row; 0 for an agent of another node. */
  readonly placement: Uint8Array;
}

/** The latest owner that has left a row. Times are ms of the mesh clock. */
interface Departure {
  /** See {@link PlaceDepartures.count}. */
  readonly number: number;
  readonly name: string;
  readonly atMs: number;
  /** The same two of the owner before it. */
  readonly afterNumber: number;
  readonly afterMs: number;
}

/**
 * One thread's record of the agents and clusters that have left their rows; a cluster's row is that of its lead. Each part that
 * keeps something by row listens here, or compares with it, so that nothing passes to the row's next owner. It has at most one
 * entry for each row. Named agents and children reuse their rows by other means, and are not recorded.
 */
export class PlaceDepartures {
  readonly #view: PlaceView;
  readonly #latest = new Map<number, Departure>();
  readonly #numbersByName = new Map<string, number>();
  readonly #agentListeners: ((agent: number) => void)[] = [];
  readonly #clusterListeners: ((cluster: number) => void)[] = [];
  #count = 0;

  constructor(view: PlaceView) {
    this.#view = view;
  }

  /** The number of departures so far. Keep it to ask {@link hasLeftSince} later. */
  get count(): number {
    return this.#count;
  }

  /** Has `forget` called for each agent that leaves. It may be called twice, and must be cheap if it has nothing to forget. */
  onAgent(forget: (agent: number) => void): void {
    this.#agentListeners.push(forget);
  }

  /** Like {@link onAgent}, with the mesh-wide index of a cluster that has left with all its agents. */
  onCluster(forget: (cluster: number) => void): void {
    this.#clusterListeners.push(forget);
  }

  /** Records that the owner of `row`, which still has its name, has left by `atMs` of the mesh clock, and calls the listeners. */
  note(row: number, atMs: number): void {
    const name = addressOf(this.#view.topology, row);
    const { number: afterNumber = 0, atMs: afterMs = -Infinity } = this.#latest.get(row) ?? {};
    this.#latest.set(row, { number: ++this.#count, name, atMs, afterNumber, afterMs });
    setNewest(this.#numbersByName, name, this.#count, MAX_NAMES);
    this.forgetAgain(row);
  }

  /** Calls the listeners for a row that has had an owner, and does nothing for any other. */
  forgetAgain(row: number): void {
    if (!this.#latest.has(row)) return;
    const { agents, leadBase } = this.#view.topology;
    if (row < agents) for (const forget of this.#agentListeners) forget(row);
    else for (const forget of this.#clusterListeners) forget(row - leadBase);
  }

  /** Changes whenever the row's owner leaves; 0 if none has. */
  numberOf(row: number): number {
    return this.#latest.get(row)?.number ?? 0;
  }

  /** Whether an owner has left the row since {@link count} had this value. */
  hasLeftSince(row: number, count: number): boolean {
    return this.numberOf(row) > count;
  }

  /** Whether the row's owner at `atMs` of the mesh clock has left. */
  hasLeftAfter(row: number, atMs: number): boolean {
    return (this.#latest.get(row)?.atMs ?? Number.NEGATIVE_INFINITY) > atMs;
  }

  /** The name of the row's owner at `atMs` of the mesh clock, or its numeric address if a later owner has left too. */
  addressAt(row: number, atMs: number): string {
    const { topology } = this.#view;
    const left = this.#latest.get(row);
    if (left === undefined || left.atMs <= atMs) return addressOf(topology, row);
    return left.afterMs <= atMs ? left.name : numericAddressOf(topology, row);
  }

  /** Like {@link addressAt}, for the moment at which {@link count} had this value. Prefer it, because times can be equal. */
  addressAtCount(row: number, count: number): string {
    const { topology } = this.#view;
    const left = this.#latest.get(row);
    if (left === undefined || left.number <= count) return addressOf(topology, row);
    return left.afterNumber <= count ? left.name : numericAddressOf(topology, row);
  }

  /** Like {@link hasLeftSince}, for the owner of an address in any row. */
  hasNameLeftSince(address: string, count: number): boolean {
    return (this.#numbersByName.get(address) ?? 0) > count;
  }
}

/**
 * Whether the row of a fixed agent, or of a cluster's lead, has no owner. False on another node, whose reports may be outdated.
 * A cluster of a tree exists without agents too, for as long as it has a name.
 */
export function isVacantPlace(view: PlaceView, row: number): boolean {
  const { topology, registry, placement } = view;
  if (row < topology.agents)
    return (
      registry.state[row] === VACANT_SLOT && placement[row] !== 0 && !isNamedRow(topology, row)
    );
  if (kindOf(topology, row) !== "lead") return false;
  if (topology.tree !== undefined)
    return topology.tree.clusterNames[row - topology.leadBase] === "";
  const agents = agentsOfCluster(topology, row - topology.leadBase);
  return agents.every((agent) => isVacantPlace(view, agent));
}

/** Whether an address that was an agent's or a cluster's now has no owner. Only a tree loses names, so otherwise an unknown one is not gone. */
export function isGoneAddress(view: PlaceView, address: string): boolean {
  if (address.includes(":")) return false;
  const row = indexOfAddress(view.topology, address);
  return row < 0 ? view.topology.tree !== undefined : isVacantPlace(view, row);
}

/** The row of the lead of an agent's cluster, if the mesh has no tree and that cluster has lost its last agent. */
export function emptiedLeadOf(view: PlaceView, agent: number): number | undefined {
  const { tree, agents, leadBase, agentsPerCluster } = view.topology;
  if (tree !== undefined || agent >= agents) return undefined;
  const lead = leadBase + Math.floor(agent / agentsPerCluster);
  return isVacantPlace(view, lead) ? lead : undefined;
}
