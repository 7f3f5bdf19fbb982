import type {
  Quarantine,
  QuarantinedData,
  QuarantinedItem,
  Release,
} from "../../api/mesh/conflict-api.ts";
import { askOthers, type OtherNodes, type RpcHandlers } from "../transport/node-rpc.ts";

/** Default list limit. */
const LISTED = 100;

/** The quarantined data of all nodes. Each item is released or discarded by the node that holds it. */
export class DistributedQuarantine implements Quarantine {
  readonly #own: Quarantine;
  readonly #nodes: OtherNodes;

  constructor(own: Quarantine, nodes: OtherNodes) {
    this.#own = own;
    this.#nodes = nodes;
  }

  /** Handlers for requests from other nodes. */
  get answers(): RpcHandlers {
    const own = this.#own;
    return {
      "quarantine.list": (limit) => own.list(limit),
      "quarantine.show": (conflictId) => own.show(conflictId),
      "quarantine.holds": async (conflictId) => (await own.show(conflictId)) !== undefined,
      "quarantine.release": (conflictId, options) => own.release(conflictId, options),
      "quarantine.discard": (conflictId, options) => own.discard(conflictId, options),
    };
  }

  async list(limit: number = LISTED): Promise<readonly QuarantinedItem[]> {
    const others = askOthers<readonly QuarantinedItem[]>(this.#nodes, "quarantine.list", [limit]);
    const items = [...(await this.#own.list(limit))];
    for (const { value } of await others) items.push(...value);
    return items.sort((one, other) => other.atMs - one.atMs).slice(0, limit);
  }

  async show(conflictId: string): Promise<QuarantinedData | undefined> {
    const own = await this.#own.show(conflictId);
    const node = own === undefined ? await this.#hostOf(conflictId) : undefined;
    if (node === undefined) return own;
    return (await this.#nodes.ask(node, "quarantine.show", [conflictId])) as QuarantinedData;
  }

  async release(
    conflictId: string,
    options: { readonly to?: "agent" | "caller"; readonly by?: string } = {},
  ): Promise<Release> {
    const node = await this.#hostOf(conflictId);
    if (node === undefined) return this.#own.release(conflictId, options);
    return (await this.#nodes.ask(node, "quarantine.release", [conflictId, options])) as Release;
  }

  async discard(
    conflictId: string,
    options: { readonly by?: string; readonly reason?: string } = {},
  ): Promise<boolean> {
    const node = await this.#hostOf(conflictId);
    if (node === undefined) return this.#own.discard(conflictId, options);
    return (await this.#nodes.ask(node, "quarantine.discard", [conflictId, options])) === true;
  }

  counts(): ReturnType<Quarantine["counts"]> {
    return this.#own.counts();
  }

  /** The other node that holds a conflict's data; undefined if this node or none does. */
  async #hostOf(conflictId: string): Promise<string | undefined> {
    if ((await this.#own.show(conflictId)) !== undefined) return undefined;
    const told = await askOthers<boolean>(this.#nodes, "quarantine.holds", [conflictId]);
    return told.find(({ value }) => value)?.node;
  }
}
