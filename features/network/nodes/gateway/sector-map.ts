import type { ThreadView } from "../../../../actors/thread/memory.ts";
import { placeSectors } from "../../../../base/coordination/topology/placement.ts";
import { coordinatorOf } from "../../../../base/coordination/topology/topology.ts";

/** The host of a sector. `node` is the link key of another node. */
export interface SectorHost {
  /** The key of the node that runs the sector; undefined if the sector is local or has no known host. */
  readonly node: string | undefined;
  /** The epoch of the sector's lease, which grows each time the sector gets another host. */
  readonly epoch: number;
}

/** Time within which the queued messages of a departing sector reach main, ms. */
const PASSING_MS = 60_000;

/** The longest that operations wait for the agents of an arriving sector to start, ms. */
const STARTING_MS = 1_000;
const NO_HOST: SectorHost = { node: undefined, epoch: 0 };

/**
 * Tracks where sectors are; used only on main. To local threads, a remote sector appears to be on main, because all
 * routing goes by the one placement byte in each row.
 */
export class SectorMap {
  readonly #view: ThreadView;
  /** By sector: the thread that runs it when it is local. */
  readonly #homes: Uint8Array;
  readonly #hosts: SectorHost[];
  /** By sector: until when threads may hand over messages of departed agents, in ms of the mesh clock. */
  readonly #passingMs: Float64Array;

  /** By sector: until when its agents count as starting, in ms of the mesh clock. */
  readonly #startingMs = new Map<number, number>();

  constructor(view: ThreadView, threads: number) {
    this.#view = view;
    const { sectors } = view.topology;
    this.#homes = placeSectors(sectors, threads - 1);
    this.#passingMs = new Float64Array(sectors);
    this.#hosts = Array.from({ length: sectors }, () => NO_HOST);
  }

  homeOf(sector: number): number {
    return this.#homes[sector];
  }

  /** Whether a local thread runs the sector. */
  isHere(sector: number): boolean {
    const { placement, topology } = this.#view;
    return placement[coordinatorOf(topology, sector)] !== 0;
  }

  hostOf(sector: number): SectorHost {
    return this.#hosts[sector];
  }

  /** Lets a sector's thread pass its agents' queued messages to main, under their original senders. */
  allowForwarding(sector: number, nowMs: number): void {
    this.#passingMs[sector] = nowMs + PASSING_MS;
  }

  passes(sector: number, nowMs: number): boolean {
    return this.#passingMs[sector] > nowMs;
  }

  /** Records when a sector's agents were told to start. Pass undefined once they have started. */
  setStarting(sector: number, nowMs: number | undefined): void {
    if (nowMs === undefined) this.#startingMs.delete(sector);
    else this.#startingMs.set(sector, nowMs + STARTING_MS);
  }

  /** Whether an operation could overtake the command that starts the sector's agents, and skip them as stopped. */
  isStarting(sector: number, nowMs: number): boolean {
    return nowMs < (this.#startingMs.get(sector) ?? 0);
  }

  /** Any other node that runs a sector; undefined if there is none. */
  get anyNode(): string | undefined {
    return this.#hosts.find(({ node }) => node !== undefined)?.node;
  }

  /** The other nodes that run sectors. */
  get nodes(): Set<string> {
    return new Set(this.#hosts.flatMap(({ node }) => node ?? []));
  }

  /** Whether another node runs any sector. */
  isHost(node: string): boolean {
    return this.#hosts.some((host) => host.node === node);
  }

  setHost(sector: number, host: SectorHost): void {
    this.#hosts[sector] = host;
  }

  /** Routes a sector's messages to its thread (`here`) or to main. */
  place(sector: number, here: boolean): void {
    const { placement, topology } = this.#view;
    const { agentsPerSector } = topology;
    const thread = here ? this.#homes[sector] : 0;
    placement.fill(thread, sector * agentsPerSector, (sector + 1) * agentsPerSector);
    placement[coordinatorOf(topology, sector)] = thread;
  }

  /**
   * Like `place`, but routes the commands for the sector's cluster leads. It is separate because commands must reach
   * the thread until the thread has released the sector.
   */
  placeLeads(sector: number, here: boolean): void {
    const { placement, topology } = this.#view;
    const { clustersPerSector, leadBase } = topology;
    const lead = leadBase + sector * clustersPerSector;
    placement.fill(here ? this.#homes[sector] : 0, lead, lead + clustersPerSector);
  }
}
