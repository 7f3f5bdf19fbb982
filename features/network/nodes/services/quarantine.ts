import type { Quarantine } from "../../../../base/api/services/conflict-api.ts";
import type { NodeClient } from "./node-client.ts";

/** Default list limit. */
const LISTED = 100;

/** The quarantined data of all nodes. Each item is released or discarded by the node that holds it. */
export function distributedQuarantine(local: Quarantine, nodes: NodeClient): Quarantine {
  nodes.handle({
    "quarantine.list": (limit) => local.list(limit),
    "quarantine.show": (conflictId) => local.show(conflictId),
    "quarantine.holds": async (conflictId) => (await local.show(conflictId)) !== undefined,
    "quarantine.release": (conflictId, options) => local.release(conflictId, options),
    "quarantine.discard": (conflictId, options) => local.discard(conflictId, options),
  });

  /** The other node that holds a conflict's data; undefined if this node or none does. */
  async function hostOf(conflictId: string): Promise<string | undefined> {
    if ((await local.show(conflictId)) !== undefined) return undefined;
    return (await nodes.askHolder("quarantine.holds", [conflictId], Boolean))?.node;
  }

  return {
    async list(limit = LISTED) {
      const lists = await nodes.askAll("quarantine.list", [limit]);
      const items = lists.flatMap(({ value }) => value);
      return items.sort((one, other) => other.atMs - one.atMs).slice(0, limit);
    },

    async show(conflictId) {
      const own = await local.show(conflictId);
      const node = own === undefined ? await hostOf(conflictId) : undefined;
      return node === undefined ? own : nodes.ask(node, "quarantine.show", [conflictId]);
    },

    async release(conflictId, options = {}) {
      const node = await hostOf(conflictId);
      return nodes.askOwner(node, "quarantine.release", [conflictId, options]);
    },

    async discard(conflictId, options = {}) {
      const node = await hostOf(conflictId);
      return nodes.askOwner(node, "quarantine.discard", [conflictId, options]);
    },
    counts: () => local.counts(),
  };
}
