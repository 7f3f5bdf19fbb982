import type {
  ConflictFilter,
  ConflictHistory,
  Conflicts,
  LogExpectation,
  RecordedConflict,
  Resolution,
  ResolveOptions,
  Verification,
} from "../../../api/services/conflict-api.ts";
import type { NodeClient } from "./node-client.ts";

/** Default list limit. */
const LISTED = 100;

/**
 * The conflicts of all nodes. Queries the other nodes' logs unless they share a store. Each conflict is resolved on the
 * node that recorded it, which has its review, runs its strategies and holds its source.
 */
export class DistributedConflicts implements Conflicts {
  readonly #local: Conflicts;
  readonly #nodes: NodeClient;
  readonly #isShared: boolean;

  /** `isShared`: this node's log also has the conflicts of all other nodes. */
  constructor(local: Conflicts, nodes: NodeClient, isShared: boolean) {
    this.#isShared = isShared;
    this.#local = local;
    this.#nodes = nodes;
    nodes.handle({
      "conflicts.list": (filter) => local.list(filter),
      "conflicts.get": (conflictId) => local.get(conflictId),
      "conflicts.verify": (expected) => local.verify(expected),
      "conflicts.resolve": (conflictId, options) => local.resolve(conflictId, options),
    });
  }

  async list(filter: ConflictFilter = {}): Promise<readonly RecordedConflict[]> {
    if (filter.own === true || this.#isShared) return this.#local.list(filter);
    const [local, ...others] = await this.#nodes.askAll("conflicts.list", [filter]);
    return [
      ...local.value,
      ...others.flatMap(({ node, value }) => value.map((one) => ({ ...one, elsewhere: node }))),
    ]
      .sort((one, other) => other.record.atMs - one.record.atMs)
      .slice(0, filter.limit ?? LISTED);
  }

  async get(conflictId: string): Promise<ConflictHistory | undefined> {
    const local = await this.#local.get(conflictId);
    return local ?? (await this.#find(conflictId));
  }

  async resolve(conflictId: string, options: ResolveOptions = {}): Promise<Resolution> {
    const local = await this.#local.get(conflictId);
    const isHere = local !== undefined && local.elsewhere === undefined;
    const recorder = isHere ? undefined : (await this.#find(conflictId))?.elsewhere;
    return this.#nodes.askOwner(recorder, "conflicts.resolve", [conflictId, options]);
  }

  /** Fetches a conflict from the node that recorded it, if that node is alive. */
  async #find(conflictId: string): Promise<ConflictHistory | undefined> {
    const first = await this.#nodes.askHolder(
      "conflicts.get",
      [conflictId],
      (found) => found != null && found.elsewhere === undefined,
    );
    return first?.value && { ...first.value, elsewhere: first.node };
  }

  /**
   * Each node verifies its own hash chain, and one that does not answer counts as a fault. An expected head applies
   * only to this node.
   */
  async verify(expected: LogExpectation = {}): Promise<Verification> {
    const local = await this.#local.verify(expected);
    if (this.#isShared) return local;
    const ofOthers = expected.signers === undefined ? {} : { signers: expected.signers };
    const others = await this.#nodes.askOthers("conflicts.verify", [ofOthers]);
    const all = [{ node: this.#nodes.name, value: local, error: undefined }, ...others];
    const faults = all.flatMap(({ node, value, error }) => {
      const fault = error?.message ?? value?.fault;
      return fault === undefined ? [] : [`${node}: ${fault}`];
    });
    return {
      ...local,
      ok: faults.length === 0 && all.every(({ value }) => value?.ok === true),
      entries: all.reduce((sum, { value }) => sum + (value?.entries ?? 0), 0),
      chains: all.flatMap(({ node, value }) =>
        value === undefined ? [] : [{ node, ...value.head, signer: value.signer }],
      ),
      ...(faults.length > 0 && { fault: faults.join("; ") }),
    };
  }

  readonly counts: Conflicts["counts"] = () => this.#local.counts();
  readonly settled: Conflicts["settled"] = () => this.#local.settled();
  readonly on: Conflicts["on"] = (event, listener) => this.#local.on(event, listener);
}
