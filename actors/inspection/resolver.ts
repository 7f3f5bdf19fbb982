/** Turns any name that a person gives into the one by which the mesh reports that agent, cluster or sector. */

import type { FoundChild } from "../../base/api/mesh/mesh-services.ts";
import { refOf } from "../../base/coordination/registry/child-ref.ts";
import { indexOfAddress, withTreeName } from "../../base/coordination/topology/address.ts";
import { homeOfChildPath, rowOfChildPath } from "../cell/child-paths.ts";
import { addressIn } from "../thread/addresses.ts";
import { isMember } from "../thread/census.ts";
import type { ThreadView } from "../thread/memory.ts";

/**
 * A numeric address and a member's short name become the name in the tree, and a child's path becomes its address. Any
 * other text stays as it is, and so does the path of another node's child, which only that node can resolve. Throws
 * UnknownActorError for the path of a child that its ancestor does not have.
 */
export function resolveName(view: ThreadView, name: string): string {
  const { topology, placement } = view;
  const home = homeOfChildPath(topology, name);
  if (home >= 0) return placement[home] === 0 ? name : addressIn(view, rowOfChildPath(view, name));
  const inTree = withTreeName(topology, name);
  // A free place may still show the name of its last member.
  return indexOfAddress(topology, inTree) === indexOfAddress(topology, name) ? inTree : name;
}

/**
 * The ref of this node's child with an address; undefined if it has ended. Unlike {@link findChild}, this does not take
 * `spawned-6/bad` for a child in that row that has another name.
 */
export function refOfChildAt(view: ThreadView, address: string): number | undefined {
  const child = findChild(view, address);
  if (child === undefined) return undefined;
  return !address.includes("/") || addressIn(view, child.row) === address ? child.ref : undefined;
}

/** See `AgentNames.findChild`; for this node's children. */
export function findChild(view: ThreadView, name: string): FoundChild | undefined {
  const { topology, registry, routes } = view;
  const row = indexOfAddress(topology, resolveName(view, name));
  if (row < topology.spawnBase || !isMember(view, row)) return undefined;
  return { ref: refOf(topology, registry, row), row, home: routes.homeOf(row) };
}
