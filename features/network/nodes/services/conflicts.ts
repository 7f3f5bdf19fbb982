import type {
  ConflictFilter,
  ConflictHistory,
  Conflicts,
} from "../../../../base/api/services/conflict-api.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import type { NodeClient } from "./node-client.ts";
import { childAt } from "./remote-children.ts";

/** Default list limit. */
const LISTED = 100;

/**
 * The conflicts of all nodes. Each conflict is resolved on the node that recorded it, because that node has its review
 * item, runs its resolution strategies and knows its source. With `isShared`, all nodes write one conflict log.
 * Otherwise the other nodes are queried.
 */
export function distributedConflicts(
  local: Conflicts,
  nodes: NodeClient,
  topology: Topology,
  isShared: boolean,
): Conflicts {
  nodes.handle({
    "conflicts.list": (filter) => local.list(filter),
    "conflicts.total": (filter) => local.total(filter),
    "conflicts.get": (conflictId) => local.get(conflictId),
    "conflicts.verify": (expected) => local.verify(expected),
    "conflicts.resolve": (conflictId, options) => local.resolve(conflictId, options),
  });

  /** Fetches a conflict from the node that recorded it, if that node is alive. */
  async function find(conflictId: string): Promise<ConflictHistory | undefined> {
    const first = await nodes.askHolder(
      "conflicts.get",
      [conflictId],
      (found) => found != null && found.elsewhere === undefined,
    );
    return first?.value && { ...first.value, elsewhere: first.node };
  }

  /** For a filter by a child: its node, which alone has recorded its conflicts, and the filter there. */
  function ofChild(filter: ConflictFilter): { node: string; there: ConflictFilter } | undefined {
    const child = childAt(nodes, topology, filter.agent);
    if (child === undefined || (filter.own === true && child.node !== nodes.name)) return undefined;
    return { node: child.node, there: { ...filter, agent: child.address, own: true } };
  }

  return {
    async list(filter = {}) {
      const child = ofChild(filter);
      if (child !== undefined) {
        const { node, there } = child;
        const found = await nodes.askOwner(node, "conflicts.list", [there]);
        return node === nodes.name ? found : found.map((one) => ({ ...one, elsewhere: node }));
      }
      if (filter.own === true || isShared) return local.list(filter);
      const [own, ...others] = await nodes.askAll("conflicts.list", [filter]);
      return [
        ...own.value,
        ...others.flatMap(({ node, value }) => value.map((one) => ({ ...one, elsewhere: node }))),
      ]
        .sort((one, other) => other.record.atMs - one.record.atMs)
        .slice(0, filter.limit ?? LISTED);
    },

    async total(filter = {}) {
      const child = ofChild(filter);
      if (child !== undefined) return nodes.askOwner(child.node, "conflicts.total", [child.there]);
      if (filter.own === true || isShared) return local.total(filter);
      const totals = await nodes.askAll("conflicts.total", [filter]);
      return totals.reduce((sum, { value }) => sum + value, 0);
    },

    async get(conflictId) {
      return (await local.get(conflictId)) ?? find(conflictId);
    },

    async resolve(conflictId, options = {}) {
      const own = await local.get(conflictId);
      const isHere = own !== undefined && own.elsewhere === undefined;
      const recorder = isHere ? undefined : (await find(conflictId))?.elsewhere;
      return nodes.askOwner(recorder, "conflicts.resolve", [conflictId, options]);
    },

    /**
     * Each node verifies the hash chain of its own conflict log, and a node that does not answer counts as a fault. The
     * last hash in `expected` is checked only against this node's log.
     */
    async verify(expected = {}) {
      const own = await local.verify(expected);
      if (isShared) return own;
      const ofOthers = expected.signers === undefined ? {} : { signers: expected.signers };
      const others = await nodes.askOthers("conflicts.verify", [ofOthers]);
      const all = [{ node: nodes.name, value: own, error: undefined }, ...others];
      const faults = all.flatMap(({ node, value, error }) => {
        const fault = error?.message ?? value?.fault;
        return fault === undefined ? [] : [`${node}: ${fault}`];
      });
      return {
        ...own,
        ok: faults.length === 0 && all.every(({ value }) => value?.ok === true),
        entries: all.reduce((sum, { value }) => sum + (value?.entries ?? 0), 0),
        chains: all.flatMap(({ node, value }) =>
          value === undefined ? [] : [{ node, ...value.head, signer: value.signer }],
        ),
        ...(faults.length > 0 && { fault: faults.join("; ") }),
      };
    },
    counts: () => local.counts(),
    settled: () => local.settled(),
    on: (event, listener) => local.on(event, listener),
  };
}
