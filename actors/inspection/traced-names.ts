import type { PlaceDepartures } from "../../base/coordination/registry/place-departures.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import type { TracedMessage } from "../../mailbox/message-trace.ts";
import type { ThreadView } from "../thread/memory.ts";
import { isOutside } from "../thread/message-id.ts";
import { hashOf } from "../thread/names.ts";

/**
 * The agents at both ends of traced messages, for one trace. Rows are reused, so a named agent is identified by the
 * hash that was noted when it got a call. If its name is no longer known, the address of a row or sector stands for it.
 */
export class TracedNames {
  readonly #view: ThreadView;
  /** Hashes by sequence and source. */
  readonly #calls = new Map<number, Map<number, number>>();
  readonly #names = new Map<number, string | undefined>();
  readonly #departures: PlaceDepartures;

  constructor(view: ThreadView, departures: PlaceDepartures) {
    this.#departures = departures;
    this.#view = view;
    if (view.names === undefined) return;
    for (const { source, sequence, hash } of view.traces.calls()) {
      const bySource = this.#calls.get(sequence) ?? new Map<number, number>();
      this.#calls.set(sequence, bySource.set(source, hash));
    }
  }

  /** The latest recorded call of a named agent. */
  lastTo(name: string): TracedMessage | undefined {
    const { traces, placement, topology } = this.#view;
    const wanted = hashOf(name) | 0;
    this.#names.set(wanted, name);
    let last: TracedMessage | undefined;
    for (const [sequence, bySource] of this.#calls)
      for (const [source, hash] of bySource) {
        if (hash !== wanted) continue;
        const thread = placement[source < 0 ? topology.orchestrator : source];
        const message = traces.find(thread, sequence);
        if (message === undefined) continue;
        const later = message.createdMs - (last?.createdMs ?? Number.NEGATIVE_INFINITY);
        if (later > 0 || (later === 0 && message.lamport > (last?.lamport ?? 0))) last = message;
      }
    return last;
  }

  to(message: TracedMessage): string {
    return (
      this.#recipient(message) ?? this.#departures.addressAt(message.target, message.createdMs)
    );
  }

  /** A named sender is the recipient of the message's cause. */
  from({ source, cause, createdMs }: TracedMessage): string {
    const { topology } = this.#view;
    if (isOutside(topology, source)) return "outside";
    const name = cause && isNamedRow(topology, source) ? this.#recipient(cause) : undefined;
    return name ?? this.#departures.addressAt(source, createdMs);
  }

  #recipient({ source, sequence }: Pick<TracedMessage, "source" | "sequence">): string | undefined {
    const hash = this.#calls.get(sequence)?.get(source);
    if (hash === undefined) return undefined;
    if (!this.#names.has(hash)) this.#names.set(hash, this.#view.names?.nameOfHash(hash));
    return this.#names.get(hash);
  }
}
