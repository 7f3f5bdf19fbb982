import { MeshError, UnknownActorError } from "../../api/actor/errors.ts";
import type { Hop, Trace, Traces } from "../../api/services/trace-api.ts";
import { indexOfAddress } from "../../coordination/topology/address.ts";
import { kindOf } from "../../coordination/topology/topology.ts";
import type { TracedMessage } from "../../mailbox/message-trace.ts";
import { isName } from "../thread/addresses.ts";
import type { ThreadView } from "../thread/memory.ts";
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

/** Traces messages back to their origin and forward to their effects. */
export class MessageTraces implements Traces {
  readonly #view: ThreadView;
  readonly operation: Traces["operation"];
  readonly history: Traces["history"];

  /** `of` supplies the operation traces, which are recorded elsewhere. */
  constructor(view: ThreadView, of: Pick<Traces, "operation" | "history">) {
    this.#view = view;
    this.operation = of.operation;
    this.history = of.history;
  }

  async of(target: string): Promise<NodeTrace> {
    const view = this.#view;
    const names = new TracedNames(view);
    const last = this.#find(target, names);
    if (last === undefined)
      throw new MeshError(
        "MESH_NOT_TRACED",
        `trace: no record of ${target}: each thread keeps its last sends only`,
      );
    const { path, reachedOrigin } = walkCauses(view, this.#idOf(last));
    const hops: Hop[] = [];
    for (const message of path.toReversed())
      hops.push(this.#hopOf(message, names, hops.at(-1)?.sentMs));
    const cause = path.at(-1)?.cause;
    const isAway = cause !== undefined && cause.thread < 0;
    return {
      target,
      hops,
      reachedOrigin,
      effects: this.#effectsOf(last, names),
      elapsedMs: last.createdMs - (hops[0]?.sentMs ?? last.createdMs),
      ...(isAway && { before: { place: cause.thread, messageId: this.#idOf(cause) } }),
    };
  }

  /** The local effects of a message sent by the node at index `place`, which knows it as `messageId`. */
  async effectsOf(messageId: string, place: number): Promise<readonly Hop[]> {
    const { topology, traces } = this.#view;
    const [sender, sequence] = messageId.split("#");
    const source = sender === OUTSIDE ? topology.orchestrator : indexOfAddress(topology, sender);
    const arrived = traces.arrived(place, Number(sequence), source);
    return arrived === undefined ? [] : this.#effectsOf(arrived, new TracedNames(this.#view));
  }

  #effectsOf({ thread, sequence, createdMs }: TracedMessage, names: TracedNames): readonly Hop[] {
    return this.#view.traces
      .effectsOf(thread, sequence, MAX_EFFECTS)
      .map((effect) => this.#hopOf(effect, names, createdMs));
  }

  #find(address: string, names: TracedNames): TracedMessage | undefined {
    // A key may contain "#", and a message id contains no name.
    if (isName(this.#view, address)) return names.lastTo(address);
    return address.includes("#") ? findMessage(this.#view, address) : this.#lastTo(address, names);
  }

  #lastTo(address: string, names: TracedNames): TracedMessage | undefined {
    const { topology, traces } = this.#view;
    const index = indexOfAddress(topology, address);
    const kind = index < 0 ? undefined : kindOf(topology, index);
    if (kind !== "agent" && kind !== "spawned")
      throw new UnknownActorError(
        address,
        "the address of an agent, or the id of a message such as sector-1/cluster-1/agent-1#4711",
      );
    const name = this.#view.names?.nameOf(index);
    return name === undefined ? traces.lastTo(index) : names.lastTo(name);
  }

  #hopOf(message: TracedMessage, names: TracedNames, sinceMs: number | undefined): Hop {
    const { createdMs } = message;
    return {
      messageId: this.#idOf(message),
      from: names.from(message),
      to: names.to(message),
      sentMs: createdMs,
      afterMs: sinceMs === undefined ? 0 : createdMs - sinceMs,
    };
  }

  #idOf({ source, sequence }: Pick<TracedMessage, "source" | "sequence">): string {
    return messageIdOf(this.#view.topology, source, sequence);
  }
}
