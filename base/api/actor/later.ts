import type { RefusalError } from "./refusal.ts";
import type { Answer, Ready, Result } from "./result.ts";

/** Identifies it even when an agent module has imported another copy of this package. */
const BRAND: unique symbol = Symbol.for("mesh-30k.later");

/** What the promise of {@link later} may give: what `receive` may return, or the answer of an ask. */
// biome-ignore lint/suspicious/noConfusingVoidType: an async function without a return statement gives void
export type LaterOutcome = Answer | RefusalError | void;

/** The value that the asker gets when the promise gives `Outcome`. */
type ValueOf<Outcome> =
  Outcome extends Ready<infer Value> ? Value : Outcome extends object ? never : undefined;

/** What {@link later} returns. */
export interface Later {
  readonly [BRAND]: true;
  readonly promise: Promise<LaterOutcome>;
}

/**
 * Return it from `receive` to end the turn and answer later: the agent takes its next message, and the asker gets what the
 * promise gives. The result is only for returning, and has no value of its own.
 *
 * Read `ctx.envelope` and `ctx.signal` in the handler and pass them on, and let a callback or a queued job `tell` its agent.
 *
 * - A rejection is the asker's error, and restarts nothing. After a `tell` it is logged, and a durable message becomes a dead letter.
 * - The asks that the promise awaits do not block the agent, so they close no cycle.
 * - The promise is lost if the agent restarts or stops. A durable message then becomes a dead letter; after a crash it may be redelivered.
 *
 * docs/later.md has its deadlines and limits, and says when its changes to the state are saved.
 *
 * @example
 * const relay = defineAgent({
 *   init: () => ({}),
 *   receive: (_, { to }: { to: string }, ctx) => later(ctx.ask(to, "status")),
 * });
 */
export function later<Outcome extends LaterOutcome>(
  promise: PromiseLike<Outcome>,
): Result<ValueOf<Outcome>>;
export function later(promise: PromiseLike<LaterOutcome>): Later | Result {
  if (typeof promise?.then !== "function")
    throw new TypeError(
      `later: expected a promise, got ${typeof promise}; for a function, call it`,
    );
  const native = Promise.resolve(promise);
  // The turn may fail before the mesh has taken the promise.
  native.catch(() => {});
  return { [BRAND]: true, promise: native };
}

/** Whether a handler's result was made by {@link later}. */
export function isLater(value: unknown): value is Later {
  return typeof value === "object" && value !== null && BRAND in value;
}
