/** Runs the steps of one loop of the AI SDK, and ends that loop when its run is interrupted. */
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { type AiPort, BUILT_IN } from "../../base/api/named/ai-port.ts";
import type { KindContext } from "../../base/api/named/kind-context.ts";
import type { StepContext, StepOptions } from "../../base/api/named/steps.ts";
import { logFailure } from "./failures.ts";
import { described } from "./loop-options.ts";

/** The `ctx` of an action, as far as `durable` uses it. */
export type DurableContext = Pick<KindContext, "step" | "signal" | "log">;

/**
 * The AI SDK swallows what tools and callbacks throw, including a cancellation. So the loop is aborted when one of its own
 * steps is interrupted, and its next step fails if another was. `ctx.signal` alone does not abort it, because a replay
 * has to reach the step that was interrupted.
 */
export class StepRunner {
  readonly port: AiPort;
  readonly #ctx: DurableContext;
  readonly #abort = new AbortController();
  /** Undefined for a loop that begins after an interruption, for example to compensate. */
  readonly #actionSignal: AbortSignal | undefined;
  readonly #endsBetweenSteps: boolean;

  /**
   * With `endsBetweenSteps`, a cancellation also ends the loop while no step is open, and {@link abort} must be called at
   * its end. Throws InvalidOptionError unless `ctx` is an action's.
   */
  constructor(ctx: DurableContext, options: { readonly endsBetweenSteps?: boolean } = {}) {
    const { aiPort, model } = Object(ctx) as { readonly aiPort?: AiPort; readonly model?: unknown };
    if (aiPort === undefined) {
      const expected =
        model === undefined
          ? "the ctx of an action, not of a read"
          : "the action's ctx first, as in durable(ctx, options)";
      throw new InvalidOptionError("durable: ctx", described(ctx), expected);
    }
    this.#endsBetweenSteps = options.endsBetweenSteps === true;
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
    this.#actionSignal?.removeEventListener("abort", this.#onInterrupted);
    this.#abort.abort(reason);
  }

  readonly #onInterrupted = (): void => {
    if (this.port.wasInterruptedBetweenSteps()) this.abort(this.#actionSignal?.reason);
  };

  /** Logs an error as a warning. */
  logFailure(error: unknown, text: string): void {
    logFailure(this.#ctx, error, text);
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
    // Not before the first request, because the tools that the user has approved must run in any case.
    if (this.#endsBetweenSteps && options.cancellable !== false)
      this.#actionSignal?.addEventListener("abort", this.#onInterrupted);
    try {
      const builtIn = { ...options, [BUILT_IN]: true };
      return await this.#ctx.step(name, run, builtIn);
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
