/** Finds the freezes and circuit breakers that deliberately keep work from a sector, a cluster or an agent. */

import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { CircuitStatus } from "../../api/services/circuit-api.ts";
import type { Frozen } from "../../api/services/freeze-api.ts";
import type { AgentImpedance } from "../../coordination/registry/agent-impedance.ts";
import { isAtOrBelow, withoutTreeName, withTreeName } from "../../coordination/topology/address.ts";
import { isNameIn } from "../command/named-call.ts";
import { formatMoment } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";

/** Maximum breakers reported for one address. */
const MAX_CIRCUITS = 10;

/** The frozen scopes inside or around an address. */
export function frozenAt(mesh: Mesh, place: string): readonly Frozen[] {
  const { frozen = [] } = mesh.status();
  return frozen.filter(({ scope }) => scope === "all" || isOneLine(mesh, scope, place));
}

/** An agent's address, and those of its sector and cluster if it is in memory. */
type AgentPlace = Pick<AgentImpedance, "agentId"> &
  Partial<Pick<AgentImpedance, "sectorId" | "clusterId">>;

/** Returns a function that finds the freezes that pause an agent. The short pause for a snapshot does not count. */
export function freezeFinder(mesh: Mesh): (agent: AgentPlace) => readonly Frozen[] {
  const lasting = (mesh.status().frozen ?? []).filter(({ isForSnapshot }) => !isForSnapshot);
  const byScope = new Map(lasting.map((part) => [part.scope, part]));
  return ({ agentId, sectorId = "", clusterId = "" }) =>
    ["all", sectorId, clusterId, agentId].flatMap((scope) => byScope.get(scope) ?? []);
}

/** The freezes that pause the agent at an address. */
export async function freezesOf(mesh: Mesh, address: string): Promise<readonly Frozen[]> {
  if (!mesh.status().frozen?.length) return [];
  const [row] = isNameIn(mesh, address) ? await mesh.listAgents({ within: address }) : [];
  const [sectorId, cluster] = withoutTreeName(mesh.topology, address).split("/");
  const clusterId = withTreeName(mesh.topology, `${sectorId}/${cluster}`);
  const place = isNameIn(mesh, address) ? {} : { sectorId, clusterId };
  return freezeFinder(mesh)(row ?? { agentId: address, ...place });
}

/** The breakers that are not closed: those of regions, then those of single names. */
export function trippedCircuits(mesh: Mesh): readonly CircuitStatus[] {
  const names = mesh.route.list().filter(({ target }) => isNameIn(mesh, target));
  return [...mesh.circuits.list(), ...names.map(({ target }) => mesh.circuits.state(target))];
}

/** The open or half-open breakers that keep traffic from an address or a part of it. */
export function circuitsAt(mesh: Mesh, place: string): readonly CircuitStatus[] {
  return mesh.circuits
    .list()
    .filter(({ level, target }) => level === "global" || isOneLine(mesh, target, place))
    .slice(0, MAX_CIRCUITS);
}

/** Whether one of two addresses is within the other. */
export function isOneLine({ topology }: Mesh, one: string, other: string): boolean {
  return isAtOrBelow(topology, one, other) || isAtOrBelow(topology, other, one);
}

/** `sector-7 is frozen since 12:00:00.000Z: it is paused until it is thawed` */
export function frozenLine({ scope, sinceMs }: Frozen): string {
  const what = scope === "all" ? "the whole mesh" : shownAddress(scope);
  return `${what} is frozen since ${formatMoment(sinceMs)}: it is paused until it is thawed`;
}

/** `the circuit of sector-7 is OPEN since 12:00:00.000Z: cooling failed` */
export function circuitLine({ target, state, sinceMs, reason }: CircuitStatus): string {
  const why = reason === undefined ? "" : `: ${reason}`;
  return `the circuit of ${shownAddress(target)} is ${state} since ${formatMoment(sinceMs)}${why}`;
}
