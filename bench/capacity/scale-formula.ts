/** A per-node figure at a given number of nodes. */
export type NodesPoint = readonly [nodes: number, figure: number];

/**
 * Extrapolates a per-node figure to `nodes` nodes from three measured sizes. The terms are the node's own work, work
 * per other node, and traffic to remote agents: own + each × (nodes − 1) + away × (nodes − 1) / nodes
 */
export function nodesFormula(
  [, own]: NodesPoint,
  [few, fewFigure]: NodesPoint,
  [more, moreFigure]: NodesPoint,
): (nodes: number) => number {
  // Both minus the node's own work, per other node.
  const [atFew, atMore] = [(fewFigure - own) / (few - 1), (moreFigure - own) / (more - 1)];
  const away = (atFew - atMore) / (1 / few - 1 / more);
  const each = atFew - away / few;
  return (nodes) => own + each * (nodes - 1) + (away * (nodes - 1)) / nodes;
}
