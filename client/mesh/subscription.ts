import { InvalidOptionError } from "../../api/actor/errors.ts";
import type { SubscribeOptions, Subscription } from "../../api/named/events.ts";
import type { AnswerFrame, EventFrame } from "../../api/protocol/client-frames.ts";
import { retryDelayMs } from "../reconnector.ts";
import type { Cancel } from "../timers.ts";
import { type Target, timeoutError } from "./call.ts";
import { guarded } from "./guarded.ts";
import type { Request, Requests } from "./requests.ts";
import { receivedError, receivedValue } from "./values.ts";

/** Events of one subscription that may wait for their time. Further ones are a gap. */
const MAX_WAITING = 10_000;

/** A function for each event that the subscriber wants. */
export type Handlers = Readonly<Record<string, ((value: unknown) => unknown) | undefined>>;

/** One subscription, over all connections. */
export class ClientSubscription implements Request {
  /** Resolves when the agent has accepted it. */
  readonly opened: Promise<Subscription>;
  readonly #requests: Requests;
  readonly #channels: Map<number, ClientSubscription>;
  readonly #target: Target;
  readonly #handlers: Handlers;
  readonly #options: SubscribeOptions;
  readonly #id: number;
  readonly #waiting = new Set<Cancel>();
  #opening: { resolve(subscription: Subscription): void; reject(error: unknown): void } | undefined;
  /** The timeout of opening, or the wait before another attempt to resume. */
  #cancelTimer: Cancel;
  /** NaN, which is sent as null, until the agent has accepted it. A field of only numbers is updated in place. */
  #position = Number.NaN;
  #attempt = 0;
  #closing: Promise<void> | undefined;

  /** `channels` has the subscriptions that the current connection has accepted. Throws InvalidOptionError. */
  constructor(
    requests: Requests,
    channels: Map<number, ClientSubscription>,
    target: Target,
    handlers: Handlers,
    options: SubscribeOptions,
  ) {
    const isHandler = (value: unknown): boolean =>
      value === undefined || typeof value === "function";
    if (typeof handlers !== "object" || !handlers || !Object.values(handlers).every(isHandler))
      throw new InvalidOptionError(
        "handlers",
        handlers,
        "an object with a function for each event",
      );
    this.#requests = requests;
    this.#channels = channels;
    this.#target = target;
    this.#handlers = handlers;
    this.#options = options;
    this.opened = new Promise((resolve, reject) => {
      this.#opening = { resolve, reject };
    });
    this.#id = requests.add(this);
    const { name, timeoutMs } = target;
    this.#cancelTimer = requests.connection.timing.after(timeoutMs, () =>
      this.fail(timeoutError(`subscribing to ${name}`, timeoutMs)),
    );
  }

  get resumes(): boolean {
    return this.#opening === undefined;
  }

  frame(id: number): string {
    const { kind, key } = this.#target;
    return JSON.stringify([
      "subscribe",
      id,
      kind,
      key,
      Object.keys(this.#handlers),
      this.#position,
    ]);
  }

  receive(frame: AnswerFrame): void {
    if (frame[0] === "subscribed") {
      this.#cancelTimer();
      this.#position = frame[2];
      this.#attempt = 0;
      this.#channels.set(frame[3], this);
      this.#opening?.resolve({ close: () => this.#close() });
      this.#opening = undefined;
    } else if (frame[0] === "gap") {
      this.#position = frame[2];
      guarded(() => this.#options.onGap?.());
    } else if (frame[0] === "error" && frame[2].retry && !this.#opening) {
      const delayMs = retryDelayMs(this.#requests.connection.timing, ++this.#attempt);
      this.#cancelTimer();
      this.#cancelTimer = this.#requests.retry(this.#id, delayMs);
    } else if (frame[0] === "error") {
      this.#requests.remove(this.#id);
      const error = receivedError(frame[2]);
      if (!this.#opening && !this.#options.onError) console.error(error);
      this.fail(error);
    }
  }

  onEvent(frame: EventFrame): void {
    const run = (): void => guarded(() => this.#handlers[frame[3]]?.(receivedValue(frame[4])));
    this.#position = frame[2];
    if (frame[5] === undefined) run();
    else this.#runAt(frame[5], run);
  }

  #runAt(atMs: number, run: () => void): void {
    const { serverClock } = this.#requests.connection;
    // An overdue event must not overtake one whose timer is about to fire.
    if (this.#waiting.size === 0 && atMs <= serverClock.nowMs()) run();
    else if (this.#waiting.size >= MAX_WAITING) guarded(() => this.#options.onGap?.());
    else if (this.#closing === undefined) {
      const cancel = serverClock.at(atMs, () => {
        this.#waiting.delete(cancel);
        run();
      });
      this.#waiting.add(cancel);
    }
  }

  fail(error: unknown): void {
    void this.#close();
    if (this.#opening) this.#opening.reject(error);
    else if (Object(error).code !== "MESH_CLOSED")
      guarded(() => this.#options.onError?.(error as Error));
  }

  #close(): Promise<void> {
    this.#cancelTimer();
    for (const cancel of this.#waiting) cancel();
    this.#closing ??= this.#requests.cancel(this.#id).then(() => {
      for (const [channel, each] of this.#channels)
        if (each === this) this.#channels.delete(channel);
    });
    return this.#closing;
  }
}
