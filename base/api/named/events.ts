// Kept in the declarations: they use AsyncDisposable, which the default libraries of tsc lack.
/// <reference lib="esnext.disposable" preserve="true" />

import type { EventValue } from "../actor/event-type.ts";
import type { KindAt, KindName, UntypedKinds } from "./handle.ts";

/** A function for each event of the kind `Of` that the subscriber wants. */
export type EventHandlers<Of> = Of extends { readonly events?: infer Events }
  ? unknown extends Events
    ? // biome-ignore lint/suspicious/noExplicitAny: subscribers without types must be able to use values
      Readonly<Record<string, (value: any) => unknown>>
    : { readonly [Name in keyof Events]?: (value: EventValue<Events[Name]>) => unknown }
  : never;

/** Options of `subscribe`. */
export interface SubscribeOptions {
  /** Called when events were missed. The subscription continues, so read the agent's state again here. */
  readonly onGap?: () => unknown;
  /** Called when the subscription has ended without `close`, because the agent was destroyed or has refused the user. */
  readonly onError?: (error: Error) => unknown;
  /** Server only: subscribes as this user, as the option `user` of `get` does. */
  readonly user?: unknown;
}

/** An open subscription to the events of one agent. `await using` closes it. */
export interface Subscription extends AsyncDisposable {
  /**
   * Ends the subscription. Resolves when `onUnsubscribe` has run, or the agent proved unreachable. The handlers get all
   * events up to then. It waits at most 2 s for a run that sleeps, or awaits a signal or a child; the hook then runs later.
   */
  close(): Promise<void>;
}

/** Access to the events of named agents. */
export interface EventAccess<Kinds = UntypedKinds> {
  /**
   * Runs the kind's `onSubscribe`, and from then on calls `handlers` with the agent's events, in order. Rejects with
   * what `onSubscribe` threw, MESH_FORBIDDEN, MESH_UNKNOWN_KIND, MESH_UNKNOWN_EVENT or MESH_SUBSCRIBER_LIMIT.
   *
   * @example
   * const subscription = await client.subscribe("order", "o-17", { changed: (status) => show(status) });
   */
  subscribe<Name extends KindName<Kinds>>(
    kind: Name,
    key: string,
    handlers: EventHandlers<KindAt<Kinds, Name>>,
    options?: SubscribeOptions,
  ): Promise<Subscription>;
}
