/** Runs the steps of one loop of the AI SDK, and ends that loop when its run is interrupted. */
import { InvalidOptionError } from "../api/actor/errors.ts";
import type { AiPort } from "../api/named/ai-port.ts";
import type { KindContext } from "../api/named/kind-context.ts";
import type { StepContext, StepOptions } from "../api/named/steps.ts";

/** The `ctx` of an action, as far as `durable` uses it. */
export type DurableContext = Pick<KindContext, "step" | "signal">;

/**
 * The AI SDK swallows what tools and callbacks throw, including a cancellation. So the loop is aborted when one of its own
 * steps is interrupted, and its next step fails if another was. It does not listen to `ctx.signal`, because a replay has
 * to reach the step that was interrupted.
 */
export class StepRunner {
  readonly port: AiPort;
  readonly #ctx: DurableContext;
  readonly #abort = new AbortController();
  /** Undefined for a loop that begins after an interruption, for example to compensate. */
  readonly #actionSignal: AbortSignal | undefined;

  /** Throws InvalidOptionError unless `ctx` is an action's. */
  constructor(ctx: DurableContext) {
    const { aiPort } = Object(ctx) as { readonly aiPort?: AiPort };
    if (aiPort === undefined)
      throw new InvalidOptionError(
        "durable: ctx",
        typeof ctx,
        "the ctx of an action, not of a read",
      );
    this.port = aiPort;
    this.#ctx = ctx;
    this.#actionSignal = ctx.signal.aborted ? undefined : ctx.signal;
  }

  /** Aborts when the loop has to end. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** A signal that also aborts with `other`. */
  signalWith(other: AbortSignal | undefined): AbortSignal {
    return either(this.signal, other);
  }

  /** Ends the loop. */
  abort(reason?: unknown): void {
    this.#abort.abort(reason);
  }

  /** Like `ctx.step`. */
  async step<T>(
    name: string,
    work: (step: StepContext) => Promise<T>,
    options: StepOptions,
  ): Promise<T> {
    const run = (step: StepContext): Promise<T> => {
      if (options.cancellable !== false) this.#actionSignal?.throwIfAborted();
      return work(step);
    };
    this.signal.throwIfAborted();
    try {
      return await this.#ctx.step(name, run, options);
    } catch (error) {
      if (this.isInterruption(error)) this.abort(error);
      throw error;
    }
  }

  /** Whether a step's error is its run's cancellation or deadline. A replay has a copy of that error. */
  isInterruption(error: unknown): boolean {
    const signal = this.#actionSignal;
    return signal?.aborted === true && Object(error).code === Object(signal.reason).code;
  }
}

/** A signal that aborts with the first of two. */
export function either(signal: AbortSignal, other: AbortSignal | undefined): AbortSignal {
  return other === undefined ? signal : AbortSignal.any([signal, other]);
}
