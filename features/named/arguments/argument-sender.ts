import type { ThreadContext } from "../../../actors/thread/context.ts";
import type { AskOptions } from "../../../base/api/actor/context.ts";
import { MeshError, MeshStoppedError, UndeliverableError } from "../../../base/api/actor/errors.ts";
import { agentOf, type Call } from "../../../base/api/named/call.ts";
import { Deferred, withDeadline } from "../../../base/platform/promises.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import { untilAborted } from "../../../base/platform/until-aborted.ts";
import { digestOf } from "../users.ts";
import { type EncodingThread, largeArgumentsOf, withStoredArguments } from "./argument-size.ts";
import type { ArgumentWriter } from "./argument-store.ts";

/** Maximum bytes of arguments that one thread is writing to the store at a time. */
const MAX_UNSTORED_BYTES = 512 * 1024 * 1024;

type WaitOptions = Pick<AskOptions, "timeoutMs" | "signal">;

/** Sends a message to the coordinator `target`. */
export type SendCall<Options, Result> = (
  target: number,
  call: Call,
  options: Options,
) => Promise<Result>;

/** The dependencies of {@link ArgumentSender}. */
export interface ArgumentSenderParts {
  readonly thread: EncodingThread & Pick<ThreadContext, "ports">;
  readonly writer: ArgumentWriter;
  readonly later: Scheduler;
  newId(): string;
}

/**
 * Sends one thread's calls. A call with large arguments is sent once the store has saved them. Later calls to the same
 * agent wait behind that call; calls to other agents do not.
 *
 * A stop of the mesh first waits for the arguments that are being written, for up to half of its deadline.
 */
export class ArgumentSender {
  readonly #parts: ArgumentSenderParts;
  /** By target agent: a promise that resolves when the latest waiting call to that agent has been sent. */
  readonly #lines = new Map<string, Promise<unknown>>();
  #unstoredBytes = 0;
  #isClosed = false;

  constructor(parts: ArgumentSenderParts) {
    this.#parts = parts;
  }

  /** Settles like `send`. Also rejects with MESH_PAYLOAD_TOO_LARGE, MESH_BUSY, MESH_STORE or MESH_TIMEOUT, and then has sent nothing. */
  send<Options extends WaitOptions, Result>(
    send: SendCall<Options, Result>,
    target: number,
    call: Call,
    options: Options,
    isOneWay = false,
  ): Promise<Result> {
    let bytes: Uint8Array | undefined;
    try {
      bytes = largeArgumentsOf(this.#parts.thread, call);
    } catch (error) {
      return Promise.reject(error);
    }
    if (bytes === undefined && !this.isHolding(call)) return send(target, call, options);
    return this.#sendInOrder(send, target, call, options, bytes, isOneWay);
  }

  /**
   * From now on, a call that would have to wait here rejects with MESH_STOPPED. Resolves when the calls that already
   * wait have been sent. Returns undefined if no call waits.
   */
  close(): Promise<unknown> | undefined {
    this.#isClosed = true;
    return this.#lines.size > 0 ? Promise.all(this.#lines.values()) : undefined;
  }

  /** Whether earlier calls to the same agent as `call` are waiting here. */
  isHolding(call: Call): boolean {
    return this.#lines.size > 0 && this.#lines.has(agentOf(call));
  }

  /** Calls `then` once all earlier calls to the same agent as `call` have been sent. */
  afterHeld(call: Call, then: () => void): void {
    if (this.isHolding(call)) void this.#lines.get(agentOf(call))?.then(then);
    else then();
  }

  /** Keeps arguments in the store while `use` runs. Rejects as {@link send} does. */
  async whileStored<Result>(
    bytes: Uint8Array,
    use: (id: string) => Promise<Result>,
  ): Promise<Result> {
    const id = digestOf(this.#parts.newId());
    try {
      await this.#store(id, bytes, false);
      return await use(id);
    } finally {
      void this.#parts.writer.remove(id);
    }
  }

  async #sendInOrder<Options extends WaitOptions, Result>(
    send: SendCall<Options, Result>,
    target: number,
    call: Call,
    options: Options,
    bytes: Uint8Array | undefined,
    isOneWay: boolean,
  ): Promise<Result> {
    const { thread, writer, newId } = this.#parts;
    const { codec } = thread;
    options.signal?.throwIfAborted();
    if (this.#isClosed) throw new MeshStoppedError();
    const id = bytes && digestOf(newId());
    // A copy, because the caller may change its arguments meanwhile.
    const message = id
      ? withStoredArguments(call, id)
      : codec.decodeOwn(codec.encode(call, "message"));
    const stored = id ? this.#store(id, bytes as Uint8Array, isOneWay) : undefined;
    const agent = agentOf(call);
    const earlier = this.#lines.get(agent);
    const left = new Deferred<void>();
    const line = Promise.all([earlier, left.promise]).then(() => {
      if (this.#lines.get(agent) === line) this.#lines.delete(agent);
    });
    this.#lines.set(agent, line);
    let isTaken = false;
    try {
      const rest = await this.#wait(agent, Promise.all([earlier, stored]), options);
      const sent = send(target, message as Call, rest);
      left.resolve();
      isTaken = isOneWay;
      return await sent;
    } catch (error) {
      // Only these errors prove that the call was not sent. After any other, a one-way call may still run and need its
      // arguments.
      if (error instanceof UndeliverableError || error === options.signal?.reason) isTaken = false;
      throw error;
    } finally {
      left.resolve();
      if (id && !isTaken) void Promise.allSettled([stored]).then(() => writer.remove(id));
    }
  }

  /** Waits for `ready`, and resolves with `options` whose timeout is reduced by the time waited. */
  async #wait<Options extends WaitOptions>(
    agent: string,
    ready: Promise<unknown>,
    options: Options,
  ): Promise<Options> {
    const { thread, later } = this.#parts;
    const { timeoutMs, signal } = options;
    const wanted = untilAborted(ready, signal ? [signal] : []);
    if (timeoutMs === undefined || !(timeoutMs > 0 && Number.isFinite(timeoutMs)))
      return wanted.then(() => options);
    const untilMs = thread.ports.clock.nowMs() + timeoutMs;
    const text = `a call of ${agent} did not run, because the store did not save its or an earlier call's large arguments within ${timeoutMs} ms (timeoutMs); check the store, or raise timeoutMs`;
    await withDeadline(wanted, timeoutMs, () => new MeshError("MESH_TIMEOUT", text), later);
    return { ...options, timeoutMs: Math.max(1, untilMs - thread.ports.clock.nowMs()) };
  }

  async #store(id: string, bytes: Uint8Array, isOneWay: boolean): Promise<void> {
    if (this.#unstoredBytes + bytes.length > MAX_UNSTORED_BYTES) {
      const text = `this call's large arguments (${bytes.length} bytes) would exceed the limit of ${MAX_UNSTORED_BYTES} bytes waiting to be stored; await earlier calls, and retry`;
      throw new MeshError("MESH_BUSY", text);
    }
    this.#unstoredBytes += bytes.length;
    try {
      await this.#parts.writer.put(id, bytes, isOneWay);
    } finally {
      this.#unstoredBytes -= bytes.length;
    }
  }
}
