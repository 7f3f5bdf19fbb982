/**
 * In PostgreSQL, each node writes its inbox items under its `store.node`, a name that is lost with its disk. The shared
 * configuration lists these names, and the leading node serves the items of those whose nodes are gone.
 */
import type { JoinedNode, SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import type { QuestionInbox } from "../../../../supervisors/conflicts/human-inbox.ts";

/** Maximum former nodes whose decided items stay listed. Open items are never dropped. */
const MAX_FORMER_INBOXES = 100;

type Inboxes = NonNullable<SharedConfig["inboxes"]>;

/** This node's part of the inbox. */
export interface LocalInbox extends Pick<QuestionInbox, "serve" | "hasNotes"> {
  /** This node's `store.node`; undefined without a PostgreSQL store. */
  storeNode(): string | undefined;
}

/** Returns a function to call after joining, and then about once a second. It rejects while the store is unavailable. */
export function inboxTakeover(node: JoinedNode, inbox: LocalInbox): () => Promise<void> {
  let applied = "";
  let running: Promise<void> | undefined;

  function claimed(inboxes: Inboxes, own: string): Inboxes | undefined {
    const { key, others, isLeader } = node;
    if (!inboxes.some(([name]) => name === own)) return claimed([...inboxes, [own, ""]], own);
    const live = new Set(others.values());
    const isWanted = ([name, holder]: Inboxes[number]): boolean =>
      holder !== key && (name === own || (isLeader && !live.has(holder)));
    if (!inboxes.some(isWanted)) return undefined;
    return inboxes.map((entry) => (isWanted(entry) ? [entry[0], key] : entry));
  }

  async function prune(former: readonly string[]): Promise<void> {
    const unused = new Set<string>();
    for (const [index, name] of former.entries()) {
      const isSurplus = index < former.length - MAX_FORMER_INBOXES;
      if (!(await inbox.hasNotes(name, isSurplus))) unused.add(name);
    }
    if (unused.size === 0) return;
    await node.updateConfig(({ inboxes = [] }) => ({
      inboxes: inboxes.filter(([name, holder]) => holder !== node.key || !unused.has(name)),
    }));
  }

  async function update(): Promise<void> {
    const own = inbox.storeNode();
    if (own === undefined) return;
    if (claimed(node.config.inboxes ?? [], own) !== undefined)
      await node.updateConfig((config) => {
        const inboxes = claimed(config.inboxes ?? [], own);
        return inboxes && { inboxes };
      });
    const { inboxes = [] } = node.config;
    if (JSON.stringify(inboxes) === applied) return;
    const former = inboxes
      .filter(([name, holder]) => holder === node.key && name !== own)
      .map(([name]) => name);
    await inbox.serve({ openedBy: [own, ...former], changedBy: inboxes.map(([name]) => name) });
    await prune(former);
    applied = JSON.stringify(inboxes);
  }

  return () => {
    running ??= update().finally(() => {
      running = undefined;
    });
    return running;
  };
}
