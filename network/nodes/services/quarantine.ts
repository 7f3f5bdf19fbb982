import type {
  Quarantine,
  QuarantinedData,
  QuarantinedItem,
  Release,
} from "../../../api/services/conflict-api.ts";
import type { NodeClient } from "./node-client.ts";

/** Default list limit. */
const LISTED = 100;

/** The quarantined data of all nodes. Each item is released or discarded by the node that holds it. */
export class DistributedQuarantine implements Quarantine {
  readonly #local: Quarantine;
  readonly #nodes: NodeClient;

  constructor(local: Quarantine, nodes: NodeClient) {
    this.#local = local;
    this.#nodes = nodes;
    nodes.handle({
      "quarantine.list": (limit) => local.list(limit),
      "quarantine.show": (conflictId) => local.show(conflictId),
      "quarantine.holds": async (conflictId) => (await local.show(conflictId)) !== undefined,
      "quarantine.release": (conflictId, options) => local.release(conflictId, options),
      "quarantine.discard": (conflictId, options) => local.discard(conflictId, options),
    });
  }

  async list(limit: number = LISTED): Promise<readonly QuarantinedItem[]> {
    const items = (await this.#nodes.askAll("quarantine.list", [limit])).flatMap(
      ({ value }) => value,
    );
    return items.sort((one, other) => other.atMs - one.atMs).slice(0, limit);
  }

  async show(conflictId: string): Promise<QuarantinedData | undefined> {
    const local = await this.#local.show(conflictId);
    const node = local === undefined ? await this.#hostOf(conflictId) : undefined;
    return node === undefined ? local : this.#nodes.ask(node, "quarantine.show", [conflictId]);
  }

  async release(
    conflictId: string,
    options: { readonly to?: "agent" | "caller"; readonly by?: string } = {},
  ): Promise<Release> {
    const node = await this.#hostOf(conflictId);
    return this.#nodes.askOwner(node, "quarantine.release", [conflictId, options]);
  }

  async discard(
    conflictId: string,
    options: { readonly by?: string; readonly reason?: string } = {},
  ): Promise<boolean> {
    const node = await this.#hostOf(conflictId);
    return this.#nodes.askOwner(node, "quarantine.discard", [conflictId, options]);
  }

  readonly counts: Quarantine["counts"] = () => this.#local.counts();

  /** The other node that holds a conflict's data; undefined if this node or none does. */
  async #hostOf(conflictId: string): Promise<string | undefined> {
    if ((await this.#local.show(conflictId)) !== undefined) return undefined;
    return (await this.#nodes.askHolder("quarantine.holds", [conflictId], Boolean))?.node;
  }
}
