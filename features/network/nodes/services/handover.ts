import { isDeepStrictEqual } from "node:util";
import type { SectorPopulation, SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import { isTreeSelection, sectorAddress } from "../../../../base/coordination/topology/address.ts";
import type { NodeParts } from "../node-parts.ts";
import type { LocalServices } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";

/** An agent, cluster or sector that a setting applies to. */
interface Part {
  readonly subject: string;
}

/**
 * Carries a sector's settings to its next holder: the agents, clusters and sectors that are isolated for a threat or
 * frozen individually, and which agents exist after scaling. Each node publishes these for its sectors in the shared
 * configuration. Returns the function that publishes them.
 */
export function openHandover(
  local: LocalServices,
  nodes: NodeClient,
  { endpoint, log }: NodeParts<"endpoint" | "log">,
): () => Promise<void> {
  const { threats, freezer, scale } = local;
  endpoint.migration.listener = {
    beforeArrival(sector: number): void {
      const entry = nodes.joined.config.seats?.find(
        ({ subject }) => subject === sectorAddress(sector),
      );
      if (entry !== undefined) scale.population.setOccupiedSlots(sector, entry.seats);
    },

    onArrival(sector: number): void {
      const { isolated, paused } = nodes.joined.config;
      const isInSector = ({ subject }: Part): boolean => endpoint.sectorOf(subject) === sector;
      threats.inherit(isolated.filter(isInSector));
      const isOfRole = ({ subject }: Part): boolean => isTreeSelection(endpoint.topology, subject);
      freezer.parts.inherit(paused.filter((part) => isInSector(part) || isOfRole(part)));
    },

    onDeparture(sector: number): void {
      threats.pass(sector);
      freezer.parts.pass(sector);
    },
  };
  for (const event of ["frozen", "thawed"] as const) local.events.on(event, () => void publish());

  /**
   * Publishes the settings if they have changed. A failed write is only logged, because this runs about once a second.
   */
  async function publish(): Promise<void> {
    try {
      const { joined } = nodes;
      if (changed(joined.config) !== undefined)
        await joined.updateConfig((config) => changed(config));
    } catch (error) {
      log.warn(
        { error: String(error) },
        "could not publish which agents are present, isolated or frozen",
      );
    }
  }

  /** The change to publish; undefined if the shared configuration is up to date. */
  function changed(config: SharedConfig): Partial<SharedConfig> | undefined {
    const isolated = mergeEntries(config.isolated, threats.isolated());
    const paused = mergeEntries(config.paused, freezer.parts.paused());
    const { seats: published = [] } = config;
    const occupiedSlots = mergeEntries(published, populations(published));
    const isCurrent =
      isolated === config.isolated && paused === config.paused && occupiedSlots === published;
    return isCurrent ? undefined : { isolated, paused, seats: occupiedSlots };
  }

  /** Which agents exist in each local sector that has been scaled, or that the configuration already lists. */
  function populations(published: readonly SectorPopulation[]): readonly SectorPopulation[] {
    const { population } = scale;
    const { topology } = endpoint;
    const subjects = new Set(published.map(({ subject }) => subject));
    return Array.from({ length: topology.sectors }, (_, sector) => sector)
      .filter((sector) => endpoint.isHere(sector))
      .map((sector) => ({ sector, subject: sectorAddress(sector) }))
      .filter(
        ({ sector, subject }) => subjects.has(subject) || !population.hasInitialAgents(sector),
      )
      .map(({ sector, subject }) => ({ subject, seats: population.occupiedSlotsOf(sector) }));
  }

  /** Merges the published entries of remote sectors with the current entries of local ones. */
  function mergeEntries<P extends Part>(published: readonly P[], held: readonly P[]): readonly P[] {
    const isHere = ({ subject }: Part): boolean => {
      const sector = endpoint.sectorOf(subject);
      return sector >= 0 && endpoint.isHere(sector);
    };
    const own = held.filter(isHere);
    if (isDeepStrictEqual(published.filter(isHere), own)) return published;
    return [...published.filter((part) => !isHere(part)), ...own];
  }

  return publish;
}
