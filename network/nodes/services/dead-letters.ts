import type { DeadLetterStore } from "../../../actors/inspection/dead-letters.ts";
import {
  type ReplayCounts,
  type ReplayFilter,
  replayAll,
} from "../../../actors/inspection/replay-all.ts";
import { isSelected } from "../../../actors/thread/addresses.ts";
import type { DeadLetter, DeadLetterReason, DeadLetters } from "../../../api/mesh/mesh-api.ts";
import type { Gossip } from "../gateway/gossip.ts";
import type { NodeClient } from "./node-client.ts";

/** The dead letters of all nodes, each labelled with its node. */
export class DistributedDeadLetters implements DeadLetters {
  readonly #nodes: NodeClient;
  readonly #local: DeadLetterStore;
  readonly #gossip: Gossip;

  /** `isConfirmed` resolves with whether no takeover can undo this node's turns so far. */
  constructor(
    local: DeadLetterStore,
    nodes: NodeClient,
    gossip: Gossip,
    isConfirmed: () => Promise<boolean>,
  ) {
    this.#nodes = nodes;
    this.#local = local;
    this.#gossip = gossip;
    // The message of an unconfirmed letter may still be handled by its agent's next node.
    nodes.handle({ replay: async (id) => (await isConfirmed()) && local.replay(id) });
  }

  list(options: Parameters<DeadLetters["list"]>[0] = {}): readonly DeadLetter[] {
    const { reason, target, limit = 100 } = options;
    const node = this.#nodes.name;
    const local = this.#local.list(options).map((letter) => ({ ...letter, node }));
    const others = this.#gossip
      .letters()
      .filter((letter) => reason === undefined || letter.reason === reason)
      .filter((letter) => target === undefined || isSelected(letter.target, target));
    return [...local, ...others].sort((one, other) => other.atMs - one.atMs).slice(0, limit);
  }

  summary(of: "mesh" | "node" = "mesh"): ReturnType<DeadLetters["summary"]> {
    const local = this.#local.summary();
    if (of === "node") return local;
    const all = [local, ...this.#gossip.letterCounts()];
    return {
      total: sum(all.map(({ total }) => total)),
      window: sum(all.map(({ window }) => window)),
      windowMs: local.windowMs,
    };
  }

  replay(id: number, node?: string): Promise<boolean> {
    return this.#nodes.askOwner(node, "replay", [id]);
  }

  replayAll(filter: ReplayFilter = {}): Promise<ReplayCounts> {
    return replayAll(this, filter);
  }
}

type Counts = Readonly<Record<DeadLetterReason, number>>;

function sum(all: readonly Counts[]): Counts {
  const reasons = Object.keys(all[0]) as DeadLetterReason[];
  const sums = reasons.map((reason) => {
    return [reason, all.reduce((count, one) => count + (one[reason] ?? 0), 0)];
  });
  return Object.fromEntries(sums) as Counts;
}
