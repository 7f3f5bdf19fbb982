/** The routes and safeguards of a mesh snapshot in a changed tree. Those of a place must not pass to its next agent. */
import type { Cut } from "../../api/mesh/cut.ts";
import { QUARANTINED } from "../../coordination/registry/agent-state.ts";
import { addressOf, indexOfAddress, listAgents } from "../../coordination/topology/address.ts";
import type { TreeMove } from "../../coordination/topology/tree-move.ts";

/**
 * A route follows its agent or cluster. Quarantines, breakers and the threats of places are lifted, as they are by a stop,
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
