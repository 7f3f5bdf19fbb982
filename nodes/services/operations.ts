import type { JoinedNode } from "../../api/mesh/node-api.ts";
import { addressOf } from "../../coordination/address.ts";
import { coordinatorOf } from "../../coordination/topology.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { SectorShare } from "../../operations/orchestrator/gather.ts";
import type { MainServices } from "../../runtime/main-services.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import { type KnownOperation, wordsOf } from "../gateway/operation-records.ts";
import { HERE } from "../gateway/relayed-operations.ts";
import type { OtherNodes, RpcHandlers } from "../transport/node-rpc.ts";

/** What one node knows about an operation. */
interface Told {
  /** The node's link key. */
  readonly node: string;
  readonly known: KnownOperation;
}

/**
 * Resumes the operations of a lost node. The node with the orchestrator role asks all nodes what they know about each
 * operation, receives their reports from then on, and resends the lost node's own parts to the new hosts of its
 * sectors. An operation past its deadline ends with the results so far.
 *
 * The lost node's own agents are asked again unless its journal shows that they had finished. Without a journal entry
 * (no `dataDir`, or a broadcast) only read-only verbs are repeated, and the other agents are TRANSIT. A wave that had
 * not opened ends as `gate-failed`. A node that comes back does not start the operation again.
 */
export class DistributedOperations {
  readonly #mainServices: MainServices;
  readonly #side: NodeEndpoint;
  readonly #nodes: OtherNodes & { readonly joined: JoinedNode };
  #isAtWork = false;

  constructor(
    mainServices: MainServices,
    side: NodeEndpoint,
    nodes: OtherNodes & { readonly joined: JoinedNode },
  ) {
    this.#mainServices = mainServices;
    this.#side = side;
    this.#nodes = nodes;
    mainServices.unfinished.isElsewhere = async (messageId) => {
      const told = await Promise.all(
        nodes.others.map((name) => nodes.ask(name, "operations.had", [messageId])),
      );
      return told.includes(true);
    };
  }

  /** Handlers for requests from other nodes. */
  get answers(): RpcHandlers {
    const { records } = this.#side.operations.taken;
    const { clock } = this.#mainServices.dispatcher.ports;
    return {
      "operations.of": async (node: string) => records.of(node),
      "operations.known": async (node: string, operation: number) =>
        records.known(node, operation, clock.nowMs()) ?? null,
      "operations.had": async (messageId: string) => records.had(messageId),
    };
  }

  /** Called about once a second. */
  tick(): void {
    const { leads, orders, others } = this.#nodes.joined;
    const { lost } = this.#side.operations;
    if (this.#isAtWork || !leads || orders.frozen !== null || !this.#side.isWhole) return;
    // A node that is back was only briefly unreachable.
    for (const node of others.values()) lost.delete(node);
    const [node] = lost;
    if (node === undefined) return;
    this.#isAtWork = true;
    this.#succeed(node)
      .then(() => lost.delete(node))
      .catch((error) => {
        // A node did not answer. Retry on the next tick.
        const { log } = this.#mainServices.dispatcher.ports;
        log.warn({ node, error: String(error) }, "operations of a lost node wait");
      })
      .finally(() => {
        this.#isAtWork = false;
      });
  }

  async #succeed(lost: string): Promise<void> {
    const told = await this.#askAll<readonly number[]>("operations.of", [lost]);
    const operations = new Set(told.flatMap(({ value }) => value));
    await Promise.all([...operations].map((operation) => this.#goOn(lost, operation)));
  }

  async #goOn(lost: string, operation: number): Promise<void> {
    const answers = await this.#askAll<KnownOperation | null>("operations.known", [
      lost,
      operation,
    ]);
    const told = answers.flatMap(({ node, value }) =>
      value === null ? [] : [{ node, known: value }],
    );
    // This node's own record comes first, and is preferred because it uses the local clock.
    const [first] = told;
    if (first === undefined) return;
    const { gathers, dispatcher, unfinished } = this.#mainServices;
    const { shares, hosts } = this.#sharesOf(told);
    const number = gathers.nextOperation();
    const isOpen = told.some(({ known }) => known.gather.threshold === 0);
    const keepers = told.flatMap(({ node }) => (node === HERE ? [] : [node]));
    this.#side.operations.adopt(number, { from: lost, operation, hosts, keepers, isOpen });
    const { gather, nowMs } = first.known;
    const shiftMs = first.node === HERE ? 0 : dispatcher.ports.clock.nowMs() - nowMs;
    const threshold = isOpen ? 0 : 1;
    unfinished.carryOn({ ...gather, threshold, operation: number, shares: [] }, shares, shiftMs);
  }

  /** The progress of each sector, and the hosts of the parts still running. */
  #sharesOf(told: readonly Told[]): {
    readonly shares: ReadonlyMap<number, SectorShare>;
    readonly hosts: ReadonlyMap<number, string>;
  } {
    const { topology, operations } = this.#side;
    const [{ known }] = told;
    const { flags } = known.gather;
    const { isJournaled, messageId } = known.about;
    const holds = (flags & OperationFlag.HOLD) !== 0;
    // Do not resend to agents that may have acted and would act again. Their outcome is reported as unknown.
    const mayRepeat = isJournaled || (flags & OperationFlag.LOOKS) !== 0;
    const shares = new Map<number, SectorShare>();
    const hosts = new Map<number, string>();
    for (const [sector, map] of known.whom) {
      const share = new SectorShare(sector, topology.agentsPerSector);
      if (map === null) share.addAll(topology.agentsPerSector);
      else share.adopt([...wordsOf(map)], []);
      shares.set(sector, share);
      const parts = told.flatMap(({ node, known: { parts: all } }) =>
        all.filter(([of]) => of === sector).map(([, maps, final]) => ({ node, maps, final })),
      );
      for (const { maps } of parts) share.learn(wordsOf(maps));
      const host = this.#hostOf(sector);
      share.final = parts.some(({ final }) => final);
      share.sent = !share.final && parts.some(({ node }) => node === host);
      if (share.sent) hosts.set(sector, host as string);
      if (share.final || share.sent) continue;
      share.final = parts.length === 0 && !mayRepeat;
      share.carried = true;
      operations.taken.records.recall(messageId, share, holds);
    }
    return { shares, hosts };
  }

  /** The link key of a sector's host. */
  #hostOf(sector: number): string | undefined {
    const { nodes, topology } = { nodes: this.#nodes, topology: this.#side.topology };
    const name = nodes.hostOf(addressOf(topology, coordinatorOf(topology, sector)));
    return name === nodes.name ? HERE : nodes.joined.others.get(name ?? "");
  }

  /** Asks this node and all others. Rejects if one does not answer. */
  async #askAll<T>(
    question: string,
    words: readonly unknown[],
  ): Promise<{ readonly node: string; readonly value: T }[]> {
    const { others } = this.#nodes.joined;
    const own = this.answers[question] as (...all: readonly unknown[]) => Promise<T>;
    return Promise.all([
      own(...words).then((value) => ({ node: HERE, value })),
      ...[...others].map(async ([name, node]) => ({
        node,
        value: (await this.#nodes.ask(name, question, words)) as T,
      })),
    ]);
  }
}
