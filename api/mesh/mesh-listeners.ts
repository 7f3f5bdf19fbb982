import { Listeners } from "./listeners.ts";
import type { EmittedEvent, MeshEvents } from "./mesh-api.ts";

/** Events of agents that are kept for the first listener. */
const MAX_UNHEARD = 1_000;

/** The event emitter behind `mesh.on`. */
export class MeshListeners extends Listeners<MeshEvents> {
  /** Agents start before the app can listen. Undefined once a listener has got their events. */
  #unheard: EmittedEvent[] | undefined = [];

  override on<E extends keyof MeshEvents>(
    event: E,
    listener: (detail: MeshEvents[E]) => void,
  ): () => void {
    // Not at once, so that the listeners that the app adds together all get them.
    if (event === "emit") queueMicrotask(() => this.#replayUnheard());
    return super.on(event, listener);
  }

  /** Passes on an event of `ctx.emit`. */
  pass(event: EmittedEvent): void {
    if (this.has("emit")) this.#replayUnheard();
    if (this.#unheard === undefined) this.emit("emit", event);
    else if (this.#unheard.length < MAX_UNHEARD) this.#unheard.push(event);
  }

  #replayUnheard(): void {
    const events = this.#unheard ?? [];
    this.#unheard = undefined;
    for (const event of events) this.emit("emit", event);
  }
}
