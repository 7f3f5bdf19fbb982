/** Checks the names that `mesh.add` and `mesh.remove` are given. */

import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { checkKey } from "../../base/api/mesh/key.ts";
import { listAgents } from "../../base/coordination/topology/address.ts";
import { couldBeMember } from "../../base/coordination/topology/live-names.ts";
import { clusterOf, type Topology } from "../../base/coordination/topology/topology.ts";
import { isLiveCluster, type PlacedTree, roleAt } from "../../base/coordination/topology/tree.ts";
import type { LivePart } from "./free-places.ts";

/** With a number, these roles would read as addresses. */
const ADDRESS = /^(?:sector|spawned|worker)-\d+$/;

/** The last part of a member's name, such as `sensor-SN7`. Throws InvalidOptionError if the key cannot be used for this part. */
export function ownNameOf(tree: PlacedTree, part: string, key: unknown): string {
  checkKey("key", key);
  const stem = part.slice(part.indexOf("/") + 1);
  const name = `${stem}-${key}`;
  const other = ADDRESS.test(name)
    ? "an address"
    : tree.parts.find((each) => each.length > stem.length && `${name}-`.startsWith(`${each}-`));
  if (other === undefined) return name;
  throw new InvalidOptionError("key", key, `another key, because ${name} reads as ${other}`);
}

/** The group, or the role in a cluster that exists. Throws InvalidOptionError unless it has `max`. */
export function livePartOf(tree: PlacedTree, part: string): LivePart {
  const [head, role, ...more] = part.split("/") as [string, string | undefined];
  const refuse = (expected: string): Error => new InvalidOptionError("part", part, expected);
  if (role === undefined) {
    const index = tree.layout.findIndex(({ name, isLive }) => isLive && name === head);
    if (index < 0) throw refuse(expectedPart(tree));
    return { index, role };
  }
  const cluster = tree.clusterNamed.get(head);
  if (cluster === undefined) {
    const group = tree.layout.find(({ name, isLive }) => isLive && head.startsWith(`${name}-`));
    throw refuse(
      group === undefined
        ? expectedPart(tree)
        : `a cluster that exists; add ${head} to the group ${group.name} first`,
    );
  }
  const { roles } = tree.layout[tree.groupOf[cluster]];
  if (more.length > 0 || !roles.some(({ name, isLive }) => isLive && name === role))
    throw refuse(expectedPart(tree));
  return { index: cluster, role };
}

function expectedPart(tree: PlacedTree): string {
  const parts = tree.layout.flatMap(({ name, isLive, roles }, group) => {
    const cluster = isLive ? `${name}-KEY` : tree.clusterNames[tree.clustersOf[group][0]];
    const ofRoles = roles.flatMap((role) => (role.isLive ? `${cluster}/${role.name}` : []));
    return isLive ? [name, ...ofRoles] : ofRoles;
  });
  return `a group with max, or a cluster's role with max: ${parts.slice(0, 8).join(", ")}`;
}

/**
 * Throws InvalidOptionError unless a name is that of a member, or could have been. `row` is the name's row, or −1 if it has none.
 */
export function checkRemovable(topology: Topology, name: string, row: number): void {
  const tree = topology.tree as PlacedTree;
  const namesakes = row < 0 ? (tree.members?.rowsOfName(name) ?? []) : [];
  if (namesakes.length > 1)
    throw new InvalidOptionError("name", name, `one of ${listAgents(topology, namesakes)}`);
  if (row < 0 ? couldBeMember(tree, name) : isMemberPlace(topology, row)) return;
  throw new InvalidOptionError(
    "name",
    name,
    "an agent of a role with max, or a cluster of a group with max; what the tree declares leaves with its cluster, or with a release",
  );
}

function isMemberPlace(topology: Topology, row: number): boolean {
  if (row < topology.agents) return roleAt(topology.tree, row)?.isLive === true;
  return isLiveCluster(topology.tree, clusterOf(topology, row));
}
