/** One agent's calls to named agents. */
import { MeshError } from "../../base/api/actor/errors.ts";
import { displayAs, NOT_ACTIONS } from "../../base/api/named/handle-display.ts";
import type { CallFrame, ResultFrame } from "../../base/api/protocol/frames.ts";
import { reviveValues } from "../../base/api/protocol/typed-json.ts";
import { PendingRequests, type Waiter } from "../../base/platform/pending-requests.ts";
import type { AgentOptions, LinkCallOptions } from "./api.ts";
import { fromWire } from "./errors.ts";
import { randomHex } from "./identity.ts";
import type { DeviceInbox, Outlet } from "./inbox.ts";
import { OneWayQueue } from "./one-way-queue.ts";
import { CALL_RULES, checkOptions, NAME_RULES, ONE_WAY_RULES } from "./options.ts";
import type { Cancel } from "./timers.ts";

const TIMEOUT_MS = 30_000;
/** Calls that may be unanswered, besides one-way calls. */
const MAX_PENDING = 10_000;
/** Calls, and their characters, that may be on their way; the others wait in order. */
const [MAX_SENT, MAX_SENT_LENGTH] = [256, 2 ** 20];
/** Takes the space of the fields that a frame gets when it is sent. */
const PLACEHOLDER = "-".repeat(200);

interface Request extends LinkCallOptions, Pick<CallFrame, "during" | "ticket"> {
  /** The frame, without the fields that it gets when it is sent. */
  readonly text: string;
}

interface Call extends Request, Waiter {
  deadlineMs: number;
  cancelTimer?: Cancel;
}

/** Sends calls in order, keeps them over a reconnect, and settles them. */
export class Calls {
  readonly #agent: number;
  readonly #options: AgentOptions;
  readonly #outlet: Outlet;
  readonly #inbox: DeviceInbox;
  /** Makes ids unique among all agents that have had this name in this process. */
  readonly #prefix = `${randomHex(6)}-`;
  readonly #pending = new PendingRequests<Call>();
  readonly #unsent = new Map<number, Call>();
  readonly #sent = new Map<number, Call>();
  #sentLength = 0;
  #awaited = 0;
  #queue: OneWayQueue | undefined;
  #isOnline = false;
  #closed: Error | undefined;

  constructor(agent: number, options: AgentOptions, outlet: Outlet, inbox: DeviceInbox) {
    this.#agent = agent;
    this.#options = options;
    this.#outlet = outlet;
    this.#inbox = inbox;
  }

  /** Made on first use. */
  get queue(): OneWayQueue {
    const { kind, key, queue = {} } = this.#options;
    this.#queue ??= new OneWayQueue(`${kind}:${key}`, queue, this.#outlet, {
      send: (text, ticket) => this.#request({ text, ticket }),
      dropAll: () => {
        // The unsent ones first, or they would take the places of the others.
        for (const [id, { ticket }] of [...this.#unsent, ...this.#sent])
          if (ticket) this.#pending.take(id)?.reject(undefined);
      },
    });
    return this.#queue;
  }

  /** A handle with a method for any action. Throws InvalidOptionError. */
  handle(kind: string, key: string, options: LinkCallOptions & { oneWay?: boolean } = {}): object {
    checkOptions({ kind, key }, NAME_RULES, ["kind", "key"]);
    checkOptions(options, { ...ONE_WAY_RULES, ...(!options?.oneWay && CALL_RULES) });
    const { timeoutMs, signal, oneWay } = options;
    const method = async (action: string, args: unknown[]): Promise<unknown> => {
      signal?.throwIfAborted();
      checkOptions({ action }, NAME_RULES);
      if (this.#closed) throw this.#closed;
      // Encoded now, because the caller may change the arguments while the call waits.
      const text = this.#outlet
        .encode({ id: PLACEHOLDER, type: "call", kind, key, action, args, oneWay } as never)
        .replace(`"id":"${PLACEHOLDER}",`, "");
      if (oneWay) return this.queue.add(text);
      if (this.#awaited >= MAX_PENDING)
        throw new MeshError("MESH_CALL_LIMIT", `${MAX_PENDING} calls are unanswered; await some`);
      return this.#request({ text, timeoutMs, signal, during: this.#inbox.callingId() });
    };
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

  settle(frame: ResultFrame): void {
    if (!frame.id.startsWith(this.#prefix)) return;
    const call = this.#pending.take(Number(frame.id.slice(this.#prefix.length)));
    try {
      if (frame.error !== undefined) throw fromWire(frame.error);
      reviveValues(frame);
      call?.resolve(frame.value);
    } catch (error) {
      call?.reject(error);
    }
  }

  /** The agent has joined. `isResumed`: the mesh remembers its calls, so they can be sent again. */
  online(isResumed: boolean): void {
    for (const [id, call] of this.#sent) {
      if (isResumed || call.ticket) this.#send(id, call);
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
    for (const call of this.#sent.values()) if (!call.timeoutMs) call.cancelTimer?.();
  }

  /** See {@link OneWayQueue.drain}. */
  drain(): Promise<void> | undefined {
    return this.#queue?.drain();
  }

  /** Rejects all calls, and all later ones. Resolves when the queue's store is up to date. */
  close(error: Error): Promise<unknown> | undefined {
    this.#isOnline = false;
    this.#closed = error;
    this.#pending.rejectAll(error);
    return this.#queue?.close();
  }

  #request(request: Request): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const { text, signal, timeoutMs, ticket } = request;
      const onAbort = (): void => this.#pending.take(id)?.reject(signal?.reason);
      const cleanUp = (): void => {
        call.cancelTimer?.();
        signal?.removeEventListener("abort", onAbort);
        if (!ticket) this.#awaited--;
        this.#unsent.delete(id);
        if (!this.#sent.delete(id)) return;
        this.#sentLength -= text.length;
        this.#sendWaiting();
      };
      const call: Call = { ...request, resolve, reject, cleanUp, deadlineMs: 0 };
      const id = this.#pending.add(call);
      if (!ticket) this.#awaited++;
      if (timeoutMs) this.#startTimer(id, call, timeoutMs);
      signal?.addEventListener("abort", onAbort);
      this.#unsent.set(id, call);
      this.#sendWaiting();
    });
  }

  #startTimer(id: number, call: Call, timeoutMs: number): void {
    call.deadlineMs = this.#outlet.clock.nowMs() + timeoutMs;
    call.cancelTimer = this.#outlet.after(timeoutMs, () => {
      const { kind, key, action } = JSON.parse(call.text);
      const text = `${action} of ${kind}:${key} was not answered within ${timeoutMs} ms`;
      this.#pending.take(id)?.reject(new MeshError("MESH_TIMEOUT", text));
    });
  }

  #sendWaiting(): void {
    for (const [id, call] of this.#unsent) {
      const isFull = this.#sent.size >= MAX_SENT || this.#sentLength >= MAX_SENT_LENGTH;
      if (!this.#isOnline || isFull) return;
      this.#unsent.delete(id);
      this.#sent.set(id, call);
      this.#sentLength += call.text.length;
      this.#send(id, call);
    }
  }

  #send(id: number, call: Call): void {
    const { text, ticket } = call;
    if (!call.timeoutMs && !ticket) this.#startTimer(id, call, TIMEOUT_MS);
    const leftMs = Math.max(1, Math.ceil(call.deadlineMs - this.#outlet.clock.nowMs()));
    const during = call.during && this.#inbox.has(call.during) ? call.during : undefined;
    const head = JSON.stringify({
      agent: this.#agent,
      id: this.#prefix + id,
      ...(ticket ? { ticket } : { timeoutMs: leftMs, during }),
    });
    this.#outlet.send(`${head.slice(0, -1)},${text.slice(1)}`);
  }
}
