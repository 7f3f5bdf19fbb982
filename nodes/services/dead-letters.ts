import type { DeadLetter, DeadLetterReason, DeadLetters } from "../../api/mesh/mesh-api.ts";
import type { DeadLetterStore } from "../../inspection/dead-letters.ts";
import type { Gossip } from "../gateway/gossip.ts";
import type { OtherNodes } from "../transport/node-rpc.ts";

/** The dead letters of all nodes, each labelled with its node. */
export class DistributedDeadLetters implements DeadLetters {
  readonly #nodes: OtherNodes;
  readonly #own: DeadLetterStore;
  readonly #news: Gossip;

  constructor(nodes: OtherNodes, own: DeadLetterStore, news: Gossip) {
    this.#nodes = nodes;
    this.#own = own;
    this.#news = news;
  }

  list(options: Parameters<DeadLetters["list"]>[0] = {}): readonly DeadLetter[] {
    const { reason, target, limit = 100 } = options;
    const node = this.#nodes.name;
    const own = this.#own.list(options).map((letter) => ({ ...letter, node }));
    const others = this.#news
      .letters()
      .filter((letter) => reason === undefined || letter.reason === reason)
      .filter((letter) => target === undefined || letter.target === target);
    return [...own, ...others].sort((one, other) => other.atMs - one.atMs).slice(0, limit);
  }

  summary(of: "mesh" | "node" = "mesh"): ReturnType<DeadLetters["summary"]> {
    const own = this.#own.summary();
    if (of === "node") return own;
    const all = [own, ...this.#news.letterCounts()];
    return {
      total: sum(all.map(({ total }) => total)),
      window: sum(all.map(({ window }) => window)),
      windowMs: own.windowMs,
    };
  }

  async replay(id: number, node: string = this.#nodes.name): Promise<boolean> {
    if (node === this.#nodes.name) return this.#own.replay(id);
    return (await this.#nodes.ask(node, "replay", [id])) === true;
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
