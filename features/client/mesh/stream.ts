import type { AnswerFrame, StreamFrame } from "../../../base/api/protocol/client-frames.ts";
import { callFields, type Target, timeoutError } from "./call.ts";
import type { Requests } from "./requests.ts";
import { receivedError, receivedValue } from "./values.ts";

/**
 * Reads a request that must not be sent twice. After a reconnect it is resumed, if the same server still has it.
 * Nothing is sent before the first `next`.
 */
export async function* readStream(
  requests: Requests,
  type: StreamFrame[0],
  target: Target,
  action: string,
  args: unknown[],
  readAhead: number,
): AsyncGenerator<unknown, unknown, void> {
  const { connection } = requests;
  const { kind, signal, timeoutMs } = target;
  signal?.throwIfAborted();
  const fields = callFields(target, action, args);
  const unread: AnswerFrame[] = [];
  let [consumed, received] = [0, 0];
  let failure: { readonly error: unknown } | undefined;
  let wake: (() => void) | undefined;
  const release = (): Promise<void> => {
    cancelTimer();
    signal?.removeEventListener("abort", onAbort);
    return requests.cancel(id);
  };
  const fail = (error: unknown): void => {
    failure = { error };
    void release();
    wake?.();
  };
  const onAbort = (): void => fail(signal?.reason);
  const id = requests.add({
    agent: target.name,
    frame: (id, lostMs) =>
      lostMs === undefined
        ? `["${type}",${id},${fields},${readAhead}]`
        : `["resume",${id},${consumed},${received}]`,
    receive(frame) {
      received++;
      unread.push(frame);
      // The server keeps the last frame until it is told that it has arrived.
      if (frame[0] !== "item") void release();
      wake?.();
    },
    fail,
  });
  // The server times the request itself, for as long as it can be reached.
  const checkOutage = (): void => {
    const leftMs =
      timeoutMs - (connection.welcome ? 0 : connection.elapsedMs - connection.servedMs);
    if (leftMs > 0) cancelTimer = connection.timing.after(Math.ceil(leftMs), checkOutage);
    else fail(timeoutError(`${action} of ${kind}`, timeoutMs));
  };
  let cancelTimer = connection.timing.after(timeoutMs, checkOutage);
  signal?.addEventListener("abort", onAbort);
  try {
    for (;;) {
      if (unread.length === 0 && !failure)
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      signal?.throwIfAborted();
      const frame = unread.shift();
      if (frame === undefined) throw failure?.error;
      if (frame[0] === "error") throw receivedError(frame[2]);
      if (frame[0] === "result") return receivedValue(frame[2]);
      yield receivedValue(frame[2]);
      consumed++;
      if ((unread.at(-1)?.[0] ?? "item") === "item") connection.send(`["read",${id},${consumed}]`);
    }
  } finally {
    await release();
  }
}
