import type { StepContext } from "../../../base/api/named/steps.ts";

/**
 * What a step's function gets. `signal` is created when it is first read, and is an own property, so that a spread copies
 * it. All contexts share one getter: V8 keeps the getter of an object literal in its old generation, which would keep the
 * whole run alive until a full collection.
 */
export class AttemptContext implements StepContext {
  static readonly #SIGNAL: PropertyDescriptor = {
    enumerable: true,
    configurable: true,
    get(this: AttemptContext): AbortSignal {
      return this.#signalOf();
    },
  };

  readonly id: string;
  readonly attempt: number;
  declare readonly signal: AbortSignal;
  readonly #signalOf: () => AbortSignal;

  constructor(id: string, attempt: number, signalOf: () => AbortSignal) {
    this.id = id;
    this.attempt = attempt;
    this.#signalOf = signalOf;
    Object.defineProperty(this, "signal", AttemptContext.#SIGNAL);
  }
}
