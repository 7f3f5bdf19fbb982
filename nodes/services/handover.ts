import { isDeepStrictEqual } from "node:util";
import type { Cut } from "../../api/mesh/cut.ts";
import type {
  IsolatedPart,
  JoinedNode,
  SeatedPart,
  SharedConfig,
} from "../../api/mesh/node-api.ts";
import { indexOfAddress, sectorAddress } from "../../coordination/address.ts";
import { QUARANTINED } from "../../coordination/agent-state.ts";
import { createTopology, sectorOf } from "../../coordination/topology.ts";
import type { PausedParts } from "../../persistence/freeze/paused-parts.ts";
import type { ThreatResponder } from "../../supervisors/safeguards/threat-responder.ts";
import type { Population } from "../../supervisors/scaling/population.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { SectorListener } from "../gateway/sector-migration.ts";

/** An agent, cluster or sector that a setting applies to. */
interface Part {
  readonly subject: string;
}

/** Dependencies of {@link DistributedHandover}. */
export interface HandoverPorts {
  readonly threats: ThreatResponder;
  readonly parts: PausedParts;
  readonly population: Population;
  readonly side: NodeEndpoint;
  readonly node: () => JoinedNode;
}

/**
 * Carries a sector's settings to its next holder: parts isolated for a threat, parts frozen individually, and which
 * slots have agents. Each node publishes these for its sectors in the shared configuration.
 */
export class DistributedHandover implements SectorListener {
  readonly #ports: HandoverPorts;

  constructor(ports: HandoverPorts) {
    this.#ports = ports;
    ports.side.listener = this;
  }

  /** Publishes this node's current settings. Called about once a second; rejects if the write fails. */
  async keep(): Promise<void> {
    const node = this.#ports.node();
    const change = (orders: SharedConfig): Partial<SharedConfig> | undefined =>
      this.#changed(orders);
    if (change(node.orders) !== undefined) await node.order(change);
  }

  coming(sector: number): void {
    const { population, node } = this.#ports;
    const said = node().orders.seats?.find(({ subject }) => subject === sectorAddress(sector));
    if (said !== undefined) population.seat(sector, said.seats);
  }

  came(sector: number): void {
    const { threats, parts, side, node } = this.#ports;
    const { isolated, paused } = node().orders;
    const isOfIt = ({ subject }: Part): boolean => side.sectorOf(subject) === sector;
    threats.inherit(isolated.filter(isOfIt));
    parts.inherit(paused.filter(isOfIt));
  }

  went(sector: number): void {
    const { threats, parts } = this.#ports;
    threats.pass(sector);
    parts.pass(sector);
  }

  /** The change to publish; undefined if the shared configuration is up to date. */
  #changed(orders: SharedConfig): Partial<SharedConfig> | undefined {
    const { threats, parts } = this.#ports;
    const isolated = this.#with(orders.isolated, threats.isolated());
    const paused = this.#with(orders.paused, parts.paused());
    const { seats: said = [] } = orders;
    const seats = this.#with(said, this.#seated(said));
    const isSaid = isolated === orders.isolated && paused === orders.paused && seats === said;
    return isSaid ? undefined : { isolated, paused, seats };
  }

  /** The populations of local sectors that differ from the initial one, or are already in the configuration. */
  #seated(said: readonly SeatedPart[]): readonly SeatedPart[] {
    const { population, side } = this.#ports;
    const { topology } = side;
    const isSaid = new Set(said.map(({ subject }) => subject));
    return Array.from({ length: topology.sectors }, (_, sector) => sector)
      .filter((sector) => side.isHere(sector))
      .map((sector) => ({ sector, subject: sectorAddress(sector) }))
      .filter(({ sector, subject }) => isSaid.has(subject) || !population.isAsAtStart(sector))
      .map(({ sector, subject }) => ({ subject, seats: population.seatsOf(sector) }));
  }

  /** Merges the published entries of remote sectors with the current entries of local ones. */
  #with<P extends Part>(said: readonly P[], held: readonly P[]): readonly P[] {
    const isHere = ({ subject }: Part): boolean => {
      const { side } = this.#ports;
      const sector = side.sectorOf(subject);
      return sector >= 0 && side.isHere(sector);
    };
    const own = held.filter(isHere);
    if (isDeepStrictEqual(said.filter(isHere), own)) return said;
    return [...said.filter((part) => !isHere(part)), ...own];
  }
}

/** The parts that were isolated for a threat when the cut was taken, excluding agents already replaced. */
export function isolatedIn({ guards, topology, registry }: Cut): readonly IsolatedPart[] {
  const places = createTopology(topology);
  return (guards?.threats ?? []).flatMap(({ kind, subject, evidence }) => {
    const index = indexOfAddress(places, subject);
    const isIsolated =
      kind === "rogue_agent"
        ? registry.columns.state[index] === QUARANTINED
        : index >= 0 && sectorOf(places, index) >= 0;
    return isIsolated ? [{ kind, subject, evidence: evidence[0] }] : [];
  });
}
