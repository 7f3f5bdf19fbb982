/** One joined agent: it proves its key on each connection, and passes frames to its inbox and its calls. */
import { MeshError } from "../../base/api/actor/errors.ts";
import {
  type DeviceFrame,
  type JoinedFrame,
  proofText,
  type RefusedFrame,
  type WelcomeFrame,
} from "../../base/api/protocol/frames.ts";
import type { HeartbeatRecord } from "../../base/api/protocol/heartbeat.ts";
import type { AgentOptions, Link, LinkStatus } from "./api.ts";
import { Calls } from "./calls.ts";
import type { AgentFrame, HubConnection } from "./connection.ts";
import { refusalError } from "./errors.ts";
import type { HandlerScope } from "./handler-scope.ts";
import { Identity } from "./identity.ts";
import { DeviceInbox, type Outlet } from "./inbox.ts";
import type { KeyStore } from "./key-store.ts";
import { retryDelayMs } from "./reconnector.ts";
import type { Cancel } from "./timers.ts";

/** Microtasks within which the caller of `joinMesh` has its link, also through an async function of its own. */
const RESOLVE_TICKS = 2;

/** What the agents of one gateway share. */
export interface AgentHost {
  readonly connection: HubConnection;
  readonly keyStore: KeyStore;
  readonly scope: HandlerScope;
  readonly joinToken: string | undefined;
  /** Runs work on keys, a few at a time, and in order for one agent. */
  enqueue(agent: number, work: () => Promise<void>): Promise<void>;
  /** Forgets a closed agent, and resolves when the mesh has been told. */
  remove(agent: Agent): Promise<void>;
}

/** An agent from its first join until it closes. */
export class Agent {
  /** Its number on the connection. */
  readonly number: number;
  readonly address: string;
  /** Resolves at the first join, and rejects if the agent closes before. */
  readonly joined: Promise<Link>;
  status: LinkStatus = "offline";
  readonly #options: AgentOptions;
  readonly #host: AgentHost;
  readonly #identity: Identity;
  readonly #inbox: DeviceInbox;
  readonly #calls: Calls;
  readonly #onAbort = (): void => void this.close(this.#options.signal?.reason, true);
  #first: { resolve(link: Link): void; reject(error: unknown): void } | undefined;
  #onClosed: ((error: Error | undefined) => void) | undefined;
  #capabilities: readonly string[] = [];
  #ticket: string | undefined;
  /** The connection on which it has begun to join. */
  #joiningOn: WelcomeFrame | undefined;
  /** Frames that came with the first `joined`. Their handlers may use the link, which its caller does not have yet. */
  #early: AgentFrame[] | undefined;
  #hasSwitchedKey = false;
  #attempt = 0;
  #cancelRetry: Cancel | undefined;

  constructor(number: number, options: AgentOptions, host: AgentHost) {
    const { connection } = host;
    this.number = number;
    this.address = `${options.kind}:${options.key}`;
    this.#options = options;
    this.#host = host;
    this.#identity = new Identity(this.address, host.keyStore);
    const outlet: Outlet = {
      ...connection.timing,
      sleeps: connection.sleeps,
      scope: host.scope,
      encode: (frame) => connection.encode(frame),
      send: (text) => this.status === "online" && connection.send(text),
    };
    this.#inbox = new DeviceInbox(options, outlet);
    this.#calls = new Calls(number, options, outlet, this.#inbox);
    this.joined = new Promise((resolve, reject) => {
      this.#first = { resolve, reject };
    });
    options.signal?.addEventListener("abort", this.#onAbort);
    // The key comes first: its first use takes long enough to disturb the clock's measurement.
    this.#withKey(async () => {
      await this.#identity.load();
      if (options.queue?.store) await this.#calls.queue.load();
      if (this.status === "closed") return;
      connection.start();
      this.join();
    });
  }

  /** Joins on the open connection, if there is one. */
  join(): void {
    const { connection, joinToken: sharedToken } = this.#host;
    const { welcome } = connection;
    if (!welcome || welcome === this.#joiningOn || this.#identity.publicKey === "") return;
    this.#joiningOn = welcome;
    const { kind, key, capabilities, tags, joinToken = sharedToken } = this.#options;
    const frame = { type: "join", agent: this.number, kind, key, capabilities } as const;
    const ticket = this.#ticket;
    this.#ticket = undefined;
    if (ticket !== undefined) this.#send(welcome, { ...frame, ticket });
    else
      this.#withKey(async () => {
        if (welcome !== connection.welcome) return;
        const proof = await this.#identity.prove(proofText(welcome.challenge, kind, key));
        this.#send(welcome, { ...frame, ...proof, tags, joinToken: joinToken || undefined });
      });
  }

  onFrame(frame: AgentFrame): void {
    if (this.#early) this.#early.push(frame);
    else if (frame.type === "message") this.#inbox.deliver(frame);
    else if (frame.type === "cancel") this.#inbox.cancel(frame.id);
    else if (frame.type === "result") this.#calls.settle(frame);
    else if (frame.type === "joined") this.#onJoined(frame);
    else if (frame.type === "refused") this.#onRefused(frame);
    else if (frame.type === "rotate") this.#rotate();
    else if (frame.type === "rekeyed")
      this.#inBackground(async () => {
        await this.#identity.switchKey();
        await this.#identity.commit();
      });
  }

  /** The connection is lost, or the mesh has refused the agent for now. */
  offline(error: Error): void {
    this.#cancelRetry?.();
    this.#joiningOn = undefined;
    this.#calls.offline();
    // Until the first join, each failed attempt is reported, because nothing else shows why it takes so long.
    if (this.status === "online" || this.#first) this.#report("offline", error);
  }

  profile(): HeartbeatRecord {
    return this.#inbox.profile(this.number);
  }

  /** Ends the agent. `isWanted`: the device asked for it, so `error` only rejects a first join. */
  async close(error?: Error, isWanted: boolean = error === undefined): Promise<void> {
    if (this.status === "closed") return;
    const closed = new MeshError("MESH_LINK_CLOSED", `the link of ${this.address} is closed`);
    const failure = isWanted ? undefined : error;
    this.#inbox.flush();
    if (isWanted && this.status === "online")
      this.#send(this.#joiningOn, { type: "leave", agent: this.number });
    this.#options.signal?.removeEventListener("abort", this.#onAbort);
    this.#cancelRetry?.();
    this.#report("closed", failure);
    this.#inbox.close();
    const stored = this.#calls.close(failure ?? closed);
    const removed = this.#host.remove(this);
    if (this.#first) this.#first.reject(error ?? closed);
    else if (failure && !this.#options.onStatus) console.error(`mesh-30k: ${failure.message}`);
    this.#onClosed?.(failure);
    await Promise.all([removed, stored]);
  }

  /** Closes at the device's wish, after the one-way calls that can still be sent. */
  async leave(): Promise<void> {
    const drained = this.status === "online" && this.#calls.drain();
    if (drained) await drained;
    await this.close();
  }

  #onJoined({ capabilities, ticket, resumed }: JoinedFrame): void {
    this.#capabilities = capabilities;
    this.#ticket = ticket;
    this.#attempt = 0;
    if (this.#hasSwitchedKey) this.#inBackground(() => this.#identity.commit());
    this.#hasSwitchedKey = false;
    this.#first?.resolve(this.#link());
    if (this.#first) queueMicrotask(() => this.#releaseEarly());
    this.#early = this.#first && [];
    this.#first = undefined;
    this.#report("online");
    this.#calls.online(resumed);
  }

  async #releaseEarly(): Promise<void> {
    for (let tick = 0; tick < RESOLVE_TICKS; tick++) await undefined;
    const frames = this.#early ?? [];
    this.#early = undefined;
    for (const frame of frames) if (this.status !== "closed") this.onFrame(frame);
  }

  #onRefused(frame: RefusedFrame): void {
    const error = refusalError(JSON.stringify(this.address), frame);
    const mayHaveOtherKey = frame.reason === "wrong-key" && this.#identity.isRotating;
    if (!frame.retry && !mayHaveOtherKey) return void this.close(error);
    this.#ticket = undefined;
    this.offline(error);
    if (mayHaveOtherKey) {
      this.#hasSwitchedKey = true;
      this.#withKey(() => this.#identity.switchKey());
    }
    if (mayHaveOtherKey || frame.reason === "stale-ticket") this.join();
    else {
      const { timing } = this.#host.connection;
      const delayMs = retryDelayMs(timing, ++this.#attempt, frame.retryAfterMs);
      this.#cancelRetry = timing.after(delayMs, () => this.join());
    }
  }

  #rotate(): void {
    const welcome = this.#joiningOn;
    const { kind, key } = this.#options;
    this.#inBackground(async () => {
      if (welcome === undefined) return;
      const proof = await this.#identity.beginRotation(proofText(welcome.challenge, kind, key));
      this.#send(welcome, { type: "rekey", agent: this.number, ...proof });
    });
  }

  /** Sends a frame unless its connection has been lost meanwhile. */
  #send(welcome: WelcomeFrame | undefined, frame: DeviceFrame): void {
    const { connection } = this.#host;
    if (welcome === connection.welcome && this.status !== "closed")
      connection.send(connection.encode(frame));
  }

  /** Work without which the agent cannot join. */
  #withKey(work: () => Promise<void>): void {
    const unlessClosed = async (): Promise<void> => (this.status === "closed" ? undefined : work());
    this.#host.enqueue(this.number, unlessClosed).catch((error) => this.close(error));
  }

  /** A step of a rotation. If it fails, the store still has a key that the mesh accepts. */
  #inBackground(work: () => Promise<unknown>): void {
    this.#host
      .enqueue(this.number, async () => void (await work()))
      .catch((error) => console.error(`mesh-30k: key rotation failed: ${error.message}`));
  }

  #report(status: LinkStatus, error?: Error): void {
    this.#host.connection.pacer.agents +=
      Number(status === "online") - Number(this.status === "online");
    this.status = status;
    // Later, so that a listener which throws or closes the link finds it consistent.
    queueMicrotask(() => this.#options.onStatus?.(status, error));
  }

  #link(): Link {
    const agent = this;
    const close = (): Promise<void> => this.leave();
    return {
      address: this.address,
      get publicKey() {
        return agent.#identity.publicKey;
      },
      get capabilities() {
        return agent.#capabilities;
      },
      get status() {
        return agent.status;
      },
      closed: new Promise((resolve) => {
        this.#onClosed = resolve;
      }),
      get: (kind: string, key: string, options?: object) =>
        this.#calls.handle(kind, key, options) as never,
      close,
      [Symbol.asyncDispose]: close,
    };
  }
}
