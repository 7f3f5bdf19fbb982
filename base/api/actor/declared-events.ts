/** The types that a fixed agent's `events` give to `ctx.emit` and to its behavior. `unknown` stands for no declaration. */
import type { AnyEvent, EventType, EventValue } from "./event-type.ts";

/** Events by name, each made by `event`. */
export type DeclaredEvents = Readonly<Record<string, EventType>>;

/** The arguments of `ctx.emit`. */
export type EmitOf<Events> = unknown extends Events
  ? AnyEvent
  : { [Name in keyof Events & string]: ArgumentsOf<Name, EventValue<Events[Name]>> }[keyof Events &
      string];

type ArgumentsOf<Name, Value> = undefined extends Value
  ? [name: Name, value?: Value]
  : [name: Name, value: Value];

/** A behavior whose type has its declared events. */
export type WithEvents<Of, Events> = unknown extends Events ? Of : Of & { readonly events: Events };
