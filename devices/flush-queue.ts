import { afterMicrotasks, type Scheduler } from "../platform/scheduler.ts";

/** Has frames to write. */
export interface Flushable {
  flush(): void;
}

/** Decides when connections write, with one callback for all of them. */
export class FlushQueue {
  readonly #later: Scheduler;
  readonly #holdMs: () => number;
  readonly #due: Flushable[] = [];
  readonly #held: Flushable[] = [];

  constructor(later: Scheduler, holdMs: () => number) {
    this.#later = later;
    this.#holdMs = holdMs;
  }

  /** Flushes together with whatever else is sent at this moment. */
  soon(connection: Flushable): void {
    if (this.#due.push(connection) === 1) afterMicrotasks(() => flushAll(this.#due));
  }

  /** Flushes once every worker has had the time to send its share of an operation. */
  afterWorkers(connection: Flushable): void {
    if (this.#held.push(connection) === 1) this.#later(this.#holdMs(), () => flushAll(this.#held));
  }
}

function flushAll(connections: Flushable[]): void {
  for (const connection of connections.splice(0)) connection.flush();
}
