import type { JoinedNode } from "../../api/mesh/node-api.ts";
import type {
  Hop,
  OperationTrace,
  OperationTraceOptions,
  RecordedOperation,
  Trace,
  Traces,
} from "../../api/mesh/trace-api.ts";
import type { MessageTraces, NodeTrace } from "../../inspection/message-traces.ts";
import type { PastOperations } from "../../operations/history/past-operations.ts";
import type { InboundMessages } from "../gateway/inbound-messages.ts";
import { askOthers, type OtherNodes, type RpcHandlers } from "../transport/node-rpc.ts";

/** Maximum node crossings followed in one trace. */
const MOST_STEPS = 100;
/** Default number of operations listed. */
const DEFAULT_LIMIT = 50;

/** A trace, with the node that its first message came from. */
interface ToldTrace extends Trace {
  readonly before?: { readonly node: string; readonly messageId: string };
}

/** One node's operation history. */
interface ToldOperations {
  readonly operations: readonly RecordedOperation[];
  /** Ids of the operations of which the node knows only its own part. */
  readonly parts: readonly string[];
}

/** Traces messages and operations across nodes. Each node knows its own hops and the source of each inbound message. */
export class DistributedTraces implements Traces {
  readonly #own: MessageTraces;
  readonly #past: PastOperations;
  readonly #arrivals: InboundMessages;
  readonly #nodes: OtherNodes & { readonly joined: JoinedNode };
  readonly #isShared: boolean;

  /** `isShared`: the history is in a store that all nodes share. */
  constructor(
    own: MessageTraces,
    past: PastOperations,
    arrivals: InboundMessages,
    nodes: OtherNodes & { readonly joined: JoinedNode },
    isShared: boolean,
  ) {
    this.#own = own;
    this.#past = past;
    this.#arrivals = arrivals;
    this.#nodes = nodes;
    this.#isShared = isShared;
  }

  /** Handlers for requests from other nodes. */
  get answers(): RpcHandlers {
    return {
      "traces.of": (target: string) => this.#told(target),
      "traces.effects": (messageId: string, node: string) =>
        this.#own.effectsOf(messageId, this.#arrivals.placeOf(node)),
      "traces.operation": (id: string, options: OperationTraceOptions) =>
        this.#own.operation(id, options),
      "traces.history": (limit: number) => this.#history(limit),
    };
  }

  async of(target: string): Promise<Trace> {
    const found = await this.#find(target);
    let { before, ...trace } = found.trace;
    for (let steps = 0; before !== undefined && steps < MOST_STEPS; steps++) {
      // If that node has forgotten the message, return the trace as far as it is known.
      const earlier = await this.#at(before.node, before.messageId).catch(() => undefined);
      if (earlier === undefined) break;
      const hops = [...earlier.hops, ...trace.hops.slice(1)];
      const elapsedMs = (hops.at(-1) as Hop).sentMs - hops[0].sentMs;
      trace = { ...trace, hops, elapsedMs, reachedOrigin: earlier.reachedOrigin };
      before = earlier.before;
    }
    const effects = await this.#effects(trace, found.node);
    return { ...trace, effects: [...trace.effects, ...effects] };
  }

  /** The effects of a message that node `from` sent to another node. */
  async #effects({ hops }: Trace, from: string): Promise<readonly Hop[]> {
    const { name } = this.#nodes;
    const last = hops.at(-1);
    const host = last && this.#nodes.hostOf(last.to);
    if (last === undefined || host === undefined || host === from) return [];
    if (host === name) return this.#own.effectsOf(last.messageId, this.#arrivals.placeOf(from));
    const words = [last.messageId, from];
    const told = await this.#nodes.ask(host, "traces.effects", words).catch(() => []);
    return this.#moved(told as readonly Hop[], host);
  }

  /** Looks on the host of the agent or message sender first, then on every other node. */
  async #find(target: string): Promise<{ readonly node: string; readonly trace: ToldTrace }> {
    const { name, others } = this.#nodes;
    const host = this.#nodes.hostOf(target.split("#")[0]) ?? name;
    let failure: unknown;
    for (const node of new Set([host, name, ...others])) {
      try {
        return { node, trace: await this.#at(node, target) };
      } catch (error) {
        failure ??= error;
      }
    }
    throw failure;
  }

  async #at(node: string, target: string): Promise<ToldTrace> {
    if (node === this.#nodes.name) return this.#told(target);
    const told = (await this.#nodes.ask(node, "traces.of", [target])) as ToldTrace;
    return {
      ...told,
      hops: this.#moved(told.hops, node),
      effects: this.#moved(told.effects, node),
    };
  }

  async #told(target: string): Promise<ToldTrace> {
    const { before, ...trace }: NodeTrace = await this.#own.of(target);
    const node = before && this.#arrivals.nodeAt(before.place);
    return node === undefined
      ? trace
      : { ...trace, before: { node, messageId: before?.messageId ?? "" } };
  }

  /** Converts a node's hop times to this node's clock. */
  #moved(hops: readonly Hop[], node: string): readonly Hop[] {
    const { nodes } = this.#nodes.joined.status();
    const offsetMs = nodes.find(({ name }) => name === node)?.clockOffsetMs ?? 0;
    return hops.map((hop) => ({ ...hop, sentMs: hop.sentMs - offsetMs }));
  }

  /** Prefers the coordinating node's trace, because other nodes know only their parts. */
  async operation(id: string, options: OperationTraceOptions = {}): Promise<OperationTrace> {
    const others = askOthers<OperationTrace>(this.#nodes, "traces.operation", [id, options]);
    const own = await this.#own.operation(id, options).then(
      (trace) => ({ trace }),
      (error: unknown) => ({ error }),
    );
    const all = (await others).map(({ value }) => value);
    if ("trace" in own) all.push(own.trace);
    else if (all.length === 0) throw own.error;
    const rank = ({ isPart, createdMs }: OperationTrace): number =>
      isPart === true ? createdMs - Number.MAX_SAFE_INTEGER : createdMs;
    return all.reduce((best, trace) => (rank(trace) > rank(best) ? trace : best));
  }

  async history(limit?: number): Promise<readonly RecordedOperation[]> {
    const own = await this.#history(limit);
    if (this.#isShared) return own.operations;
    const told = [
      ...(await askOthers<ToldOperations>(this.#nodes, "traces.history", [limit])),
      { node: undefined, value: own },
    ];
    const byId = new Map<string, { readonly isPart: boolean; readonly one: RecordedOperation }>();
    for (const { node, value } of told)
      for (const one of value.operations) {
        const isPart = value.parts.includes(one.operationId);
        const known = byId.get(one.operationId);
        // If the coordinating node is gone, keep the largest known part.
        if (known !== undefined && (isPart || !known.isPart) && one.selected <= known.one.selected)
          continue;
        byId.set(one.operationId, {
          isPart,
          one: node === undefined ? one : { ...one, elsewhere: node },
        });
      }
    return [...byId.values()]
      .map(({ one }) => one)
      .sort((a, b) => b.endedMs - a.endedMs)
      .slice(0, limit ?? DEFAULT_LIMIT);
  }

  async #history(limit: number | undefined): Promise<ToldOperations> {
    return { operations: await this.#past.list(limit), parts: this.#past.parts };
  }
}
