/** Messages between nodes, over NATS. */

import { setTimeout as sleep } from "node:timers/promises";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Log } from "../../../../base/api/actor/ports.ts";
import type { NodeOptions } from "../../../../base/api/mesh/node-api.ts";
import { errorText } from "../../../../base/coordination/primitives/values.ts";
import { MinorGcTrigger } from "../../../../base/platform/minor-gc-trigger.ts";
import { withoutLogin } from "../../../../base/platform/nats-login.ts";
import {
  connectNats,
  type NatsConnection,
  noClient,
  refuseWebSocket,
} from "../../../../base/platform/nats-transport.ts";
import { frameInbox, openFrameStream, streamedSubject } from "./frame-stream.ts";
import type { Join, Messaging } from "./node-bus.ts";

/** The NATS client's key-value manager, which also gives access to JetStream. */
export type Kvm = import("@nats-io/kv").Kvm;
/** Manages the streams, consumers and account. */
export type JetStreamManager = Awaited<ReturnType<Kvm["js"]["jetstreamManager"]>>;

/** Retry delay for reaching the server, and the interval between checks of a stream, ms. */
const AGAIN_MS = 250;
const POLL_MS = 1_000;
/** Checks of a stream while a cluster elects its leader. */
const STREAM_TRIES = 15;
/** JetStream's error codes for an unknown stream, and for an account or a server without JetStream. */
const ABSENT: readonly unknown[] = [10_059, 10_039, 10_076];
/** Replicas in a NATS cluster, so that one server can be lost. */
const CLUSTER = 3;
/** Timeout of the first connection, ms. */
const CONNECT_MS = 5_000;

/** A connection that has gone silent is closed within four seconds. */
const PINGS = { pingInterval: 1_000, maxPingOut: 3 };
/** The client's error names for an invalid or expired login. */
const REFUSALS: ReadonlySet<string> = new Set([
  "AuthorizationError",
  "UserAuthenticationExpiredError",
]);

/**
 * Approximate bytes of garbage per received byte. The NATS client assembles a message in a buffer that it keeps
 * doubling.
 */
const READ_COPIES = 3;

/** Of one release, so that they share their error classes. */
const PACKAGES = "@nats-io/transport-node@3.4.0 @nats-io/kv@3.4.0";

/** Connects. Rejects with MESH_JOIN if no server answers, or MESH_NO_NATS if the client is not installed. */
export async function openMessaging(
  options: NodeOptions,
  name: string,
  log: Log,
): Promise<NatsMessaging> {
  const servers =
    typeof options.join === "string" ? options.join.split(",") : [...(options.join ?? [])];
  refuseWebSocket("nodes.join", servers);
  let connection: NatsConnection;
  try {
    connection = await connectNats("nodes", PACKAGES, servers, options, {
      name: `mesh-30k ${options.name ?? ""}`,
      reconnectTimeWait: AGAIN_MS,
      timeout: CONNECT_MS,
      ...PINGS,
      // Keep retrying after a rejected login: new credentials or another server may succeed.
      ignoreAuthErrorAbort: true,
      // A node does not need its own messages.
      noEcho: true,
    });
  } catch (error) {
    if (error instanceof MeshError) throw error;
    const shown = servers.map(withoutLogin).join(", ");
    throw new MeshError("MESH_JOIN", `nodes.join: ${shown}: ${errorText(error)}`, { cause: error });
  }
  return new NatsMessaging(connection, options, servers.length, name, log);
}

/** One node's connection, which is reopened for as long as the node runs. */
export class NatsMessaging implements Messaging {
  readonly #connection: NatsConnection;
  readonly #listedServers: number;
  readonly #name: string;
  readonly #log: Log;
  /** The settings of the JetStream stream that carries frames; undefined if frames use core NATS. */
  readonly #frames: { readonly node: string; readonly replicas: number } | undefined;
  readonly #gcTrigger = new MinorGcTrigger();
  #listener: ((isConnected: boolean) => void) | undefined;
  /** The server's `max_payload` as last seen; the client forgets it while it has no connection. */
  #maxBytes = 1024 * 1024;
  connected = true;
  #closed = false;

  constructor(
    connection: NatsConnection,
    options: NodeOptions,
    listedServers: number,
    name: string,
    log: Log,
  ) {
    this.#connection = connection;
    this.#listedServers = listedServers;
    this.#name = name;
    this.#log = log;
    this.#frames =
      options.frames === "jetstream"
        ? { node: options.name ?? "", replicas: this.replicas }
        : undefined;
    this.#follow().catch((error) =>
      log.error({ error: errorText(error) }, "could not follow the status of the NATS connection"),
    );
    if (this.#frames !== undefined) void this.#keepFrames();
  }

  get maxBytes(): number {
    this.#maxBytes = this.#connection.info?.max_payload ?? this.#maxBytes;
    return this.#maxBytes;
  }

  get isCluster(): boolean {
    return this.#listedServers >= CLUSTER || Boolean(this.#connection.info?.cluster);
  }

  /** The number of replicas for a new stream: 3 if at least three servers are listed or announced, and otherwise 1. */
  get replicas(): number {
    const announced = this.#connection.info?.connect_urls?.length ?? 0;
    return Math.max(this.#listedServers, announced) < CLUSTER ? 1 : CLUSTER;
  }

  /** Sets the one listener for the loss and the return of the connection. */
  onConnection(listener: (isConnected: boolean) => void): void {
    this.#listener = listener;
  }

  /** Whether anything is published on a full subject within `timeout`, ms. */
  hasTraffic(subject: string, timeout: number): Promise<boolean> {
    return new Promise((resolve) => {
      const callback = (error: Error | null): void => {
        subscription.unsubscribe();
        resolve(error === null);
      };
      const subscription = this.#connection.subscribe(subject, { timeout, callback });
    });
  }

  get hasJetStream(): boolean {
    return this.#connection.info?.jetstream === true;
  }

  /** Loads the JetStream client. Rejects with MESH_NO_NATS. */
  async jetStream(): Promise<() => Kvm> {
    const kv = await import("@nats-io/kv").catch((error) => {
      throw noClient("nodes.join", PACKAGES, error);
    });
    return () => new kv.Kvm(this.#connection);
  }

  /**
   * Whether JetStream has this mesh's bucket of leases. Needs no JetStream client. Rejects with MESH_JOIN if JetStream
   * gives no clear answer.
   */
  async hasBucket(): Promise<boolean> {
    for (let tries = 1; ; tries++) {
      try {
        const reply = await this.#connection.request(`$JS.API.STREAM.INFO.KV_${this.#name}`);
        const { error } = reply.json<{ error?: { err_code: number; description: string } }>();
        if (error === undefined || ABSENT.includes(error.err_code)) return error === undefined;
        throw new Error(error.description);
      } catch (error) {
        if (/permissions violation/i.test(errorText(error))) return false;
        if (/no responders/i.test(errorText(error)) && !this.hasJetStream) return false;
        const text = `nodes.join: could not find out whether JetStream has this mesh's leases: ${errorText(error)}`;
        if (tries === STREAM_TRIES) throw new MeshError("MESH_JOIN", text, { cause: error });
        await sleep(POLL_MS);
      }
    }
  }

  async #follow(): Promise<void> {
    let isRefused = false;
    for await (const status of this.#connection.status()) {
      const { type } = status;
      if (type === "error" && REFUSALS.has(status.error.name) && !isRefused) {
        isRefused = true;
        this.#log.error(
          { error: errorText(status.error) },
          "the NATS server refuses this node's login; retrying",
        );
      } else if (type === "disconnect") {
        this.connected = false;
        this.#log.warn({}, "the NATS server does not answer: this node continues alone");
        this.#listener?.(false);
      } else if (type === "reconnect") {
        isRefused = false;
        this.#log.info({}, "the NATS server is back");
        // Core NATS works at once, although a cluster without a leader stores nothing for seconds.
        this.connected = true;
        this.#listener?.(true);
      }
    }
    const error = await this.#connection.closed();
    if (error && !this.#closed)
      this.#log.error(
        { error: errorText(error) },
        "the NATS connection is closed: restart this node",
      );
  }

  /** Creates the stream for frames, if they use one. */
  async openFrames(): Promise<void> {
    if (this.#frames === undefined) return;
    const manager = await (await this.jetStream())().js.jetstreamManager();
    await openFrameStream(manager, this.#name, this.#frames.node, this.#frames.replicas);
  }

  /** Recreates the frame stream whenever it is lost. Nothing waits for this, because retries bypass the stream. */
  async #keepFrames(): Promise<void> {
    await sleep(POLL_MS, undefined, { ref: false });
    for (let isMissed = false; !this.#closed; await sleep(POLL_MS, undefined, { ref: false })) {
      if (!this.connected) continue;
      try {
        await this.openFrames();
        if (isMissed) this.#log.info({}, "frames go through JetStream again");
        isMissed = false;
      } catch (error) {
        const found = { error: errorText(error) };
        if (!isMissed && !this.#closed)
          this.#log.warn(
            found,
            "JetStream has no stream for frames: they are delayed and sent over core NATS",
          );
        isMissed = true;
      }
    }
  }

  publish(subject: string, bytes: Uint8Array, join?: Join): void {
    // While disconnected, the client would buffer the message without limit and send it too late.
    if (!this.connected || this.#closed) return;
    const whole = join?.([bytes]) ?? bytes;
    // The client copies the bytes at the end of this event loop iteration, which creates garbage.
    this.#gcTrigger.add(whole.length);
    this.#connection.publish(`mesh30k.${this.#name}.${subject}`, whole);
  }

  subscribe(subject: string, listener: (bytes: Uint8Array, subject: string) => void): void {
    const prefix = `mesh30k.${this.#name}.`;
    const node = this.#frames?.node;
    const isStreamed = node !== undefined && subject === streamedSubject("*", node);
    this.#connection.subscribe(isStreamed ? frameInbox(this.#name, node) : prefix + subject, {
      callback: (error, message) => {
        if (error !== null) {
          this.#log.error({ subject, error: errorText(error) }, "a NATS subscription has failed");
          return;
        }
        try {
          listener(message.data, message.subject.slice(prefix.length));
        } catch (reason) {
          // Any client of the server can publish malformed data here.
          this.#log.error(
            { subject, error: errorText(reason) },
            "could not handle a message on this subject",
          );
        }
        this.#gcTrigger.add(READ_COPIES * message.data.length);
      },
    });
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.connected = false;
    await this.#connection.close();
  }
}
