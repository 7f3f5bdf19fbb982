/** Finds the agents whose stored data a changed tree would give to others. */
import { addressOf, numericAddressOf } from "./address.ts";
import { isNamedRow, isOccupiedAtStart, type Topology } from "./topology.ts";
import { roleAt } from "./tree.ts";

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
      identityOf(stored, row) !== identityOf(current, row)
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

function identityOf(topology: Topology, row: number): string | undefined {
  if (!isFixedAgent(topology, row)) return undefined;
  if (roleAt(topology.tree, row) === undefined) return numericAddressOf(topology, row);
  return addressOf(topology, row).replaceAll(/-1(?=\/|$)/g, "");
}
