import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { AgentEvent, ClientPort } from "../../../base/api/named/client-port.ts";
import type { SubscribeOptions, Subscription } from "../../../base/api/named/events.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { unknownEvent } from "../calls/stubs.ts";
import type { MainParts } from "../main.ts";

/** While an event waits for its time T, the wall clock is read this often, ms, because that clock may jump. */
const CLOCK_CHECK_MS = 1000;

type Handlers = Readonly<Record<string, ((value: unknown) => unknown) | undefined>>;

/** `mesh.subscribe`: subscriptions whose handlers run in this process. */
export class LocalSubscriptions {
  readonly #parts: MainParts;
  readonly #listen: ClientPort["listen"];
  readonly #open = new Set<Subscription>();

  constructor(parts: MainParts, listen: ClientPort["listen"]) {
    this.#parts = parts;
    this.#listen = listen;
  }

  async subscribe(
    kind: KindOutline,
    key: string,
    handlers: Handlers,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    check(kind, handlers, options);
    const { main, codec, later, newId } = this.#parts;
    const { clock, log } = main.thread.ports;
    const timers = new Set<() => void>();
    const run = async (handler: () => unknown): Promise<void> => {
      try {
        await handler();
      } catch (error) {
        log.warn(
          { actor: `${kind.name}:${key}`, error: thrownMessage(error, 500) },
          "a subscriber's handler threw",
        );
      }
    };
    const onEvent = (event: AgentEvent): void => {
      if (!Object.hasOwn(handlers, event.name)) return;
      const leftMs = event.atMs === undefined ? 0 : event.atMs - wallNowMs(clock);
      if (leftMs <= 0) return void run(() => handlers[event.name]?.(codec.clone(event.value)));
      const cancel = later(Math.min(leftMs, CLOCK_CHECK_MS), () => {
        timers.delete(cancel);
        onEvent(event);
      });
      timers.add(cancel);
    };
    let closed: Promise<void> | undefined;
    const close = async (): Promise<void> => {
      this.#open.delete(subscription);
      await listening.close();
      for (const cancel of timers) cancel();
    };
    const closeOnce = (): Promise<void> => (closed ??= close());
    const subscription: Subscription = { close: closeOnce, [Symbol.asyncDispose]: closeOnce };
    const onError = (error: Error): void => {
      this.#open.delete(subscription);
      void run(() => options.onError?.(error));
    };
    const onGap = (): unknown => run(() => options.onGap?.());
    const listening = await this.#listen(
      kind.name,
      key,
      { id: newId(), ...("user" in options && { user: options.user }) },
      { onEvent, onGap, onError },
    );
    this.#open.add(subscription);
    return subscription;
  }

  /**
   * Ends every subscription, because no later process could resume them. Call it while the mesh still accepts calls.
   */
  closeAll(): void {
    for (const subscription of this.#open) void subscription.close();
  }
}

function check(kind: KindOutline, handlers: Handlers, options: SubscribeOptions): void {
  if (typeof handlers !== "object" || handlers === null)
    throw new InvalidOptionError("handlers", handlers, "an object with a function for each event");
  if (typeof options !== "object" || options === null)
    throw new InvalidOptionError("options", options, "an object with onGap, onError, user");
  const { user: _, ...callbacks } = options;
  for (const name in handlers)
    if (kind.events?.includes(name) !== true) throw unknownEvent(kind, name);
  for (const name in callbacks)
    if (name !== "onGap" && name !== "onError")
      throw new InvalidOptionError("options", name, "one of onGap, onError, user");
  for (const [name, value] of [...Object.entries(handlers), ...Object.entries(callbacks)])
    if (value !== undefined && typeof value !== "function")
      throw new InvalidOptionError(name, value, "a function");
}
