import type { MessageTraces, NodeTrace } from "../../../actors/inspection/message-traces.ts";
import type { PastOperations } from "../../../actors/operations/history/past-operations.ts";
import type {
  Hop,
  OperationTrace,
  OperationTraceOptions,
  RecordedOperation,
  Trace,
  Traces,
} from "../../../api/services/trace-api.ts";
import type { InboundMessages } from "../gateway/inbound-messages.ts";
import type { NodeHistory, TracePart } from "./calls.ts";
import type { LocalServices } from "./local-services.ts";
import { answered, type NodeClient } from "./node-client.ts";

/** Maximum node crossings followed in one trace. */
const MAX_STEPS = 100;
/** Default number of operations listed. */
const DEFAULT_LIMIT = 50;

/** Traces messages and operations across nodes. Each node knows its own hops and the source of each inbound message. */
export class DistributedTraces implements Traces {
  readonly #local: MessageTraces;
  readonly #past: PastOperations;
  readonly #inbound: InboundMessages;
  readonly #nodes: NodeClient;
  /** Whether the history is in a store that all nodes share. */
  readonly #isShared: boolean;

  constructor(local: LocalServices, nodes: NodeClient, inbound: InboundMessages) {
    this.#local = local.traces;
    this.#past = local.past;
    this.#inbound = inbound;
    this.#nodes = nodes;
    this.#isShared = local.hasSharedStore();
    nodes.handle({
      "traces.of": (target) => this.#localPart(target),
      "traces.effects": (messageId, sender) =>
        local.traces.effectsOf(messageId, inbound.placeOf(sender)),
      "traces.operation": (id, options) => local.traces.operation(id, options),
      "traces.history": (limit) => this.#history(limit),
    });
  }

  async of(target: string): Promise<Trace> {
    const found = await this.#find(target);
    let { before, ...trace } = found.trace;
    for (let steps = 0; before !== undefined && steps < MAX_STEPS; steps++) {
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
    if (host === name) return this.#local.effectsOf(last.messageId, this.#inbound.placeOf(from));
    const effects = await this.#nodes
      .ask(host, "traces.effects", [last.messageId, from])
      .catch(() => []);
    return this.#toLocalTime(effects, host);
  }

  /** Looks on the host of the agent or message sender first, then on every other node. */
  async #find(target: string): Promise<{ readonly node: string; readonly trace: TracePart }> {
    const { name, others } = this.#nodes;
    const host = this.#nodes.hostOf(target.includes(":") ? target : target.split("#")[0]) ?? name;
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

  async #at(node: string, target: string): Promise<TracePart> {
    if (node === this.#nodes.name) return this.#localPart(target);
    const part = await this.#nodes.ask(node, "traces.of", [target]);
    return {
      ...part,
      hops: this.#toLocalTime(part.hops, node),
      effects: this.#toLocalTime(part.effects, node),
    };
  }

  async #localPart(target: string): Promise<TracePart> {
    const { before, ...trace }: NodeTrace = await this.#local.of(target);
    const node = before && this.#inbound.nodeAt(before.place);
    return node === undefined
      ? trace
      : { ...trace, before: { node, messageId: before?.messageId ?? "" } };
  }

  /** Converts a node's hop times to this node's clock. */
  #toLocalTime(hops: readonly Hop[], node: string): readonly Hop[] {
    const { nodes } = this.#nodes.joined.status();
    const offsetMs = nodes.find(({ name }) => name === node)?.clockOffsetMs ?? 0;
    return hops.map((hop) => ({ ...hop, sentMs: hop.sentMs - offsetMs }));
  }

  /** Prefers the coordinating node's trace, because other nodes know only their parts. */
  async operation(id: string, options: OperationTraceOptions = {}): Promise<OperationTrace> {
    const others = this.#nodes.askOthers("traces.operation", [id, options]);
    const local = await this.#local.operation(id, options).then(
      (trace) => ({ trace }),
      (error: unknown) => ({ error }),
    );
    const all = answered(await others).map(({ value }) => value);
    if ("trace" in local) all.push(local.trace);
    else if (all.length === 0) throw local.error;
    const rank = ({ isPart, createdMs }: OperationTrace): number =>
      isPart === true ? createdMs - Number.MAX_SAFE_INTEGER : createdMs;
    return all.reduce((best, trace) => (rank(trace) > rank(best) ? trace : best));
  }

  async history(limit?: number): Promise<readonly RecordedOperation[]> {
    const local = await this.#history(limit);
    if (this.#isShared) return local.operations;
    const histories = [
      ...answered(await this.#nodes.askOthers("traces.history", [limit])),
      { node: undefined, value: local },
    ];
    const byId = new Map<string, { readonly isPart: boolean; readonly one: RecordedOperation }>();
    for (const { node, value } of histories)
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

  async #history(limit: number | undefined): Promise<NodeHistory> {
    return { operations: await this.#past.list(limit), parts: this.#past.parts };
  }
}
