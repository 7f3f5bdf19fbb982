import { AsyncLocalStorage } from "node:async_hooks";
import { InvalidOptionError } from "../base/api/actor/errors.ts";
import { isThenable } from "../base/platform/promises.ts";
import type { Scheduler } from "../base/platform/scheduler.ts";
import type { Link } from "../features/client/api.ts";
import { joinOne, type Runtime } from "../features/client/gateway.ts";
import type { MeshClient } from "../features/client/mesh/api.ts";
import { openClient } from "../features/client/mesh/client.ts";
import { connectRules } from "../features/client/mesh/options.ts";
import { checkOptions } from "../features/client/options.ts";
import type { Timing } from "../features/client/timers.ts";
import type { Transport } from "../features/client/transport.ts";
import { Access } from "../features/network/web/access.ts";
import type { ClientPolicy } from "../features/network/web/api.ts";
import { ClientEndpoint } from "../features/network/web/endpoint.ts";
import { type DrivenPorts, drivenMesh } from "./driven-mesh.ts";
import { checkDuration } from "./options.ts";
import { SeededRandom } from "./simulator/random.ts";
import type { TestClientOptions, TestDeviceOptions, TestLinkOptions } from "./test-mesh-api.ts";
import { type Accept, VirtualLink } from "./virtual-link.ts";
import type { Machine, VirtualProcess } from "./virtual-process.ts";

/** A first connection outlasts the crashes of random faults. */
const CONNECT_TIMEOUT_MS = 60_000;

const handlerScope: NonNullable<Runtime["handlerScope"]> = new AsyncLocalStorage();

/** The clients and devices of a test mesh. They run the real protocols, and outlast its processes. */
export class TestNetwork {
  readonly #machine: Machine;
  readonly #policy: ClientPolicy<unknown>;
  readonly #process: () => VirtualProcess;
  readonly #driven: DrivenPorts;
  readonly #later: Scheduler;
  readonly #links = new Set<VirtualLink>();
  readonly #peers = new Set<MeshClient | Link>();
  /** The users that `connect` was given, by a token made for each. */
  readonly #users = new Map<string | undefined, unknown>();
  readonly #keyStore = new Map<string, string>();
  /** A key for each wait that virtual time cannot end: a signature, a hook or a device's handler. */
  readonly outsideWaits: Set<string> = new Set();
  #endpoint: ClientEndpoint | undefined;
  #count = 0;

  constructor(
    machine: Machine,
    policy: Partial<ClientPolicy<unknown>>,
    process: () => VirtualProcess,
    driven: DrivenPorts,
  ) {
    this.#machine = machine;
    this.#process = process;
    this.#driven = driven;
    this.#later = machine.time.later;
    this.#policy = this.#watched({
      allow: () => true,
      ...policy,
      authenticate: (given) => this.#users.get(given.token) ?? policy.authenticate?.(given),
    } satisfies ClientPolicy<unknown>);
  }

  /** Whether no frame is on its way. */
  get isIdle(): boolean {
    return [...this.#links].every(({ travelling }) => travelling === 0);
  }

  /** See `TestLinks.connect`. */
  connect(given: TestClientOptions): Promise<object> {
    const { user, headers = {}, latencyMs: _, clockOffsetMs: __, ...options } = given;
    const accept: Accept = ({ send, close }) => {
      const write = ({ text }: { text: string }): void => send(text);
      const whenSent = (then: () => void): void => void this.#later(0, then);
      return this.#clientEndpoint().open(
        { write, whenSent, end: close, bufferedBytes: 0 },
        headers,
      );
    };
    return this.#open(given, accept, (transport, timing) => {
      checkOptions(options, connectRules());
      this.#clientEndpoint();
      const secret = this.#count.toString(16).padStart(32, "0");
      if (options.token === undefined && given.headers === undefined) {
        this.#users.set(secret, user ?? { id: `user-${this.#users.size + 1}` });
        options.token = secret;
      } else if (user !== undefined)
        throw new InvalidOptionError("user", user, "either a user, or a token or headers");
      const all = { connectTimeoutMs: CONNECT_TIMEOUT_MS, ...options };
      return openClient(
        { ...all, token: this.#watched(options.token) },
        { transport, timing, secret },
      );
    });
  }

  /** See `TestLinks.join`. */
  join(given: TestDeviceOptions): Promise<object> {
    const { latencyMs: _, clockOffsetMs: __, actions, receive, act, ...options } = given;
    const accept: Accept = (peer) => {
      const transport = { ...peer, bufferedBytes: 0, pause() {}, resume() {} };
      const connection = this.#process().devices?.endpoint.open(transport);
      return {
        receive: (frame) => connection?.receive(Buffer.from(frame as string)),
        closed: () => connection?.closed(),
      };
    };
    return this.#open(given, accept, (link, { clock, ...timing }) => {
      const kind = this.#process().devices?.kinds.get(options.kind);
      if (kind === undefined)
        throw new InvalidOptionError("kind", options.kind, "one of the remoteKinds of testMesh");
      const wait = `signature ${this.#count}`;
      const all = {
        joinToken: kind.joinToken,
        keyStore: this.#keyStore,
        connectTimeoutMs: CONNECT_TIMEOUT_MS,
        ...options,
        ...(this.#watched({ actions, receive, act }) as object),
        transport: this.#signing(link, wait),
        clock,
      };
      this.outsideWaits.add(wait);
      return joinOne(all, { timing, handlerScope } as Runtime).finally(() =>
        this.outsideWaits.delete(wait),
      );
    });
  }

  /** The mesh begins to stop. */
  stop(): void {
    this.#endpoint?.stop();
  }

  /** The process has ended. */
  reset(): void {
    this.#endpoint = undefined;
    for (const link of this.#links) link.reset(false);
  }

  /** No process follows, so reconnecting would never end. */
  close(): void {
    for (const peer of this.#peers) void peer.close();
  }

  #open(
    { latencyMs = 0, clockOffsetMs = 0 }: TestLinkOptions,
    accept: Accept,
    start: (link: Transport, timing: Timing) => Promise<MeshClient | Link>,
  ): Promise<object> {
    const { time, settings } = this.#machine;
    const open = async (): Promise<object> => {
      checkDuration("latencyMs", latencyMs);
      if (!Number.isFinite(clockOffsetMs))
        throw new InvalidOptionError("clockOffsetMs", clockOffsetMs, "a number of ms");
      const link = new VirtualLink(this.#later, latencyMs, (peer) =>
        ["running", "frozen"].includes(this.#process().main.state) ? accept(peer) : undefined,
      );
      this.#links.add(link);
      const random = new SeededRandom(settings.seed, `link ${++this.#count}`);
      const clock = { nowMs: () => time.currentMs + clockOffsetMs };
      const peer = await start(link, { clock, after: this.#later, random: () => random.next() });
      this.#peers.add(peer);
      void peer.closed.then(() => this.#links.delete(link) && this.#peers.delete(peer));
      const closed = this.#driven.calls.watch(peer.closed);
      const cut = (): void => {
        link.cut();
        this.#driven.wake();
      };
      const own = { cut, restore: () => link.restore(), closed };
      return drivenMesh(own, () => peer, this.#driven);
    };
    return this.#driven.calls.watch(open());
  }

  #clientEndpoint(): ClientEndpoint {
    if (this.#endpoint !== undefined) return this.#endpoint;
    const { named, later } = this.#process();
    if (named === undefined) throw new InvalidOptionError("kinds", named, "kinds, for clients");
    const access = new Access({ named, later, clock: this.#machine.time }, this.#policy);
    this.#endpoint = new ClientEndpoint(access, queueMicrotask);
    return this.#endpoint;
  }

  /** Stops the clock while a device signs its join, which takes real time. */
  #signing(link: Transport, wait: string): Transport {
    const waits = this.outsideWaits;
    const connect: Transport["connect"] = (events) => {
      waits.delete(wait);
      const channel = link.connect({
        ...events,
        frame(text) {
          if (/"type":"welcome"|"reason":"stale-ticket"/.test(text)) waits.add(wait);
          events.frame(text);
        },
      });
      return {
        send(frame) {
          if (typeof frame === "string" && frame.includes('"type":"join"')) waits.delete(wait);
          channel.send(frame);
        },
        close(isLeaving) {
          waits.delete(wait);
          channel.close(isLeaving);
        },
      };
    };
    return { name: link.name, connect };
  }

  /** A copy whose functions stop the clock while their promises are pending, as an agent's handlers do. */
  #watched<T>(value: T): T {
    if (typeof value === "object" && value !== null)
      return Object.fromEntries(
        Object.entries(value).map(([name, it]) => [name, this.#watched(it)]),
      ) as T;
    if (typeof value !== "function") return value;
    const begin = (): (() => unknown) => {
      const wait = `handler ${++this.#count}`;
      this.outsideWaits.add(wait);
      return () => this.outsideWaits.delete(wait);
    };
    return function (this: unknown, ...args: unknown[]): unknown {
      const result = value.apply(this, args);
      return isThenable(result) ? Promise.resolve(result).finally(begin()) : result;
    } as T;
  }
}
