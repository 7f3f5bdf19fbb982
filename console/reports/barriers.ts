/** Finds the freezes, circuit breakers and routes that deliberately keep work from a sector, a cluster or an agent. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { AvoidedRoute } from "../../base/api/mesh/operation-api.ts";
import type { CircuitStatus } from "../../base/api/services/circuit-api.ts";
import type { Frozen } from "../../base/api/services/freeze-api.ts";
import type { AgentImpedance } from "../../base/coordination/registry/agent-impedance.ts";
import {
  isAtOrBelow,
  isInTreePart,
  isTreeName,
  isTreeSelection,
  withoutTreeName,
  withTreeName,
} from "../../base/coordination/topology/address.ts";
import { isNameIn } from "../command/named-call.ts";
import { formatMoment, formatNumber } from "../terminal/format.ts";
import { shownAddress, typedAddress } from "../terminal/names.ts";
import type { Style } from "../terminal/style.ts";
import { escapeControls } from "../terminal/text-width.ts";

/** Maximum breakers reported for one address. */
const MAX_CIRCUITS = 10;
/** Maximum barriers shown in a text report. */
const MAX_SHOWN = 5;

/** A freeze, breaker or route that keeps work from agents. */
export interface Barrier {
  readonly target: string;
  readonly state: "FROZEN" | "OPEN" | "HALF_OPEN" | "AVOIDED";
  /** A description, including the reason. */
  readonly what: string;
  /** The command that lifts it, or that says what will. */
  readonly command: string;
}

/** What keeps work from an address or a name of the tree, or from a part of it. Without a `place`, all barriers. */
export function barriersOf(mesh: Mesh, place?: string): readonly Barrier[] {
  const all = [
    ...(mesh.status().frozen ?? []).map(freezeBarrier),
    ...mesh.circuits.list().flatMap(circuitBarrier),
    // A route for one capability says what a class cannot do, and lets all other work through.
    ...mesh.route
      .list()
      .filter(({ capability }) => capability === undefined)
      .map(routeBarrier),
  ];
  if (place === undefined || all.length === 0) return all;
  const scopes = scopesOf(mesh, place);
  const hasAgentOf = (part: string): boolean =>
    isTreeSelection(mesh.topology, part) &&
    [...scopes].some((address) => isInTreePart(mesh.topology, address, part));
  return all.filter(
    ({ target }) => scopes.has(target) || isOneLine(mesh, target, place) || hasAgentOf(target),
  );
}

/** The whole mesh, and the agents of a place with their clusters, sectors and classes. A role has no one address. */
function scopesOf(mesh: Mesh, place: string): ReadonlySet<string> {
  const hasRows = isTreeName(mesh.topology, place) || /^sector-\d/.test(place);
  const rows = hasRows ? mesh.agents({ within: place, limit: mesh.topology.agents }) : [];
  const global = mesh.circuits.list().filter(({ level }) => level === "global");
  return new Set([
    "all",
    ...global.map(({ target }) => target),
    ...rows.flatMap((row) => [row.agentId, row.clusterId, row.sectorId, row.agentClass]),
  ]);
}

function freezeBarrier(part: Frozen): Barrier {
  const command = part.scope === "all" ? "thaw" : `thaw ${typedAddress(part.scope)}`;
  return { target: part.scope, state: "FROZEN", what: frozenLine(part), command };
}

function circuitBarrier(circuit: CircuitStatus): readonly Barrier[] {
  const { target, state } = circuit;
  if (state === "CLOSED") return [];
  // A half-open breaker closes automatically unless something fails again.
  const command = `${state === "OPEN" ? "heal" : "circuits show"} ${typedAddress(target)}`;
  return [{ target, state, what: circuitLine(circuit), command }];
}

function routeBarrier({ target, reason, sinceMs, conflictId }: AvoidedRoute): Barrier {
  const why = reason === undefined ? "" : `: ${reason}`;
  const what = `${shownAddress(target)} is routed around since ${formatMoment(sinceMs)}${why}`;
  const command =
    conflictId === undefined
      ? `route allow ${typedAddress(target)}`
      : `conflicts show ${conflictId}`;
  return { target, state: "AVOIDED", what, command };
}

/** The routes around whole sectors and clusters. One around a single agent is a usual remedy, and may stay for long. */
export function avoidedRegions(mesh: Mesh, place?: string): readonly Barrier[] {
  return barriersOf(mesh, place).filter(
    ({ state, target }) =>
      state === "AVOIDED" &&
      /^sector-\d+(?:\/cluster-\d+)?$/.test(withoutTreeName(mesh.topology, target)),
  );
}

/** One line for each of the first few barriers, with its command. */
export function barrierLines(barriers: readonly Barrier[], style: Style): string[] {
  const lines = barriers
    .slice(0, MAX_SHOWN)
    .map(({ what, command }) => `- ${style.yellow(escapeControls(what))} (${style.cyan(command)})`);
  const more = barriers.length - lines.length;
  return more === 0 ? lines : [...lines, `- and ${formatNumber(more)} more (--json lists all)`];
}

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
  const ofRoles = lasting.filter(({ scope }) => isTreeSelection(mesh.topology, scope));
  return ({ agentId, sectorId = "", clusterId = "" }) => [
    ...["all", sectorId, clusterId, agentId].flatMap((scope) => byScope.get(scope) ?? []),
    ...ofRoles.filter(({ scope }) => isInTreePart(mesh.topology, agentId, scope)),
  ];
}

/** How many of the agents that are up are frozen, and how many run. */
export interface FrozenCounts {
  /** Absent if none is frozen. */
  readonly upAgents?: UpCounts;
}

/** Of the agents or children that are up: those that are frozen, and the others. */
export interface UpCounts {
  readonly frozen: number;
  readonly running: number;
}

/** Counts them in a place, or in the whole mesh. Reads shared memory only. */
export function frozenCountsOf(mesh: Mesh, within = "all"): FrozenCounts {
  const { frozen, up } = frozenAgentsOf(mesh, within);
  return frozen.length === 0
    ? {}
    : { upAgents: { frozen: frozen.length, running: up - frozen.length } };
}

/** The agents of a selection that are up but frozen. `up` includes those that run, and is 0 while nothing is frozen. */
export function frozenAgentsOf(
  mesh: Mesh,
  within = "all",
): { readonly frozen: readonly AgentImpedance[]; readonly up: number } {
  if (!mesh.status().frozen?.length) return { frozen: [], up: 0 };
  const freezes = freezeFinder(mesh);
  const up = mesh.agents({ within, state: "active", limit: mesh.topology.agents });
  return { frozen: up.filter((row) => freezes(row).length > 0), up: up.length };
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
