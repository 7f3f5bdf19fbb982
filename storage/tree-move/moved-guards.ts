/** The routes and safeguards of a mesh snapshot in a changed tree. Those of a place must not pass to its next agent. */

import type { Cut, CutRegistry } from "../../base/api/mesh/cut.ts";
import {
  QUARANTINED,
  STOPPED,
  statesAtStart,
} from "../../base/coordination/registry/agent-state.ts";
import { FLAG_UNRESTORED } from "../../base/coordination/registry/registry.ts";
import { addressOf, indexOfAddress } from "../../base/coordination/topology/address.ts";
import { kindOf } from "../../base/coordination/topology/topology.ts";
import type { TreeMove } from "../../base/coordination/topology/tree-move.ts";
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
 * The registry in the changed tree. A quarantined agent stays quarantined. A stopped agent stays stopped, because a
 * quarantine also stops the siblings that depend on its agent. Measurements and counts start again.
 */
export function movedRegistry({ columns }: CutRegistry, { from, to, rows }: TreeMove): CutRegistry {
  // The snapshot of a journal has no registry.
  if (columns.state === undefined) return { rows: to.rows, columns: {} };
  const state = statesAtStart(to);
  const stoppedItself = new Uint8Array(to.rows);
  for (const [row, newRow] of rows) {
    if (row >= from.agents) continue;
    const code = columns.state[row];
    // Every start retries a state that could not be restored.
    const isUnrestored = ((columns.flags?.[row] ?? 0) & FLAG_UNRESTORED) !== 0;
    if (code !== QUARANTINED && (code !== STOPPED || isUnrestored)) continue;
    state[newRow] = code;
    stoppedItself[newRow] = columns.stoppedItself?.[row] ?? 0;
  }
  return { rows: to.rows, columns: { state, stoppedItself } };
}

/**
 * A route or a threat follows its agent or cluster. Those of a sector or of a removed agent are lifted, and so are open
 * breakers. `lifted` says so in words.
 */
export function movedGuards(
  { routes, guards }: Cut,
  { from, to, rows }: TreeMove,
): Pick<Cut, "routes" | "guards"> & { readonly lifted: readonly string[] } {
  const lifted: string[] = [];
  /** The new address, or none if `what` is lifted. A subject that is no place, such as an operator, stays. */
  function follow(address: string, what: string): string[] {
    const index = indexOfAddress(from, address);
    if (index < 0) return [address];
    const row = rows.get(index);
    if (row !== undefined) return [addressOf(to, row)];
    lifted.push(`${what} ${address}`);
    return [];
  }

  const movedRoutes = routes.flatMap((route) =>
    follow(route.target, "the route around").map((target) => ({ ...route, target })),
  );
  if (guards === undefined) return { routes: movedRoutes, lifted };

  const threats = guards.threats.flatMap((threat) =>
    follow(threat.subject, `the threat ${threat.kind} of`).map((subject) => ({
      ...threat,
      subject,
    })),
  );
  // A threat opens the breaker of its cluster again.
  const held = guards.threats.filter(({ kind }) => kind === "cluster_compromise");
  for (const { target } of guards.circuits)
    if (!held.some(({ subject }) => subject === target))
      lifted.push(`the open breaker of ${target}`);
  return { routes: movedRoutes, guards: { ...guards, circuits: [], threats }, lifted };
}
