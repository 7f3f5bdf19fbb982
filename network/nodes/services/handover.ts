import { isDeepStrictEqual } from "node:util";
import type { Log } from "../../../api/actor/ports.ts";
import type { SectorPopulation, SharedConfig } from "../../../api/mesh/node-api.ts";
import { sectorAddress } from "../../../coordination/topology/address.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { SectorListener } from "../gateway/sector-migration.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";

/** An agent, cluster or sector that a setting applies to. */
interface Part {
  readonly subject: string;
}

/**
 * Carries a sector's settings to its next holder: parts isolated for a threat, parts frozen individually, and which
 * slots have agents. Each node publishes these for its sectors in the shared configuration.
 */
export class DistributedHandover implements SectorListener {
  readonly #local: LocalServices;
  readonly #nodes: NodeClient;
  readonly #endpoint: NodeEndpoint;
  readonly #log: Log;

  constructor(local: LocalServices, nodes: NodeClient, endpoint: NodeEndpoint, log: Log) {
    this.#local = local;
    this.#nodes = nodes;
    this.#endpoint = endpoint;
    this.#log = log;
    endpoint.listener = this;
    for (const event of ["frozen", "thawed"] as const)
      local.events.on(event, () => void this.publish());
  }

  /** Publishes this node's current settings. Also called about once a second, so a failed write is only logged. */
  async publish(): Promise<void> {
    try {
      const { joined } = this.#nodes;
      if (this.#changed(joined.config) !== undefined)
        await joined.updateConfig((config) => this.#changed(config));
    } catch (error) {
      this.#log.warn(
        { error: String(error) },
        "could not publish which agents are present, isolated or frozen",
      );
    }
  }

  beforeArrival(sector: number): void {
    const entry = this.#nodes.joined.config.seats?.find(
      ({ subject }) => subject === sectorAddress(sector),
    );
    if (entry !== undefined) this.#local.scale.population.setOccupiedSlots(sector, entry.seats);
  }

  onArrival(sector: number): void {
    const { isolated, paused } = this.#nodes.joined.config;
    const isInSector = ({ subject }: Part): boolean => this.#endpoint.sectorOf(subject) === sector;
    this.#local.threats.inherit(isolated.filter(isInSector));
    this.#local.freezer.parts.inherit(paused.filter(isInSector));
  }

  onDeparture(sector: number): void {
    this.#local.threats.pass(sector);
    this.#local.freezer.parts.pass(sector);
  }

  /** The change to publish; undefined if the shared configuration is up to date. */
  #changed(config: SharedConfig): Partial<SharedConfig> | undefined {
    const { threats, freezer } = this.#local;
    const isolated = this.#mergeEntries(config.isolated, threats.isolated());
    const paused = this.#mergeEntries(config.paused, freezer.parts.paused());
    const { seats: published = [] } = config;
    const occupiedSlots = this.#mergeEntries(published, this.#populations(published));
    const isCurrent =
      isolated === config.isolated && paused === config.paused && occupiedSlots === published;
    return isCurrent ? undefined : { isolated, paused, seats: occupiedSlots };
  }

  /** The populations of local sectors that differ from the initial one, or are already in the configuration. */
  #populations(published: readonly SectorPopulation[]): readonly SectorPopulation[] {
    const { population } = this.#local.scale;
    const { topology } = this.#endpoint;
    const subjects = new Set(published.map(({ subject }) => subject));
    return Array.from({ length: topology.sectors }, (_, sector) => sector)
      .filter((sector) => this.#endpoint.isHere(sector))
      .map((sector) => ({ sector, subject: sectorAddress(sector) }))
      .filter(
        ({ sector, subject }) => subjects.has(subject) || !population.hasInitialAgents(sector),
      )
      .map(({ sector, subject }) => ({ subject, seats: population.occupiedSlotsOf(sector) }));
  }

  /** Merges the published entries of remote sectors with the current entries of local ones. */
  #mergeEntries<P extends Part>(published: readonly P[], held: readonly P[]): readonly P[] {
    const isHere = ({ subject }: Part): boolean => {
      const sector = this.#endpoint.sectorOf(subject);
      return sector >= 0 && this.#endpoint.isHere(sector);
    };
    const local = held.filter(isHere);
    if (isDeepStrictEqual(published.filter(isHere), local)) return published;
    return [...published.filter((part) => !isHere(part)), ...local];
  }
}
