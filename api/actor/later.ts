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
 * - A rejection is the asker's error, and restarts nothing. After a `tell` it is logged.
 * - The asks that the promise awaits do not block the agent, so they close no cycle.
 * - If the incarnation ends first, the asker gets an error, or times out if the worker has died.
 *   The message is not redelivered, and a warning counts the promises that were open. `mesh.stop()` waits for them until its deadline.
 * - An agent may owe as many answers as its mailbox holds messages. The turn of a further ask lasts until its promise has settled.
 * - The promise's code gets its own message's envelope, deadline and signal from `ctx`. No other turn undoes its sends, events or timers.
 * - Its changes to the state are saved once it has settled and no turn is open. A `durable` agent answers when they are on disk.
 *   If a rollback or a reload has replaced the state that it changed, that agent's asker gets an error with the cause MESH_STATE_REPLACED.
 * - An operation, such as a cascade, needs each agent's outcome. There the turn lasts until the promise has settled.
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
