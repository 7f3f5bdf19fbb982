import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { SubscribeOptions, Subscription } from "../../../base/api/named/events.ts";
import type { AnswerFrame, EventFrame } from "../../../base/api/protocol/client-frames.ts";
import { retryDelayMs } from "../reconnector.ts";
import type { Cancel } from "../timers.ts";
import { type Target, timeoutError } from "./call.ts";
import { guarded } from "./guarded.ts";
import type { Requests } from "./requests.ts";
import { receivedError, receivedValue } from "./values.ts";

/** Events of one subscription that may wait for their time. Further ones are a gap. */
const MAX_WAITING = 10_000;

/** A function for each event that the subscriber wants. */
export type Handlers = Readonly<Record<string, ((value: unknown) => unknown) | undefined>>;

/** By channel: the receivers of the subscriptions that the current connection has accepted. */
export type Channels = Map<number, (frame: EventFrame) => void>;

/** Keeps a subscription over all connections. Resolves when the agent has accepted it. Throws InvalidOptionError. */
export function subscribe(
  requests: Requests,
  channels: Channels,
  { kind, key, name, timeoutMs }: Target,
  handlers: Handlers,
  options: SubscribeOptions,
): Promise<Subscription> {
  const isHandler = (value: unknown): boolean => value === undefined || typeof value === "function";
  if (typeof handlers !== "object" || !handlers || !Object.values(handlers).every(isHandler))
    throw new InvalidOptionError("handlers", handlers, "an object with a function for each event");
  const { timing, serverClock } = requests.connection;
  const waiting = new Set<Cancel>();
  /** `position` is NaN, which is sent as null, until the agent has accepted. A field of only numbers is updated in place. */
  const progress = { position: Number.NaN, attempt: 0 };
  let opening: { resolve(opened: Subscription): void; reject(error: unknown): void } | undefined;
  let closing: Promise<void> | undefined;
  const opened = new Promise<Subscription>((resolve, reject) => {
    opening = { resolve, reject };
  });
  const request = {
    resumes: false,
    frame: (id: number): string =>
      JSON.stringify(["subscribe", id, kind, key, Object.keys(handlers), progress.position]),
    receive,
    fail,
  };
  const id = requests.add(request);
  /** The timeout of opening, or the wait before another attempt to resume. */
  let cancelTimer = timing.after(timeoutMs, () =>
    fail(timeoutError(`subscribing to ${name}`, timeoutMs)),
  );

  function receive(frame: AnswerFrame): void {
    if (frame[0] === "subscribed") {
      cancelTimer();
      progress.position = frame[2];
      progress.attempt = 0;
      channels.set(frame[3], onEvent);
      opening?.resolve({ close, [Symbol.asyncDispose]: close });
      opening = undefined;
      request.resumes = true;
    } else if (frame[0] === "gap") {
      progress.position = frame[2];
      guarded(() => options.onGap?.());
    } else if (frame[0] === "error" && frame[2].retry && !opening) {
      cancelTimer();
      cancelTimer = requests.retry(id, retryDelayMs(timing, ++progress.attempt));
    } else if (frame[0] === "error") {
      requests.remove(id);
      const error = receivedError(frame[2]);
      if (!opening && !options.onError) console.error(error);
      fail(error);
    }
  }

  function onEvent(frame: EventFrame): void {
    const run = (): void => guarded(() => handlers[frame[3]]?.(receivedValue(frame[4])));
    progress.position = frame[2];
    if (frame[5] === undefined) run();
    else runAt(frame[5], run);
  }

  function runAt(atMs: number, run: () => void): void {
    // An overdue event must not overtake one whose timer is about to fire.
    if (waiting.size === 0 && atMs <= serverClock.nowMs()) run();
    else if (waiting.size >= MAX_WAITING) guarded(() => options.onGap?.());
    else if (closing === undefined) {
      const cancel = serverClock.at(atMs, () => {
        waiting.delete(cancel);
        run();
      });
      waiting.add(cancel);
    }
  }

  function fail(error: unknown): void {
    void close();
    if (opening) opening.reject(error);
    else if (Object(error).code !== "MESH_CLOSED") guarded(() => options.onError?.(error as Error));
  }

  function close(): Promise<void> {
    cancelTimer();
    for (const cancel of waiting) cancel();
    closing ??= requests.cancel(id).then(() => {
      for (const [channel, each] of channels) if (each === onEvent) channels.delete(channel);
    });
    return closing;
  }

  return opened;
}
