/** Finds a child by its path: the address of the fixed agent that it descends from, and its name, as in `office/reader/s1`. */

import { UnknownActorError } from "../../base/api/actor/errors.ts";
import { OFFLINE, QUARANTINED, STARTING } from "../../base/coordination/registry/agent-state.ts";
import type { Registry } from "../../base/coordination/registry/registry.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { addressIn } from "../thread/addresses.ts";
import { childRows } from "../thread/census.ts";
import type { ThreadView } from "../thread/memory.ts";

/** Children that an error lists. */
const MAX_LISTED = 12;

/** The row of the fixed agent with which a child's path begins; −1 for any other text. */
export function homeOfChildPath(topology: Topology, path: string): number {
  const slash = typeof path === "string" ? path.lastIndexOf("/") : -1;
  const home = slash < 0 ? -1 : indexOfAddress(topology, path.slice(0, slash));
  return home < topology.agents ? home : -1;
}

/**
 * The row of the child with this path; −1 if the text does not begin with a fixed agent's address. Visits all children of
 * this node. Throws UnknownActorError with the candidates unless exactly one has the name. A child that has failed
 * gives way to its replacement.
 */
export function rowOfChildPath(view: ThreadView, path: string): number {
  const { topology, registry, childNames } = view;
  const home = homeOfChildPath(topology, path);
  if (home < 0) return -1;
  if (view.placement[home] === 0)
    throw new UnknownActorError(
      path,
      `a child on this node: ${addressIn(view, home)} does not run here, so use the name that mesh.resolveName gives`,
    );
  const slash = path.lastIndexOf("/");
  const children = childRows(view, (row) => row === home);
  const named = children.filter((row) => childNames.suffixOf(row) === path.slice(slash));
  if (named.length === 1) return named[0];
  const working = named.filter((row) => !hasFailed(registry, row));
  if (working.length === 1) return working[0];
  const candidates = named.length > 0 ? named : children;
  const listed = candidates.slice(0, MAX_LISTED).map((row) => addressIn(view, row));
  if (candidates.length > MAX_LISTED) listed.push(`${candidates.length - MAX_LISTED} more`);
  const expected = `a child of ${addressIn(view, home)}: ${listed.join(", ") || "it has none"}`;
  throw new UnknownActorError(path, expected);
}

/** Whether a child is quarantined, or is being restarted without ever having handled a message. */
function hasFailed({ state, handled, restarts }: Registry, row: number): boolean {
  const isRestarting = state[row] === OFFLINE || (state[row] === STARTING && restarts[row] > 0);
  return state[row] === QUARANTINED || (isRestarting && handled[row] === 0);
}
