/** Sorts the one-way calls and events of overlapping steps, which a replay makes in another order. */
import type { PendingSend } from "../../../actors/cell/commit.ts";
import { getOrCreate } from "../../../coordination/primitives/bounded-map.ts";
import type { EventNotice } from "../../events/notices.ts";
import { type ChangedRun, fingerprintOf, type StoredChange, storedSend } from "./stored-changes.ts";

/** The fingerprints of the calls and events of an overlap, in order. */
export interface StoredOrder {
  readonly sends: readonly string[];
  readonly events: readonly string[];
}

/** The order of the calls and events that a transaction gets after this object's creation. */
export class OutputOrder {
  readonly #run: ChangedRun;
  readonly #earlierSends: number;
  readonly #earlierEvents: number;
  #prints: Map<object, string> | undefined;

  constructor(run: ChangedRun) {
    this.#run = run;
    this.#earlierSends = this.#sends.length;
    this.#earlierEvents = this.#events.length;
  }

  get #sends(): PendingSend[] {
    return this.#run.transaction.sends ?? [];
  }

  get #events(): EventNotice[] {
    const { events = [], unheard } = this.#run.transaction.events ?? {};
    return unheard?.length ? unheard : events;
  }

  toStored(): StoredOrder {
    return {
      sends: this.#sends.slice(this.#earlierSends).map((send) => this.#printOf(send)),
      events: this.#events.slice(this.#earlierEvents).map((event) => this.#printOf(event)),
    };
  }

  restore(order: StoredOrder): void {
    const [sends, events] = [this.#sends, this.#events];
    for (const send of this.#sorted(sends.splice(this.#earlierSends), order.sends))
      sends.push(send);
    const later = events.splice(this.#earlierEvents);
    for (const [i, event] of this.#sorted(later, order.events).entries())
      events.push({ ...event, position: later[i].position });
  }

  #sorted<T extends PendingSend | EventNotice>(outputs: T[], prints: readonly string[]): T[] {
    const ranks = new Map<string, number[]>();
    for (const [rank, print] of prints.entries()) getOrCreate(ranks, print, Array).push(rank);
    const ranked = outputs.map((output) => ranks.get(this.#printOf(output))?.shift());
    // Each step's own order must hold. The place of an output is unknown if it is new, or equals an interrupted step's.
    const isAmbiguous = outputs.some((output) => ranks.get(this.#printOf(output))?.length);
    if (isAmbiguous || ranked.includes(undefined)) return outputs;
    return [...outputs.keys()]
      .sort((a, b) => (ranked[a] as number) - (ranked[b] as number))
      .map((index) => outputs[index]);
  }

  #printOf(output: PendingSend | EventNotice): string {
    const { codec, transaction } = this.#run;
    const change = (): StoredChange =>
      "message" in output
        ? storedSend(transaction, output)
        : { ...output, type: "event", to: undefined };
    this.#prints ??= new Map();
    return getOrCreate(this.#prints, output, () => fingerprintOf(codec, change()));
  }
}
