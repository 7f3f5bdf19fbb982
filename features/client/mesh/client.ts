/** The object that `connectMesh` resolves to. */

import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import { plainOptions } from "../../../base/api/actor/known-options.ts";
import type { SubscribeOptions, Subscription } from "../../../base/api/named/events.ts";
import type { CallOptions } from "../../../base/api/named/handle.ts";
import type { WatchOptions } from "../../../base/api/named/watches.ts";
import {
  type ClientWelcome,
  MAX_READ_AHEAD,
  type StreamFrame,
} from "../../../base/api/protocol/client-frames.ts";
import type { LinkStatus } from "../api.ts";
import { CALL_RULES, checkOptions } from "../options.ts";
import type { ConnectOptions, MeshClient } from "./api.ts";
import { call, type Target } from "./call.ts";
import { type ConnectionPorts, MeshConnection } from "./connection.ts";
import { FrameOrder } from "./frame-order.ts";
import { guarded } from "./guarded.ts";
import { SUBSCRIBE_RULES, splitFindOptions, WATCH_RULES } from "./options.ts";
import { proxyHandle } from "./proxy-handle.ts";
import { Requests } from "./requests.ts";
import { readStream } from "./stream.ts";
import { type Channels, type Handlers, subscribe } from "./subscription.ts";
import { valueText } from "./values.ts";
import { ClientWatches } from "./watches.ts";

const CONNECT_TIMEOUT_MS = 3_000;

/** Connects with options that have been checked. */
export function openClient(options: ConnectOptions, ports: ConnectionPorts): Promise<MeshClient> {
  return new Promise((resolve, reject) => {
    options.signal?.throwIfAborted();
    const client: MeshClient = new Client(options, ports, () => resolve(client));
    void client.closed.then((error) => reject(error ?? options.signal?.reason));
  });
}

class Client implements MeshClient {
  status: LinkStatus = "offline";
  readonly closed: Promise<Error | undefined>;
  readonly #options: ConnectOptions;
  readonly #connection: MeshConnection;
  readonly #requests: Requests;
  readonly #watches: ClientWatches;
  readonly #channels: Channels = new Map();
  readonly #onAbort = (): unknown => this.close();
  /** Of the last connection. The application gets the client only once there is one. */
  #welcome!: ClientWelcome;
  #onClosed!: (error: Error | undefined) => void;

  constructor(options: ConnectOptions, ports: ConnectionPorts, onWelcome: () => void) {
    this.#options = options;
    this.closed = new Promise((resolve) => {
      this.#onClosed = resolve;
    });
    const order = new FrameOrder(ports.timing, (frame) => {
      if (frame[0] === "event") this.#channels.get(frame[1])?.(frame);
      else this.#requests.receive(frame);
    });
    this.#connection = new MeshConnection(ports, options.token, {
      welcome: (welcome) => {
        this.#welcome = welcome;
        this.#requests.online();
        this.#setStatus("online");
        onWelcome();
      },
      frame: (frame) => order.push(frame),
      lost: (error, isFinal) => {
        order.flush();
        this.#watches.offline();
        this.#channels.clear();
        this.#requests.offline();
        if (isFinal) this.#end(error);
        else this.#setStatus("offline", error);
      },
    });
    this.#requests = new Requests(this.#connection);
    this.#watches = new ClientWatches(this.#requests);
    options.signal?.addEventListener("abort", this.#onAbort);
    this.#connection.start(options.connectTimeoutMs ?? CONNECT_TIMEOUT_MS);
  }

  get wallMs(): number {
    return this.#connection.serverClock.nowMs();
  }

  get(kind: string, key: string, options?: object): never {
    const target = this.#target(kind, key, options);
    return proxyHandle(target.name, (action, args) => {
      const { streams, remoteKinds } = this.#welcome;
      // No device remembers a call, so it must not be sent twice.
      if (remoteKinds.includes(kind)) return resultOf(this.#read("device", target, action, args));
      if (streams.includes(`${kind}:${action}`)) return this.#read("stream", target, action, args);
      return call(this.#requests, target, action, args, this.#watches);
    });
  }

  all(kind: string, options?: object): never {
    const target = this.#target(kind, "", options);
    return proxyHandle(`${kind}:*`, (action, args) =>
      resultOf(this.#read("all", target, action, args)),
    );
  }

  find(kind: string, where?: object, options?: object): never {
    return this.#read("find", this.#target(kind, "", options), "find", [where]) as never;
  }

  async subscribe(
    kind: string,
    key: string,
    handlers: object,
    options: SubscribeOptions = {},
  ): Promise<Subscription> {
    checkOptions(options, SUBSCRIBE_RULES);
    const target = this.#target(kind, key, undefined);
    return subscribe(this.#requests, this.#channels, target, handlers as Handlers, options);
  }

  watch(kind: string, key: string, given: WatchOptions = {}): never {
    const options = checkOptions(given, WATCH_RULES);
    const { timeoutMs = this.#welcome.timeoutMs } = options;
    const target = { ...this.#target(kind, key, undefined), timeoutMs };
    return proxyHandle(target.name, (read, args) =>
      this.#watches.open(target, read, args, options),
    );
  }

  async watchFind(kind: string, where?: object, options: object = {}): Promise<never> {
    // On the wire, null means no conditions, which would list every agent.
    if (where === null) throw new InvalidOptionError("where", where, "an object");
    const [list, own] = splitFindOptions(options);
    const { timeoutMs = this.#welcome.timeoutMs } = own;
    const target = { ...this.#target(kind, "", list as object), timeoutMs };
    return this.#watches.find(target, where, own) as Promise<never>;
  }

  async close(): Promise<void> {
    this.#end(undefined);
    await this.closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #read(type: StreamFrame[0], target: Target, action: string, args: unknown[]): AsyncGenerator {
    // A query changes nothing, so no match is lost by reading ahead.
    const { readAhead = type === "find" ? MAX_READ_AHEAD : 0 } = this.#options;
    return readStream(this.#requests, type, target, action, args, readAhead);
  }

  /** Checks what the client itself uses, or what would make the server close the connection. */
  #target(kind: string, key: string, call: CallOptions | undefined): Target {
    const given = plainOptions(call);
    if (typeof kind !== "string") throw new InvalidOptionError("kind", kind, "a string");
    if (typeof key !== "string") throw new InvalidOptionError("key", key, "a string");
    const { timeoutMs = this.#welcome.timeoutMs, signal } = given ?? {};
    const name = `${kind}:${key}`;
    if (given === undefined) return { kind, key, name, options: "null", timeoutMs, signal };
    if (Object(given) !== given) throw new InvalidOptionError("options", given, "an object");
    checkOptions({ timeoutMs, signal }, CALL_RULES);
    const options = valueText(signal ? { ...given, signal: true } : given, "options");
    return { kind, key, name, options, timeoutMs, signal };
  }

  #setStatus(status: LinkStatus, error?: Error): void {
    if (status === this.status) return;
    this.status = status;
    guarded(() => this.#options.onStatus?.(status, error));
  }

  #end(error: Error | undefined): void {
    if (this.status === "closed") return;
    const { signal, onStatus } = this.#options;
    signal?.removeEventListener("abort", this.#onAbort);
    void this.#connection.stop().then(() => this.#onClosed(error));
    this.#setStatus("closed", error);
    this.#requests.close(error ?? new MeshError("MESH_CLOSED", "the client has been closed"));
    if (error && this.#welcome && !onStatus) console.error(error);
  }
}

async function resultOf(stream: AsyncGenerator): Promise<unknown> {
  return (await stream.next()).value;
}
