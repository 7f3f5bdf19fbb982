import { MeshError } from "../../../base/api/actor/errors.ts";
import { RESEND_WINDOW_MS } from "../../../base/api/named/client-port.ts";
import type { Requests } from "./requests.ts";
import { receivedError, receivedValue, valueText } from "./values.ts";

/** Leaves a resent call time to reach its agent. */
const RESEND_MS = 0.8 * RESEND_WINDOW_MS;

/** What the calls of one handle have in common. */
export interface Target {
  readonly kind: string;
  readonly key: string;
  /** `kind:key` */
  readonly name: string;
  /** For the server, as JSON text. */
  readonly options: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** The fields of a frame from `kind` to `options`. Throws MESH_UNSUPPORTED_VALUE. */
export function callFields(
  { kind, key, options }: Target,
  action: string,
  args: unknown[],
): string {
  return `${JSON.stringify([kind, key, action]).slice(1, -1)},${valueText(args, "args")},${options}`;
}

/** The error for a request that the server has not answered in time. */
export function timeoutError(what: string, timeoutMs: number): MeshError {
  const text = `${what} was not answered within ${timeoutMs} ms; it may still have run`;
  return new MeshError("MESH_TIMEOUT", text);
}

/** Calls an action. The call is resent after a reconnect, and its agent runs it once. */
export function call(
  requests: Requests,
  target: Target,
  action: string,
  args: unknown[],
  watches: { resumed(agent: string): Promise<unknown> | undefined },
): Promise<unknown> {
  const { connection } = requests;
  const { clock, after } = connection.timing;
  const { name, signal, timeoutMs } = target;
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const fields = callFields(target, action, args);
    const deadlineMs = clock.nowMs() + timeoutMs;
    const cleanUp = (): void => {
      cancelTimer();
      signal?.removeEventListener("abort", onAbort);
    };
    const fail = (error: unknown): void => {
      cleanUp();
      reject(error);
      void requests.cancel(id);
    };
    const onAbort = (): void => fail(signal?.reason);
    const id = requests.add({
      callee: name,
      frame(id, lostMs) {
        if (lostMs !== undefined && connection.elapsedMs - lostMs > RESEND_MS) {
          const text = `the connection was down too long to resend ${action}; it may have run`;
          throw new MeshError("MESH_CALL_UNCERTAIN", text);
        }
        const leftMs = Math.min(Math.max(1, Math.ceil(deadlineMs - clock.nowMs())), 2 ** 31);
        return `["call",${id},${fields},${leftMs},${requests.settled(name)}]`;
      },
      receive(frame) {
        cleanUp();
        requests.remove(id);
        if (frame[0] === "error") return reject(receivedError(frame[2]));
        const value = receivedValue(frame[2]);
        resolve(watches.resumed(name)?.then(() => value) ?? value);
      },
      fail,
    });
    const cancelTimer = after(timeoutMs, () =>
      fail(timeoutError(`${action} of ${name}`, timeoutMs)),
    );
    signal?.addEventListener("abort", onAbort);
  });
}
