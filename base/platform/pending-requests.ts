/** The caller of a request. Users may add their own fields. */
export interface Waiter<T = unknown> {
  resolve(value: T): void;
  reject(error: unknown): void;
  /** Called once, when the request leaves the table for any reason. Cancel timers and remove listeners here. */
  cleanUp?(): void;
}

/**
 * Requests that await a reply, by id. A reply to an unknown id is ignored: its request has timed out or was cancelled.
 * The table has no limit of its own, so its owner must bound the callers.
 */
export class PendingRequests<W extends Waiter<never> = Waiter> {
  readonly #waiters = new Map<number, W>();
  #nextId: number;

  constructor(firstId = 1) {
    this.#nextId = firstId;
  }

  get size(): number {
    return this.#waiters.size;
  }

  /** Registers a request and returns its id, which is never reused. If `send` throws, the request is removed again. */
  add(waiter: W, send?: (id: number) => void): number {
    const id = this.#nextId++;
    this.#waiters.set(id, waiter);
    try {
      send?.(id);
    } catch (error) {
      this.take(id);
      throw error;
    }
    return id;
  }

  /** The waiter of a request, which stays pending. */
  get(id: number): W | undefined {
    return this.#waiters.get(id);
  }

  /** Removes a request and returns its waiter, for the caller to settle. */
  take(id: number): W | undefined {
    const waiter = this.#waiters.get(id);
    this.#waiters.delete(id);
    waiter?.cleanUp?.();
    return waiter;
  }

  /** Rejects the requests that are pending now, oldest first; with `which`, only those that it selects. */
  rejectAll(error: unknown, which?: (waiter: W) => boolean): void {
    const ids = [...this.#waiters].filter(([, waiter]) => which?.(waiter) ?? true);
    // All are removed first, because a rejection may run code that uses the table.
    for (const waiter of ids.map(([id]) => this.take(id))) waiter?.reject(error);
  }
}
