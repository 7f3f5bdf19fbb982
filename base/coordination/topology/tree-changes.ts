/** Describes a changed tree, and finds the agents whose stored data it would give to others. */
import { addressOf, numericAddressOf } from "./address.ts";
import { isNamedRow, isOccupiedAtStart, type Topology } from "./topology.ts";
import {
  type GroupLayout,
  identityOf,
  keysOf,
  type RoleLayout,
  roleAt,
  type TreeLayout,
} from "./tree.ts";

/** Changes that an error lists. */
const MAX_CHANGES = 5;

/** What was changed, by its path in the option, such as `tree.pool.clusters was 4 and is 8`. Empty if nothing was. */
export function describeTreeChanges(stored: TreeLayout = [], current: TreeLayout = []): string {
  const changes = changesAmong("tree", stored, current, changesOfGroup);
  const more = changes.length > MAX_CHANGES ? `, and ${changes.length - MAX_CHANGES} more` : "";
  return changes.slice(0, MAX_CHANGES).join(", ") + more;
}

function changesOfGroup(path: string, stored: GroupLayout, current: GroupLayout): string[] {
  return [
    ...(stored.isLive || current.isLive
      ? changeOf(path, sizeOf(stored.clusters, stored), sizeOf(current.clusters, current))
      : changeOf(`${path}.clusters`, stored.clusters, current.clusters)),
    ...changesAmong(`${path}.agents`, stored.roles, current.roles, (rolePath, was, is) => [
      ...changesOfAgents(rolePath, was, is),
      ...changeOf(`${rolePath}.class`, was.class ?? "not set", is.class ?? "not set"),
    ]),
  ];
}

function sizeOf(size: number, { isLive }: GroupLayout | RoleLayout): string {
  return isLive ? `max ${size}` : `${size} declared`;
}

function changesOfAgents(path: string, stored: RoleLayout, current: RoleLayout): string[] {
  if (stored.isLive || current.isLive)
    return changeOf(path, sizeOf(stored.count, stored), sizeOf(current.count, current));
  if ((stored.keys ?? current.keys) === undefined)
    return changeOf(path, stored.count, current.count);
  const [was, is] = [stored, current].map((role) => keysOf(role).map((name) => ({ name })));
  const changes = changesAmong(path, was, is, () => []);
  const formOf = ({ keys }: RoleLayout): string => (keys ? "a list of keys" : "a count");
  return changes.length > 0 ? changes : changeOf(path, formOf(stored), formOf(current));
}

function changeOf(path: string, was: number | string, is: number | string): string[] {
  return was === is ? [] : [`${path} was ${was} and is ${is}`];
}

/** Compares two lists of groups, roles or keys. `changesOf` compares an entry that both have. */
function changesAmong<Entry extends { readonly name: string }>(
  path: string,
  stored: readonly Entry[],
  current: readonly Entry[],
  changesOf: (path: string, stored: Entry, current: Entry) => string[],
): string[] {
  const removed = new Map(stored.map((entry) => [entry.name, entry]));
  const changes = current.flatMap((entry) => {
    const was = removed.get(entry.name);
    removed.delete(entry.name);
    const own = `${path}.${entry.name}`;
    return was === undefined ? [`${own} is new`] : changesOf(own, was, entry);
  });
  for (const name of removed.keys()) changes.push(`${path}.${name} is gone`);
  const isReordered = stored.some(({ name }, place) => name !== current[place]?.name);
  return changes.length === 0 && isReordered ? [`${path} has another order`] : changes;
}

/**
 * Describes the first of these rows that is not the same agent in both topologies; undefined if all are, or neither has a
 * tree. An agent stays the same if it only gains a number, as `office/reader` does when a second reader is added.
 */
export function describeMovedAgent(
  stored: Topology,
  current: Topology,
  rows: Iterable<number> = new Array(stored.agents).keys(),
): string | undefined {
  if (stored.tree === undefined && current.tree === undefined) return undefined;
  let first = Number.POSITIVE_INFINITY;
  for (const row of rows)
    if (
      row < first &&
      isFixedAgent(stored, row) &&
      identityAt(stored, row) !== identityAt(current, row)
    )
      first = row;
  if (first === Number.POSITIVE_INFINITY) return undefined;
  const fate = isFixedAgent(current, first)
    ? `would go to ${addressOf(current, first)}`
    : "would be vacant";
  return `${addressOf(stored, first)}, whose place ${fate}`;
}

function isFixedAgent(topology: Topology, row: number): boolean {
  return row < topology.agents && !isNamedRow(topology, row) && isOccupiedAtStart(topology, row);
}

function identityAt(topology: Topology, row: number): string | undefined {
  if (!isFixedAgent(topology, row)) return undefined;
  const { tree } = topology;
  if (tree === undefined || roleAt(tree, row) === undefined) return numericAddressOf(topology, row);
  return JSON.stringify(identityOf(tree, row));
}
