/** The routes and safeguards of a mesh snapshot in a changed tree. Those of a place must not pass to its next agent. */

import type { Cut } from "../../api/mesh/cut.ts";
import { QUARANTINED } from "../../coordination/registry/agent-state.ts";
import { addressOf, indexOfAddress, listAgents } from "../../coordination/topology/address.ts";
import { kindOf } from "../../coordination/topology/topology.ts";
import type { TreeMove } from "../../coordination/topology/tree-move.ts";
import type { StoredThreats } from "../../supervisors/safeguards/threats-file.ts";

/** The open threats of a data directory, under their agents' new names. Those of removed agents end. */
export function movedThreats(stored: StoredThreats, { from, to, rows }: TreeMove): StoredThreats {
  const namesOf = (subject: string): string[] => {
    const index = indexOfAddress(from, subject);
    if (index < 0 || !["agent", "lead"].includes(kindOf(from, index))) return [subject];
    const row = rows.get(index);
    return row === undefined ? [] : [addressOf(to, row)];
  };
  return {
    suspended: stored.suspended,
    threats: stored.threats.flatMap((threat) =>
      namesOf(threat.subject).map((subject) => ({ ...threat, subject })),
    ),
    quarantined: stored.quarantined.flatMap(namesOf),
  };
}

/**
 * A route follows its agent or cluster. A snapshot's quarantines, breakers and threats of places are lifted,
 * and `lifted` says so in words.
 */
export function movedGuards(
  { routes, guards, registry }: Cut,
  { from, to, rows }: TreeMove,
): Pick<Cut, "routes" | "guards"> & { readonly lifted: readonly string[] } {
  const lifted: string[] = [];
  const states = registry.columns.state?.subarray(0, from.agents) ?? new Uint8Array(0);
  const quarantined = [...states.keys()].filter((row) => states[row] === QUARANTINED);
  if (quarantined.length > 0) lifted.push(`the quarantine of ${listAgents(from, quarantined)}`);

  const isPlace = (address: string): boolean => indexOfAddress(from, address) >= 0;
  const movedRoutes = routes.flatMap((route) => {
    if (!isPlace(route.target)) return [route];
    const row = rows.get(indexOfAddress(from, route.target));
    if (row !== undefined) return [{ ...route, target: addressOf(to, row) }];
    lifted.push(`the route around ${route.target}`);
    return [];
  });
  if (guards === undefined) return { routes: movedRoutes, lifted };

  for (const { target } of guards.circuits) lifted.push(`the open breaker of ${target}`);
  for (const { kind, subject } of guards.threats)
    if (isPlace(subject)) lifted.push(`the threat ${kind} of ${subject}`);
  const threats = guards.threats.filter(({ subject }) => !isPlace(subject));
  return { routes: movedRoutes, guards: { ...guards, circuits: [], threats }, lifted };
}
