/** An event of a kind or a fixed agent, made by {@link event}. */
export interface EventType<Value = unknown> {
  readonly isEvent: true;
  /** Carries the type, and is never set. */
  readonly value?: Value;
}

/**
 * Declares an event that a kind's actions, or a fixed agent, can emit.
 *
 * @example
 * events: { line: event<{ user: string; text: string }>() }
 */
export function event<Value = void>(): EventType<Value> {
  return { isEvent: true };
}

/** The value that an event carries. */
export type EventValue<Type> = Type extends EventType<infer Value> ? Value : never;

/** The arguments of `ctx.emit` in an agent that declares no `events`. */
export type AnyEvent = [name: string, value?: unknown];
