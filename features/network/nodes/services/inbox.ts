import {
  type Decision,
  decidingComment,
  type HumanInbox,
  type InboxItem,
  type Question,
} from "../../../../base/api/services/conflict-api.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import type { InboxEnding } from "./calls.ts";
import type { NodeClient } from "./node-client.ts";

/** Polling interval while waiting for the decision on a remote item, ms. */
const POLL_MS = 1_000;
/** Maximum ids per request. */
const MAX_IDS = 1_000;

/** One node's copy of an inbox item. */
interface Copy {
  readonly node: string;
  readonly item: InboxItem;
}

/** The request that applies each decision to a copy. */
const DECIDE = { approved: "inbox.approve", denied: "inbox.deny", closed: "inbox.close" } as const;

/** An inbox that also follows the decisions made on other nodes. */
export interface DistributedInbox extends HumanInbox {
  /**
   * Asks nodes not asked before for their decisions on the items that are open here. `live` maps the name of each live
   * node to a key that changes when that node restarts.
   */
  catchUpWith(live: ReadonlyMap<string, string>): Promise<void>;
}

/**
 * The inbox of all nodes. An item can be decided on any node. It stays on the node that opened it, even if the waiting
 * agent moves. Only if that node is lost is it reopened elsewhere, so two copies exist when the node returns. The first
 * copy is authoritative, and all copies get the same decision.
 */
export function distributedInbox(
  local: HumanInbox,
  nodes: NodeClient,
  later: Scheduler,
): DistributedInbox {
  /** Keys of the nodes already asked for decisions on the items that are open here. */
  const caughtUp = new Set<string>();
  nodes.handle({
    "inbox.list": (options) => local.list(options),
    "inbox.show": (itemId) => local.show(itemId),
    "inbox.approve": (itemId, decision) => local.approve(itemId, decision),
    "inbox.deny": (itemId, decision) => local.deny(itemId, decision),
    "inbox.close": (itemId, decision) => local.close(itemId, decision),
    "inbox.comment": (itemId, text, options) => local.comment(itemId, text, options),
    "inbox.endings": (itemIds) => endingsOf(itemIds),
  });

  async function catchUp(node: string): Promise<void> {
    const open = (await local.list()).map(({ itemId }) => itemId);
    for (let i = 0; i < open.length; i += MAX_IDS) {
      const ids = open.slice(i, i + MAX_IDS);
      const endings = await nodes.ask(node, "inbox.endings", [ids]);
      await Promise.all(endings.map((ending) => follow(nodes.name, ending)));
    }
  }

  async function endingsOf(itemIds: readonly string[]): Promise<readonly InboxEnding[]> {
    const wanted = new Set(itemIds);
    const items = await local.list({ all: true });
    return items.filter(({ itemId }) => wanted.has(itemId)).flatMap(endingOf);
  }

  /** Decides the first copy, so that only one of two concurrent decisions wins. The other copies follow it. */
  async function decideAll(
    call: (typeof DECIDE)[keyof typeof DECIDE],
    itemId: string,
    decision: Decision,
  ): Promise<InboxItem> {
    const [first, ...others] = await copiesOf(itemId);
    const decide = (): Promise<InboxItem> => nodes.askOwner(first?.node, call, [itemId, decision]);
    // No node has the item, so let the local inbox throw its "no such item" error.
    if (first === undefined) return decide();
    const isOpen = first.item.state === "open";
    const item = isOpen ? await decide() : first.item;
    const open = others.filter((other) => other.item.state === "open");
    const [ending] = endingOf(item);
    await Promise.all(open.map(({ node }) => follow(node, ending)));
    // If the item was already decided, deciding it again throws the error that names the decider.
    return isOpen ? item : decide();
  }

  /** Applies a decision to one node's copy. */
  async function follow(node: string, { itemId, state, by, comment }: InboxEnding): Promise<void> {
    // Ignore failures. Another node may have applied the decision already, and an unreachable node catches up later.
    await nodes
      .askOwner(node, DECIDE[state], [itemId, { by, comment } as Decision])
      .catch(() => {});
  }

  /** All copies of an item, the authoritative one first. */
  async function copiesOf(itemId: string): Promise<readonly Copy[]> {
    return (await nodes.askAll("inbox.show", [itemId]))
      .flatMap(({ node, value }) => (value == null ? [] : [{ node, item: value }]))
      .sort(byAuthority);
  }

  return {
    async list(options: Parameters<HumanInbox["list"]>[0] = {}): Promise<readonly InboxItem[]> {
      const { name } = nodes;
      const lists = await nodes.askAll("inbox.list", [options]);
      const firsts = new Map<string, Copy>();
      for (const { node, value } of lists) {
        for (const item of value) {
          const known = firsts.get(item.itemId);
          if (known === undefined || byAuthority({ node, item }, known) < 0)
            firsts.set(item.itemId, { node, item });
        }
      }
      const items = [...firsts.values()]
        .filter(({ node }) => !options.here || node === name)
        .map(({ item }) => item);
      const deadline = ({ deadlineMs }: InboxItem): number => deadlineMs ?? Number.MAX_VALUE;
      return items.sort((a, b) => deadline(a) - deadline(b) || a.openedMs - b.openedMs);
    },

    async show(itemId: string): Promise<InboxItem | undefined> {
      return (await copiesOf(itemId))[0]?.item;
    },

    async open(question: Question): Promise<InboxItem> {
      const { itemId } = question;
      // An agent that has moved here may repeat a question that is still open on its previous node.
      if (itemId !== undefined && (await local.show(itemId)) === undefined) {
        const [first] = await copiesOf(itemId);
        if (first !== undefined) return first.item;
      }
      return local.open(question);
    },

    approve: (itemId, decision = {}) => decideAll("inbox.approve", itemId, decision),
    deny: (itemId, decision = {}) => decideAll("inbox.deny", itemId, decision),
    close: (itemId, decision) => decideAll("inbox.close", itemId, decision),

    async comment(
      itemId: string,
      text: string,
      options: { readonly by?: string } = {},
    ): Promise<InboxItem> {
      const [first] = await copiesOf(itemId);
      return nodes.askOwner(first?.node, "inbox.comment", [itemId, text, options]);
    },

    async decision(itemId: string): Promise<InboxItem> {
      if ((await local.show(itemId)) !== undefined) return local.decision(itemId);
      let [first] = await copiesOf(itemId);
      while (first !== undefined) {
        if (first.item.state !== "open") return first.item;
        await pauseOn(later, POLL_MS);
        const { node } = first;
        const item = await nodes.ask(node, "inbox.show", [itemId]).catch((error) => {
          // This mesh has stopped. The item stays open, and its answer goes to the next caller that asks.
          if (error.code === "MESH_NOT_JOINED") return new Promise<never>(() => {});
          return undefined;
        });
        if (item == null) [first] = await copiesOf(itemId);
        else first = { node, item };
      }
      // No node has the item, so let the local inbox throw its "no such item" error.
      return local.decision(itemId);
    },

    on: (event, listener) => local.on(event, listener),

    async catchUpWith(live: ReadonlyMap<string, string>): Promise<void> {
      for (const [node, key] of live) {
        if (caughtUp.has(key)) continue;
        caughtUp.add(key);
        try {
          await catchUp(node);
        } catch (error) {
          // Retry on the next tick.
          caughtUp.delete(key);
          throw error;
        }
      }
    },
  };
}

/** An item's decision; empty while it is open. */
function endingOf(item: InboxItem): InboxEnding[] {
  const { itemId, state, decidedBy } = item;
  if (state === "open") return [];
  return [{ itemId, state, by: decidedBy ?? "", comment: decidingComment(item) }];
}

/** Orders decided copies before open ones, then by opening time. */
function byAuthority(a: Copy, b: Copy): number {
  const open = ({ item }: Copy): number => (item.state === "open" ? 1 : 0);
  return open(a) - open(b) || a.item.openedMs - b.item.openedMs || (a.node < b.node ? -1 : 1);
}
