import type { SchemaInput, SchemaOutput, StandardSchema } from "./standard-schema.ts";

/** A signal of a kind whose value is not validated, made by {@link signal}. */
export interface SignalType<Value = unknown> {
  readonly isSignal: true;
  /** Carries the type, and is never set. */
  readonly value?: Value;
}

/**
 * Declares a signal that a kind's runs can receive, without validating its value. For a value that comes from outside,
 * declare a Standard Schema instead.
 *
 * @example
 * signals: { shipped: signal<{ parcel: string }>(), paid: z.object({ cents: z.number() }) }
 */
export function signal<Value = void>(): SignalType<Value> {
  return { isSignal: true };
}

/** The value that the sender of a signal passes. */
export type SignalInput<Type> = Type extends StandardSchema
  ? SchemaInput<Type>
  : Type extends SignalType<infer Value>
    ? Value
    : never;

/** The value that `ctx.receive` gives for a signal. One that was sent without a value gives `true`. */
export type SignalValue<Type> = Received<
  Type extends StandardSchema ? SchemaOutput<Type> : SignalInput<Type>
>;

type Received<Value> = unknown extends Value ? Value : Value extends void ? true : Value;

/** The signals that a kind declares; any signals if their types are unknown. */
export type DeclaredSignals<Signals> = unknown extends Signals
  ? // biome-ignore lint/suspicious/noExplicitAny: code without types must be able to use values
    Record<string, SignalType<any>>
  : Signals;

/** What `ctx.receive` gives for a list of names. */
export type ReceivedSignal<Signals, Name extends keyof Signals> = {
  [Each in Name]: { readonly name: Each; readonly value: SignalValue<Signals[Each]> };
}[Name];

type SignalArguments<Value> = undefined extends Value ? [value?: Value] : [value: Value];

/** The methods of a handle that send the signals of the kind `Of`. */
export type SignalMethods<Of extends { readonly signals?: unknown }, Sent> = {
  readonly [Name in keyof NonNullable<Of["signals"]>]: (
    ...value: SignalArguments<SignalInput<NonNullable<Of["signals"]>[Name]>>
  ) => Sent;
};

/** Options of `ctx.receive`. */
export interface ReceiveOptions {
  /** After this time, `receive` resolves with undefined, ms. A negative time counts as 0. Default: no limit. */
  readonly timeoutMs?: number | undefined;
}
