import type { NodeTrace } from "../../../../actors/inspection/message-traces.ts";
import type {
  Hop,
  OperationTrace,
  RecordedOperation,
  Trace,
  Traces,
} from "../../../../base/api/services/trace-api.ts";
import type { InboundMessages } from "../gateway/inbound-messages.ts";
import type { NodeHistory, TracePart } from "./calls.ts";
import type { LocalServices } from "./local-services.ts";
import { answered, type NodeClient } from "./node-client.ts";
import { childAt } from "./remote-children.ts";

/** Maximum node crossings followed in one trace. */
const MAX_STEPS = 100;
/** Default number of operations listed. */
const DEFAULT_LIMIT = 50;

/** Traces messages and operations across nodes. Each node knows its own hops and the source of each inbound message. */
export function distributedTraces(
  services: LocalServices,
  nodes: NodeClient,
  inbound: InboundMessages,
): Traces {
  const { traces: local, past } = services;
  // Whether the history is in a store that all nodes share.
  const isShared = services.hasSharedStore();
  nodes.handle({
    "traces.of": (target) => localPart(target),
    "traces.effects": (messageId, sender) => local.effectsOf(messageId, inbound.placeOf(sender)),
    "traces.operation": (id, options) => local.operation(id, options),
    "traces.history": (limit) => localHistory(limit),
  });

  /** The messages caused by the trace's last message, if node `from` sent that message to another node. */
  async function remoteEffects({ hops }: Trace, from: string): Promise<readonly Hop[]> {
    const { name } = nodes;
    const last = hops.at(-1);
    const host = last && nodes.hostOf(last.to);
    if (last === undefined || host === undefined || host === from) return [];
    if (host === name) return local.effectsOf(last.messageId, inbound.placeOf(from));
    const effects = await nodes.ask(host, "traces.effects", [last.messageId, from]).catch(() => []);
    return toLocalTime(effects, host);
  }

  /** Looks on the host of the agent or message sender first, then on every other node. */
  async function findPart(
    target: string,
  ): Promise<{ readonly node: string; readonly trace: TracePart }> {
    const { name, others } = nodes;
    // No other node may answer for a child, because the same address is another child there.
    const child = childAt(nodes, services.admin.topology, target);
    if (child !== undefined)
      return { node: child.node, trace: await partAt(child.node, child.address) };
    const host = nodes.hostOf(target.includes(":") ? target : target.split("#")[0]) ?? name;
    let failure: unknown;
    for (const node of new Set([host, name, ...others])) {
      try {
        return { node, trace: await partAt(node, target) };
      } catch (error) {
        failure ??= error;
      }
    }
    throw failure;
  }

  async function partAt(node: string, target: string): Promise<TracePart> {
    if (node === nodes.name) return localPart(target);
    const part = await nodes.ask(node, "traces.of", [target]);
    return {
      ...part,
      hops: toLocalTime(part.hops, node),
      effects: toLocalTime(part.effects, node),
    };
  }

  async function localPart(target: string): Promise<TracePart> {
    const { before, ...trace }: NodeTrace = await local.of(target);
    const node = before && inbound.nodeAt(before.place);
    return node === undefined
      ? trace
      : { ...trace, before: { node, messageId: before?.messageId ?? "" } };
  }

  /** Converts a node's hop times to this node's clock. */
  function toLocalTime(hops: readonly Hop[], node: string): readonly Hop[] {
    const status = nodes.joined.status();
    const offsetMs = status.nodes.find(({ name }) => name === node)?.clockOffsetMs ?? 0;
    return hops.map((hop) => ({ ...hop, sentMs: hop.sentMs - offsetMs }));
  }

  async function localHistory(limit: number | undefined): Promise<NodeHistory> {
    return { operations: await past.list(limit), parts: past.parts };
  }

  return {
    async of(target) {
      const found = await findPart(target);
      let { before, ...trace } = found.trace;
      for (let steps = 0; before !== undefined && steps < MAX_STEPS; steps++) {
        // If that node has forgotten the message, return the trace as far as it is known.
        const earlier = await partAt(before.node, before.messageId).catch(() => undefined);
        if (earlier === undefined) break;
        const hops = [...earlier.hops, ...trace.hops.slice(1)];
        const elapsedMs = (hops.at(-1) as Hop).sentMs - hops[0].sentMs;
        trace = { ...trace, hops, elapsedMs, reachedOrigin: earlier.reachedOrigin };
        before = earlier.before;
      }
      const effects = await remoteEffects(trace, found.node);
      return { ...trace, effects: [...trace.effects, ...effects] };
    },

    /** Prefers the coordinating node's trace, because other nodes know only their parts. */
    async operation(id, options = {}) {
      const others = nodes.askOthers("traces.operation", [id, options]);
      const own = await local.operation(id, options).then(
        (trace) => ({ trace }),
        (error: unknown) => ({ error }),
      );
      const all = answered(await others).map(({ value }) => value);
      if ("trace" in own) all.push(own.trace);
      else if (all.length === 0) throw own.error;
      const rank = ({ isPart, createdMs }: OperationTrace): number =>
        isPart === true ? createdMs - Number.MAX_SAFE_INTEGER : createdMs;
      return all.reduce((best, trace) => (rank(trace) > rank(best) ? trace : best));
    },

    async history(limit) {
      const own = await localHistory(limit);
      if (isShared) return own.operations;
      const histories = [
        ...answered(await nodes.askOthers("traces.history", [limit])),
        { node: undefined, value: own },
      ];
      const byId = new Map<string, { readonly isPart: boolean; readonly one: RecordedOperation }>();
      for (const { node, value } of histories)
        for (const one of value.operations) {
          const isPart = value.parts.includes(one.operationId);
          const known = byId.get(one.operationId);
          // If the coordinating node is gone, keep the largest known part.
          if (
            known !== undefined &&
            (isPart || !known.isPart) &&
            one.selected <= known.one.selected
          )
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
    },
  };
}
