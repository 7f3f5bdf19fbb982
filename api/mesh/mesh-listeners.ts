import { Listeners } from "./listeners.ts";
import type { EmittedEvent, MeshEvents } from "./mesh-api.ts";

/** Maximum encoded bytes of the events that are kept for the first listener. */
const MAX_UNHEARD_BYTES = 16 * 1024 * 1024;
/** The number of calls of `checkUnheard`, about one a second, for which events wait before that is reported. */
const UNHEARD_CHECKS = 5;

/** An event that waits for the first listener. */
interface Unheard {
  readonly event: EmittedEvent;
  readonly end: (() => void) | undefined;
}

/** The event emitter behind `mesh.on`. */
export class MeshListeners extends Listeners<MeshEvents> {
  /** Agents start before the app can listen. Undefined once a listener has got their events. */
  #unheard: Unheard[] | undefined = [];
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

  /**
   * Passes on an event of `ctx.emit`, which had `bytes` when it was encoded. An event that the journal keeps has an `end`, which
   * is called once it has been heard or dropped.
   */
  pass(event: EmittedEvent, bytes = 0, end?: () => void): void {
    if (this.has("emit")) {
      if (this.#unheard !== undefined) this.#replayUnheard();
      this.emit("emit", event);
    } else if (this.#unheard !== undefined && this.#unheardBytes + bytes <= MAX_UNHEARD_BYTES) {
      this.#unheard.push({ event, end });
      this.#unheardBytes += bytes;
      return;
    } else this.#onDropped(event);
    end?.();
  }

  /** Returns the first event that waits for a listener, once, when it has waited for some time. */
  checkUnheard(): EmittedEvent | undefined {
    const first = this.#unheard?.[0]?.event;
    return first !== undefined && ++this.#checks === UNHEARD_CHECKS ? first : undefined;
  }

  /** Gives up the events that wait for a listener, because the mesh has stopped. The journal keeps its own for the next start. */
  dropUnheard(): void {
    if (!this.has("emit")) this.#unheard = this.#unheard?.filter(({ end }) => end === undefined);
    this.#replayUnheard();
  }

  #replayUnheard(): void {
    const events = this.#unheard ?? [];
    this.#unheard = undefined;
    for (const { event, end } of events) this.pass(event, 0, end);
  }
}
