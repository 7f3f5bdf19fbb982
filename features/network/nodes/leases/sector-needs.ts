/**
 * Keeps sectors away from nodes whose code is too old for them. A sector's lease names one feature, and nodes of every
 * release prefer the nodes that have it (`features/named/calls/code-features.ts`).
 */

/** One incarnation of a node. */
export interface NodeIdentity {
  readonly name: string;
  readonly incarnation: string;
}

/** What is known about the code of the nodes. */
export interface CodeView {
  /** Whether a node has the feature. False until that node has published its kinds. */
  hasFeature(node: NodeIdentity, feature: string): boolean;
  /** The features that are needed to read what this node may store. */
  storedFeatures(): readonly string[];
}

/** The nodes that have a feature; all of them if none has it, because then any node can run the sector's other agents. */
export function ableNodes<N extends NodeIdentity>(
  code: CodeView | undefined,
  nodes: readonly N[],
  feature: string | undefined,
): readonly N[] {
  if (code === undefined || feature === undefined) return nodes;
  const able = nodes.filter((node) => code.hasFeature(node, feature));
  return able.length > 0 ? able : nodes;
}

/**
 * Chooses the code feature to record as required in the lease of a sector that this node runs: the feature that the
 * fewest nodes have. That is `recorded`, the lease's current feature, unless a feature that is needed to read this
 * node's stored data is rarer.
 */
export function strictestFeature(
  code: CodeView | undefined,
  nodes: readonly NodeIdentity[],
  recorded: string | undefined,
): string | undefined {
  let strictest = recorded;
  let fewest = ableNodes(code, nodes, recorded).length;
  for (const feature of code?.storedFeatures() ?? []) {
    const { length } = ableNodes(code, nodes, feature);
    if (length < fewest) [strictest, fewest] = [feature, length];
  }
  return strictest;
}

/** Whether one of the nodes could not read what this node may store. */
export function isNewerThanAny(
  code: CodeView | undefined,
  nodes: readonly NodeIdentity[],
): boolean {
  if (code === undefined) return false;
  return code
    .storedFeatures()
    .some((feature) => nodes.some((node) => !code.hasFeature(node, feature)));
}
