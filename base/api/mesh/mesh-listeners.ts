import { Listeners } from "./listeners.ts";
import type { EmittedEvent, MeshEvents } from "./mesh-events.ts";

/** A listener of `ctx.emit`. It may return a promise. */
export type EmitListener = (event: EmittedEvent) => unknown;

/** The event emitter behind `mesh.on`. */
export class MeshListeners extends Listeners<MeshEvents> {
  /** Called when `operationEnded` has got a listener. */
  onEndListener: () => void = () => {};
  readonly #onEmit: ((listener: EmitListener) => () => void) | undefined;

  /** `onEmit` takes the listeners of `ctx.emit`, and returns the function that removes one. */
  constructor(onEmit?: (listener: EmitListener) => () => void) {
    super();
    this.#onEmit = onEmit;
  }

  override on<E extends keyof MeshEvents>(
    event: E,
    listener: (detail: MeshEvents[E]) => void,
  ): () => void {
    if (event === "emit" && this.#onEmit) return this.#onEmit(listener as EmitListener);
    if (event === "operationEnded") this.onEndListener();
    return super.on(event, listener);
  }
}
