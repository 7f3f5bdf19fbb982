import { setMaxListeners } from "node:events";

/** A signal, and a function that aborts it and removes its listeners from its sources. */
export interface LinkedSignal {
  readonly signal: AbortSignal;
  cancel(reason?: unknown): void;
}

/**
 * A signal that aborts when any of `sources` does, or when `cancel` is called. With `AbortSignal.any`, a long-lived
 * source would keep its links until a garbage collection.
 */
export function linked(sources: readonly (AbortSignal | undefined)[]): LinkedSignal {
  const controller = new AbortController();
  const onAbort = ({ target }: Event): void => controller.abort((target as AbortSignal).reason);
  for (const source of sources) source?.throwIfAborted();
  // Each running tool and request adds a listener, and Node warns from the eleventh.
  setMaxListeners(0, controller.signal, ...sources.filter((source) => source !== undefined));
  for (const source of sources) source?.addEventListener("abort", onAbort);
  return {
    signal: controller.signal,
    cancel(reason) {
      for (const source of sources) source?.removeEventListener("abort", onAbort);
      controller.abort(reason);
    },
  };
}
