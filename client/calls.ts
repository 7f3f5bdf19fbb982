/** One agent's calls to named agents. */
import { MeshError } from "../api/actor/errors.ts";
import { displayAs, NOT_ACTIONS } from "../api/named/handle-display.ts";
import { PendingRequests, type Waiter } from "../platform/pending-requests.ts";
import type { CallFrame, ResultFrame } from "../protocol/frames.ts";
import type { LinkCallOptions } from "./api.ts";
import { fromWire } from "./errors.ts";
import type { Outlet } from "./inbox.ts";
import { CALL_RULES, checkOptions, NAME_RULES } from "./options.ts";

const TIMEOUT_MS = 30_000;
/** Calls that may be unanswered. */
const MAX_PENDING = 10_000;
/** Calls that may be on their way; the others wait in order. */
const MAX_SENT = 256;

interface Call extends Waiter {
  readonly frame: Omit<CallFrame, "id">;
  readonly deadlineMs: number;
}

/** Sends calls in order, keeps them over a reconnect, and settles them. */
export class Calls {
  readonly #agent: number;
  readonly #outlet: Outlet;
  /** Makes ids unique among all agents that have had this name in this process. */
  readonly #prefix: string;
  readonly #pending = new PendingRequests<Call>();
  readonly #unsent = new Set<number>();
  readonly #sent = new Set<number>();
  #isOnline = false;
  #closed: Error | undefined;

  constructor(agent: number, prefix: string, outlet: Outlet) {
    this.#agent = agent;
    this.#prefix = prefix;
    this.#outlet = outlet;
  }

  /** A handle with a method for any action. Throws InvalidOptionError. */
  handle(kind: string, key: string, options: LinkCallOptions = {}): object {
    checkOptions({ kind, key }, NAME_RULES, ["kind", "key"]);
    checkOptions(options, CALL_RULES);
    const { timeoutMs = TIMEOUT_MS, signal } = options;
    const method = (action: string, args: unknown[]): Promise<unknown> =>
      this.#call({ type: "call", agent: this.#agent, kind, key, action, args, timeoutMs }, signal);
    const display = displayAs(
      {},
      () => `${kind}:${key}`,
      (_, args) => method("toJSON", args),
    );
    return new Proxy(display, {
      get: (_, action) =>
        typeof action === "string" && !NOT_ACTIONS.includes(action)
          ? (...args: unknown[]) => method(action, args)
          : Reflect.get(display, action),
    });
  }

  settle({ id, value, error }: ResultFrame): void {
    if (!id.startsWith(this.#prefix)) return;
    const call = this.#pending.take(Number(id.slice(this.#prefix.length)));
    if (error === undefined) call?.resolve(value);
    else call?.reject(fromWire(error));
  }

  /** The agent has joined. `isResumed`: the mesh remembers its calls, so they can be sent again. */
  online(isResumed: boolean): void {
    for (const id of [...this.#sent]) {
      if (isResumed) this.#send(id);
      else {
        const text = "the mesh restarted before it answered; the action may or may not have run";
        this.#pending.take(id)?.reject(new MeshError("MESH_CALL_UNCERTAIN", text));
      }
    }
    this.#isOnline = true;
    this.#sendWaiting();
  }

  offline(): void {
    this.#isOnline = false;
  }

  /** Rejects all calls, and all later ones. */
  close(error: Error): void {
    this.#isOnline = false;
    this.#closed = error;
    this.#pending.rejectAll(error);
  }

  #call(call: Call["frame"], signal: AbortSignal | undefined): Promise<unknown> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      checkOptions({ action: call.action }, NAME_RULES);
      if (this.#closed) throw this.#closed;
      if (this.#pending.size >= MAX_PENDING)
        throw new MeshError("MESH_CALL_LIMIT", `${MAX_PENDING} calls are unanswered; await some`);
      // A copy, because the caller may change the arguments while the call waits.
      const frame = JSON.parse(this.#outlet.encode({ ...call, id: "" }));
      const { kind, key, action, timeoutMs = TIMEOUT_MS } = call;
      const onAbort = (): void => this.#pending.take(id)?.reject(signal?.reason);
      const cancelTimer = this.#outlet.after(timeoutMs, () => {
        const text = `${action} of ${kind}:${key} was not answered within ${timeoutMs} ms`;
        this.#pending.take(id)?.reject(new MeshError("MESH_TIMEOUT", text));
      });
      const cleanUp = (): void => {
        cancelTimer();
        signal?.removeEventListener("abort", onAbort);
        this.#unsent.delete(id);
        if (this.#sent.delete(id)) this.#sendWaiting();
      };
      const deadlineMs = this.#outlet.clock.nowMs() + timeoutMs;
      const id = this.#pending.add({ resolve, reject, cleanUp, frame, deadlineMs });
      signal?.addEventListener("abort", onAbort);
      this.#unsent.add(id);
      this.#sendWaiting();
    });
  }

  #sendWaiting(): void {
    for (const id of this.#unsent) {
      if (!this.#isOnline || this.#sent.size >= MAX_SENT) return;
      this.#unsent.delete(id);
      this.#sent.add(id);
      this.#send(id);
    }
  }

  #send(id: number): void {
    const { frame, deadlineMs } = this.#pending.get(id) as Call;
    const timeoutMs = Math.max(1, Math.ceil(deadlineMs - this.#outlet.clock.nowMs()));
    try {
      this.#outlet.send(this.#outlet.encode({ ...frame, id: this.#prefix + id, timeoutMs }));
    } catch (error) {
      this.#pending.take(id)?.reject(error);
    }
  }
}
