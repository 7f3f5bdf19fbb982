import type {
  ConflictEvents,
  ConflictFilter,
  ConflictHistory,
  Conflicts,
  LogExpectation,
  RecordedConflict,
  Resolution,
  ResolveOptions,
  Verification,
} from "../../api/mesh/conflict-api.ts";
import { askOthers, type OtherNodes, type RpcHandlers } from "../transport/node-rpc.ts";

/** Default list limit. */
const LISTED = 100;

/**
 * The conflicts of all nodes. Queries the other nodes' logs unless they share a store. Each conflict is resolved on the
 * node that recorded it, which has its review, runs its strategies and holds its source.
 */
export class DistributedConflicts implements Conflicts {
  readonly #own: Conflicts;
  readonly #nodes: OtherNodes;
  readonly #isShared: boolean;

  /** `isShared`: this node's log also has the conflicts of all other nodes. */
  constructor(own: Conflicts, nodes: OtherNodes, isShared: boolean) {
    this.#isShared = isShared;
    this.#own = own;
    this.#nodes = nodes;
  }

  /** Handlers for requests from other nodes. */
  get answers(): RpcHandlers {
    const own = this.#own;
    return {
      "conflicts.list": (filter) => own.list(filter),
      "conflicts.get": (conflictId) => own.get(conflictId),
      "conflicts.verify": (expected) => own.verify(expected),
      "conflicts.resolve": (conflictId, options) => own.resolve(conflictId, options),
    };
  }

  async list(filter: ConflictFilter = {}): Promise<readonly RecordedConflict[]> {
    const own = this.#own.list(filter);
    if (filter.own === true || this.#isShared) return own;
    const others = await askOthers<readonly RecordedConflict[]>(this.#nodes, "conflicts.list", [
      filter,
    ]);
    return [
      ...(await own),
      ...others.flatMap(({ node, value }) => value.map((one) => ({ ...one, elsewhere: node }))),
    ]
      .sort((one, other) => other.record.atMs - one.record.atMs)
      .slice(0, filter.limit ?? LISTED);
  }

  async get(conflictId: string): Promise<ConflictHistory | undefined> {
    const own = await this.#own.get(conflictId);
    return own ?? (await this.#find(conflictId));
  }

  async resolve(conflictId: string, options: ResolveOptions = {}): Promise<Resolution> {
    const own = await this.#own.get(conflictId);
    const isHere = own !== undefined && own.elsewhere === undefined;
    const recorder = isHere ? undefined : (await this.#find(conflictId))?.elsewhere;
    if (recorder === undefined) return this.#own.resolve(conflictId, options);
    const words = [conflictId, options];
    return (await this.#nodes.ask(recorder, "conflicts.resolve", words)) as Resolution;
  }

  /** Fetches a conflict from the node that recorded it, if that node is alive. */
  async #find(conflictId: string): Promise<ConflictHistory | undefined> {
    const found = await askOthers<ConflictHistory>(this.#nodes, "conflicts.get", [conflictId]);
    const [first] = found.filter(({ value }) => value != null && value.elsewhere === undefined);
    return first && { ...first.value, elsewhere: first.node };
  }

  /**
   * Each node verifies its own hash chain, and one that does not answer counts as a fault. An expected head applies
   * only to this node.
   */
  async verify(expected: LogExpectation = {}): Promise<Verification> {
    const own = await this.#own.verify(expected);
    if (this.#isShared) return own;
    const ofOthers = expected.signers === undefined ? {} : { signers: expected.signers };
    const others = this.#nodes.others.map(async (node) => {
      try {
        return {
          node,
          found: (await this.#nodes.ask(node, "conflicts.verify", [ofOthers])) as Verification,
        };
      } catch (error) {
        return { node, fault: (error as Error).message };
      }
    });
    const first = { node: this.#nodes.name, found: own, fault: undefined };
    const all = [first, ...(await Promise.all(others))];
    const faults = all.flatMap(({ node, found, fault = found?.fault }) =>
      fault === undefined ? [] : [`${node}: ${fault}`],
    );
    return {
      ...own,
      ok: faults.length === 0 && all.every(({ found }) => found?.ok === true),
      entries: all.reduce((sum, { found }) => sum + (found?.entries ?? 0), 0),
      chains: all.flatMap(({ node, found }) =>
        found === undefined ? [] : [{ node, ...found.head, signer: found.signer }],
      ),
      ...(faults.length > 0 && { fault: faults.join("; ") }),
    };
  }

  counts(): ReturnType<Conflicts["counts"]> {
    return this.#own.counts();
  }

  settled(): Promise<void> {
    return this.#own.settled();
  }

  on<E extends keyof ConflictEvents>(
    event: E,
    listener: (detail: ConflictEvents[E]) => void,
  ): () => void {
    return this.#own.on(event, listener);
  }
}
