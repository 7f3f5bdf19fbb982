import { MeshError, UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Hop, Trace, Traces } from "../../base/api/services/trace-api.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { kindOf } from "../../base/coordination/topology/topology.ts";
import { TRACED, type TracedMessage } from "../../mailbox/message-trace.ts";
import { isName } from "../thread/addresses.ts";
import type { ThreadContext } from "../thread/context.ts";
import { findMessage, messageIdOf } from "../thread/message-id.ts";
import { walkCauses } from "./causal-walk.ts";
import { TracedNames } from "./traced-names.ts";

/** Maximum effects listed for a message. */
const MAX_EFFECTS = 20;
const OUTSIDE = "outside";

/** One node's part of a trace. */
export interface NodeTrace extends Trace {
  /** Set if the first message came from another node: that node's index, and its id for the message. */
  readonly before?: { readonly place: number; readonly messageId: string };
}

/** One node's traces. */
export interface MessageTraces extends Traces {
  of(target: string): Promise<NodeTrace>;
  /** The local effects of a message sent by the node at index `place`, which knows it as `messageId`. */
  effectsOf(messageId: string, place: number): Promise<readonly Hop[]>;
}

/** Traces messages back to their origin and forward to their effects. Operations are recorded elsewhere. */
export function messageTraces(
  { view, departures }: Pick<ThreadContext, "view" | "departures">,
  operations: Pick<Traces, "operation" | "history">,
): MessageTraces {
  const { topology, traces } = view;

  function effectsOf(
    { thread, sequence, createdMs }: TracedMessage,
    names: TracedNames,
  ): readonly Hop[] {
    return traces
      .effectsOf(thread, sequence, MAX_EFFECTS)
      .map((effect) => hopOf(effect, names, createdMs));
  }

  function find(address: string, names: TracedNames): TracedMessage | undefined {
    // A key may contain "#", and a message id contains no name.
    if (isName(view, address)) return names.lastTo(address);
    if (address.includes("#")) return findMessage(view, address);
    const index = indexOfAddress(topology, address);
    const kind = index < 0 ? undefined : kindOf(topology, index);
    if (kind !== "agent" && kind !== "spawned")
      throw new UnknownActorError(
        address,
        "the address of an agent, or the id of a message such as sector-1/cluster-1/agent-1#4711",
      );
    const name = view.names?.nameOf(index);
    if (name !== undefined) return names.lastTo(name);
    const last = traces.lastTo(index);
    return last && departures.hasLeftAfter(index, last.createdMs) ? undefined : last;
  }

  function hopOf(message: TracedMessage, names: TracedNames, sinceMs: number | undefined): Hop {
    const { createdMs } = message;
    return {
      messageId: idOf(message),
      from: names.from(message),
      to: names.to(message),
      sentMs: createdMs,
      afterMs: sinceMs === undefined ? 0 : createdMs - sinceMs,
    };
  }

  function idOf({ source, sequence }: Pick<TracedMessage, "source" | "sequence">): string {
    return messageIdOf(topology, source, sequence);
  }

  return {
    ...operations,

    async of(target: string): Promise<NodeTrace> {
      const names = new TracedNames(view, departures);
      const last = find(target, names);
      if (last === undefined)
        throw new MeshError(
          "MESH_NOT_TRACED",
          `trace: no record of ${target}: each thread keeps its last ${TRACED} sends only`,
        );
      const { path, reachedOrigin } = walkCauses(view, idOf(last));
      const hops: Hop[] = [];
      for (const message of path.toReversed())
        hops.push(hopOf(message, names, hops.at(-1)?.sentMs));
      const cause = path.at(-1)?.cause;
      const isAway = cause !== undefined && cause.thread < 0;
      return {
        target,
        hops,
        reachedOrigin,
        effects: effectsOf(last, names),
        elapsedMs: last.createdMs - (hops[0]?.sentMs ?? last.createdMs),
        ...(isAway && { before: { place: cause.thread, messageId: idOf(cause) } }),
      };
    },

    async effectsOf(messageId: string, place: number): Promise<readonly Hop[]> {
      const [sender, sequence] = messageId.split("#");
      const source = sender === OUTSIDE ? topology.orchestrator : indexOfAddress(topology, sender);
      const arrived = traces.arrived(place, Number(sequence), source);
      return arrived === undefined ? [] : effectsOf(arrived, new TracedNames(view, departures));
    },
  };
}
