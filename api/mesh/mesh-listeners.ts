import { Listeners, throwUncaught } from "./listeners.ts";
import type { EmittedEvent, MeshEvents } from "./mesh-events.ts";

/** Maximum encoded bytes of the events that are kept for the first listener. */
const MAX_UNHEARD_BYTES = 16 * 1024 * 1024;
/** The number of calls of `checkUnheard`, about one a second, for which events wait before that is reported. */
const UNHEARD_CHECKS = 5;

/** Maximum encoded bytes of the events that stay in the journal because a listener has failed or not finished. */
const MAX_UNFINISHED_BYTES = 16 * 1024 * 1024;

/** An event that waits for the first listener. */
interface Unheard {
  readonly event: EmittedEvent;
  readonly bytes: number;
  readonly end: (() => void) | undefined;
}

/** The event emitter behind `mesh.on`. */
export class MeshListeners extends Listeners<MeshEvents> {
  /** Agents start before the app can listen. Undefined once a listener has got their events. */
  #unheard: Unheard[] | undefined = [];
  #unheardBytes = 0;
  #unfinishedBytes = 0;
  /** The number of such events whose listeners are still at work. */
  #open = 0;
  #checks = 0;
  readonly #onDropped: (event: EmittedEvent, error?: unknown) => void;

  /** `onDropped` gets each event of `ctx.emit` that no listener will get, or whose repeat a listener has failed with `error`. */
  constructor(onDropped: (event: EmittedEvent, error?: unknown) => void = () => {}) {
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
   * is called once it has been dropped, or its listeners and their promises have succeeded.
   */
  pass(event: EmittedEvent, bytes = 0, end?: () => void): void {
    if (this.has("emit")) {
      if (this.#unheard !== undefined) this.#replayUnheard();
      if (end === undefined) this.emit("emit", event);
      else this.#passJournaled(event, bytes, end);
    } else if (this.#unheard !== undefined && this.#unheardBytes + bytes <= MAX_UNHEARD_BYTES) {
      this.#unheard.push({ event, bytes, end });
      this.#unheardBytes += bytes;
    } else {
      this.#onDropped(event);
      end?.();
    }
  }

  #passJournaled(event: EmittedEvent, bytes: number, end: () => void): void {
    const pending: Promise<unknown>[] = [];
    for (const listener of this.listenersOf("emit")) {
      try {
        const result = listener(event);
        if (result instanceof Promise) pending.push(result);
      } catch (error) {
        pending.push(Promise.reject(error));
      }
    }
    const isKept = pending.length > 0 && this.#unfinishedBytes + bytes <= MAX_UNFINISHED_BYTES;
    if (isKept) this.#unfinishedBytes += bytes;
    else end();
    if (pending.length > 0)
      this.#follow(event, pending, isKept ? bytes : 0, isKept ? end : undefined);
  }

  /** A failure leaves the event to the next start. That of a repeat does not, or the event would end every start. */
  #follow(
    event: EmittedEvent,
    pending: readonly Promise<unknown>[],
    bytes: number,
    end: (() => void) | undefined,
  ): void {
    const finish = (): void => {
      this.#unfinishedBytes -= bytes;
      end?.();
    };
    const all = Promise.all(pending);
    if (end !== undefined) {
      this.#open++;
      const close = (): void => void this.#open--;
      all.then(close, close);
    }
    all.then(finish, (error: unknown) => {
      if (event.redelivered !== true) return throwUncaught(error);
      this.#onDropped(event, error ?? new Error("failed without a reason"));
      finish();
    });
  }

  /** Whether a listener's promise is open for an event that the next start would otherwise repeat. */
  get hasUnfinished(): boolean {
    return this.#open > 0;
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
    for (const { event, bytes, end } of events) this.pass(event, bytes, end);
  }
}
