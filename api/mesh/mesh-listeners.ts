import { Listeners } from "./listeners.ts";
import type { EmittedEvent, MeshEvents } from "./mesh-api.ts";

/** Events of agents that are kept for the first listener, and their encoded size, bytes. */
const MAX_UNHEARD = 1_000;
const MAX_UNHEARD_BYTES = 16 * 1024 * 1024;
/** The number of calls of `checkUnheard`, about one a second, for which events wait before that is reported. */
const UNHEARD_CHECKS = 5;

/** The event emitter behind `mesh.on`. */
export class MeshListeners extends Listeners<MeshEvents> {
  /** Agents start before the app can listen. Undefined once a listener has got their events. */
  #unheard: EmittedEvent[] | undefined = [];
  #unheardBytes = 0;
  #checks = 0;
  readonly #onDropped: (event: EmittedEvent) => void;

  /** `onDropped` gets each event of `ctx.emit` that no listener will get. */
  constructor(onDropped: (event: EmittedEvent) => void = () => {}) {
    super();
    this.#onDropped = onDropped;
  }

  override on<E extends keyof MeshEvents>(
    event: E,
    listener: (detail: MeshEvents[E]) => void,
  ): () => void {
    // Not at once, so that the listeners that the app adds together all get them.
    if (event === "emit") queueMicrotask(() => this.#replayUnheard());
    return super.on(event, listener);
  }

  /** Passes on an event of `ctx.emit`, which had `bytes` when it was encoded. */
  pass(event: EmittedEvent, bytes = 0): void {
    const fits = this.#unheardBytes + bytes <= MAX_UNHEARD_BYTES;
    if (this.has("emit")) {
      this.#replayUnheard();
      this.emit("emit", event);
    } else if (this.#unheard !== undefined && this.#unheard.length < MAX_UNHEARD && fits) {
      this.#unheard.push(event);
      this.#unheardBytes += bytes;
    } else this.#onDropped(event);
  }

  /** Returns the first event that waits for a listener, once, when it has waited for some time. */
  checkUnheard(): EmittedEvent | undefined {
    const first = this.#unheard?.[0];
    return first !== undefined && ++this.#checks === UNHEARD_CHECKS ? first : undefined;
  }

  /** Gives up the events that wait for a listener, because the mesh has stopped. */
  dropUnheard(): void {
    this.#replayUnheard();
  }

  #replayUnheard(): void {
    const events = this.#unheard ?? [];
    this.#unheard = undefined;
    for (const event of events) this.pass(event);
  }
}
