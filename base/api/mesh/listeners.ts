/** A typed event emitter. A listener's exception is rethrown in a microtask, so it does not reach the emitter. */
export class Listeners<Events> {
  readonly #listeners = new Map<keyof Events, Set<(detail: never) => void>>();

  /** Returns a function that removes the listener. */
  on<E extends keyof Events>(event: E, listener: (detail: Events[E]) => void): () => void {
    const set = this.#listeners.get(event) ?? new Set();
    this.#listeners.set(event, set);
    set.add(listener as (detail: never) => void);
    return () => set.delete(listener as (detail: never) => void);
  }

  /** Whether the event has a listener. */
  has(event: keyof Events): boolean {
    return (this.#listeners.get(event)?.size ?? 0) > 0;
  }

  emit<E extends keyof Events>(event: E, detail: Events[E]): void {
    for (const listener of this.listenersOf(event)) {
      try {
        listener(detail);
      } catch (error) {
        throwUncaught(error);
      }
    }
  }

  protected listenersOf<E extends keyof Events>(
    event: E,
  ): Iterable<(detail: Events[E]) => unknown> {
    return (this.#listeners.get(event) ?? []) as Iterable<(detail: Events[E]) => unknown>;
  }
}

/** Makes a listener's error an uncaught exception of the app. */
export function throwUncaught(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}
