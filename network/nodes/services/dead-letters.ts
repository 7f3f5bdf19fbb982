import type { DeadLetterStore } from "../../../actors/inspection/dead-letters.ts";
import { replayAll } from "../../../actors/inspection/replay-all.ts";
import { isSelected } from "../../../actors/thread/addresses.ts";
import type { DeadLetterReason, DeadLetters } from "../../../api/mesh/mesh-api.ts";
import type { Gossip } from "../gateway/gossip.ts";
import type { NodeClient } from "./node-client.ts";

/**
 * The dead letters of all nodes, each labelled with its node. `isConfirmed` resolves with whether no takeover can undo
 * this node's turns so far.
 */
export function distributedDeadLetters(
  local: DeadLetterStore,
  nodes: NodeClient,
  gossip: Gossip,
  isConfirmed: () => Promise<boolean>,
): DeadLetters {
  // The message of an unconfirmed letter may still be handled by its agent's next node.
  nodes.handle({ replay: async (id) => (await isConfirmed()) && local.replay(id) });

  const letters: DeadLetters = {
    list(options = {}) {
      const { reason, target, limit = 100 } = options;
      const node = nodes.name;
      const own = local.list(options).map((letter) => ({ ...letter, node }));
      const others = gossip
        .letters()
        .filter((letter) => reason === undefined || letter.reason === reason)
        .filter((letter) => target === undefined || isSelected(letter.target, target));
      return [...own, ...others].sort((one, other) => other.atMs - one.atMs).slice(0, limit);
    },

    summary(of = "mesh") {
      const own = local.summary();
      if (of === "node") return own;
      const all = [own, ...gossip.letterCounts()];
      return {
        total: sum(all.map(({ total }) => total)),
        window: sum(all.map(({ window }) => window)),
        windowMs: own.windowMs,
      };
    },
    replay: (id, node) => nodes.askOwner(node, "replay", [id]),
    replayAll: (filter = {}) => replayAll(letters, filter),
  };
  return letters;
}

type Counts = Readonly<Record<DeadLetterReason, number>>;

function sum(all: readonly Counts[]): Counts {
  const reasons = Object.keys(all[0]) as DeadLetterReason[];
  const sums = reasons.map((reason) => {
    return [reason, all.reduce((count, one) => count + (one[reason] ?? 0), 0)];
  });
  return Object.fromEntries(sums) as Counts;
}
