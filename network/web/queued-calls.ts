/** Limits the calls that one user has waiting at one agent, so that no user can fill its mailbox. */
import type { ClientPort } from "../../api/named/client-port.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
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

/** The waiting calls of one server's users. */
export class QueuedCalls {
  readonly #port: ClientPort;
  readonly #later: Scheduler;
  readonly #limits: ClientLimits;
  readonly #queues = new Map<string, Queue>();

  constructor(port: ClientPort, later: Scheduler, limits: ClientLimits) {
    this.#port = port;
    this.#later = later;
    this.#limits = limits;
  }

  /** Settles like `send`, which it calls at once. Rejects with MESH_CALL_LIMIT. */
  async run(
    owner: string,
    kind: string,
    key: string,
    isOneWay: boolean,
    send: () => unknown,
  ): Promise<unknown> {
    const { maxQueuedCalls } = this.#limits;
    const name = `${owner.length}:${owner}${kind}:${key}`;
    let queue = this.#queues.get(name);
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
      this.#queues.set(name, queue);
    }
    if (queue.awaited + queue.unawaited >= maxQueuedCalls)
      throw limitError(this.#limits, "maxQueuedCalls");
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
      this.#tidy(queue);
    }
    // The other half is for the calls that the client sends meanwhile.
    while (queue.unawaited > maxQueuedCalls / 2) if (!(await this.#drain(queue))) break;
    return undefined;
  }

  #tidy(queue: Queue): void {
    if (queue.unawaited > this.#limits.maxQueuedCalls / 2) void this.#drain(queue);
    else if (queue.unawaited > 0 && queue.draining === undefined)
      queue.cancelCheck ??= this.#later(CHECK_MS, () => this.#drain(queue));
    else if (queue.awaited + queue.unawaited === 0) this.#queues.delete(queue.name);
  }

  #drain(queue: Queue): Promise<boolean> {
    queue.draining ??= new Promise((resolve) => {
      const { kind, key, unawaited } = queue;
      const cancel = this.#later(PATIENCE_MS, () => resolve(false));
      queue.cancelCheck?.();
      queue.cancelCheck = undefined;
      void this.#port.drain(kind, key, this.#limits.maxTimeoutMs).then(() => {
        cancel();
        queue.unawaited -= unawaited;
        queue.draining = undefined;
        this.#tidy(queue);
        resolve(true);
      });
    });
    return queue.draining;
  }
}
