/**
 * Limits the calls that one user has waiting at one agent, so that no user can fill its mailbox.
 *
 * One-way, timed-out and aborted calls count toward `maxQueuedCalls` until they are handled. Once half of that limit
 * is used, one-way calls resolve only as fast as their agent handles them.
 */
import type { ClientPort } from "../../../base/api/named/client-port.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import type { ClientLimits } from "./api.ts";
import { limitError } from "./limits.ts";

/** The delay before the agent is asked whether it has handled a few calls that no client awaits, ms. */
const CHECK_MS = 1000;
/** The longest that one-way calls are slowed to their agent's pace before the limit refuses them, ms. */
const PATIENCE_MS = 10_000;

interface Queue {
  readonly name: string;
  readonly kind: string;
  readonly key: string;
  awaited: number;
  /** One-way calls and those that were given up. They count until the agent has answered a later message. */
  unawaited: number;
  /** Resolves to true when it has, and to false after {@link PATIENCE_MS}. */
  draining: Promise<boolean> | undefined;
  cancelCheck: (() => void) | undefined;
}

/** Settles like `send`, which it calls at once. Rejects with MESH_CALL_LIMIT. */
export type QueueCall = (
  owner: string,
  kind: string,
  key: string,
  isOneWay: boolean,
  send: () => unknown,
) => Promise<unknown>;

/** The waiting calls of one server's users. */
export function queuedCalls(port: ClientPort, later: Scheduler, limits: ClientLimits): QueueCall {
  const queues = new Map<string, Queue>();

  function tidy(queue: Queue): void {
    if (queue.unawaited > limits.maxQueuedCalls / 2) void drain(queue);
    else if (queue.unawaited > 0 && queue.draining === undefined)
      queue.cancelCheck ??= later(CHECK_MS, () => drain(queue));
    else if (queue.awaited + queue.unawaited === 0) queues.delete(queue.name);
  }

  function drain(queue: Queue): Promise<boolean> {
    queue.draining ??= new Promise((resolve) => {
      const { kind, key, unawaited } = queue;
      const cancel = later(PATIENCE_MS, () => resolve(false));
      queue.cancelCheck?.();
      queue.cancelCheck = undefined;
      void port.drain(kind, key, limits.maxTimeoutMs).then(() => {
        cancel();
        queue.unawaited -= unawaited;
        queue.draining = undefined;
        tidy(queue);
        resolve(true);
      });
    });
    return queue.draining;
  }

  return async function run(owner, kind, key, isOneWay, send) {
    const { maxQueuedCalls } = limits;
    const name = `${owner.length}:${owner}${kind}:${key}`;
    let queue = queues.get(name);
    if (queue === undefined) {
      queue = {
        name,
        kind,
        key,
        awaited: 0,
        unawaited: 0,
        draining: undefined,
        cancelCheck: undefined,
      };
      queues.set(name, queue);
    }
    if (queue.awaited + queue.unawaited >= maxQueuedCalls)
      throw limitError(limits, "maxQueuedCalls");
    queue.awaited++;
    try {
      const result = await send();
      if (!isOneWay) return result;
      queue.unawaited++;
    } catch (error) {
      if (Object(error).code === "MESH_TIMEOUT" || Object(error).name === "AbortError")
        queue.unawaited++;
      throw error;
    } finally {
      queue.awaited--;
      tidy(queue);
    }
    // The other half is for the calls that the client sends meanwhile.
    while (queue.unawaited > maxQueuedCalls / 2) if (!(await drain(queue))) break;
    return undefined;
  };
}
