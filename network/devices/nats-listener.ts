import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Log } from "../../api/actor/ports.ts";
import type { DeviceConnection, DeviceEndpoint } from "../../api/named/device-access.ts";
import { joinSubjects, Sequence } from "../../api/protocol/nats.ts";
import { errorText } from "../../coordination/primitives/values.ts";
import type { NatsConnection } from "../../platform/nats-transport.ts";

const NOTHING = new Uint8Array(0);
/** How long `close` waits for the server to take the last frames, ms. */
const FLUSH_MS = 1000;
/** What a device's subject may have after its prefix. */
const DEVICE_SUFFIX = /^[\w-]{1,64}(?:\.[\w-]{1,64}){0,3}$/;

/** The dependencies of {@link NatsListener}. */
export interface NatsListenerParts {
  /** Not the connection that carries the leases, which a flood from devices must not delay. */
  readonly nats: NatsConnection;
  readonly mesh: string;
  /** Whether the server is on this machine, or is reached by TLS. */
  readonly isPrivate: boolean;
  readonly endpoint: DeviceEndpoint;
  readonly log: Log;
}

interface Peer {
  readonly device: string;
  readonly sequence: Sequence;
  readonly connection: DeviceConnection;
}

/** Accepts devices that join through NATS. The nodes form a queue group, so each connection goes to one of them. */
export class NatsListener {
  readonly #parts: NatsListenerParts;
  readonly #devicePrefix: string;
  /** The start of this node's subjects. */
  readonly #prefix: string;
  /** By their subjects, which cannot be guessed. */
  readonly #peers = new Map<string, Peer>();

  constructor(parts: NatsListenerParts) {
    const { connect, device, node } = joinSubjects(parts.mesh);
    this.#parts = parts;
    this.#devicePrefix = device;
    this.#prefix = `${node}${randomUUID()}.`;
    this.#listen(`${this.#prefix}*`, undefined, (subject, data, reply) => {
      if (this.#peers.has(subject)) this.#receive(subject, data);
      else if (data.length > 0 && this.#isDevice(reply)) this.#publish(reply, NOTHING);
    });
    this.#listen(connect, "nodes", (_, data, reply) => {
      if (this.#isDevice(reply)) this.#accept(reply, data);
    });
    this.#watch().catch((error) => this.#warn(error));
  }

  /** Call it after the endpoint has closed its connections. */
  async close(): Promise<void> {
    const { nats } = this.#parts;
    const flushed = nats.flush().catch(() => {});
    await Promise.race([flushed, sleep(FLUSH_MS, undefined, { ref: false })]);
    await nats.close();
  }

  #listen(
    subject: string,
    queue: string | undefined,
    take: (subject: string, data: Uint8Array, reply: string) => void,
  ): void {
    this.#parts.nats.subscribe(subject, {
      ...(queue !== undefined && { queue }),
      callback: (error, message) => {
        if (error !== null) this.#warn(error);
        else take(message.subject, message.data, message.reply ?? "");
      },
    });
  }

  /** A device must not be able to make this node publish on other subjects, with the node's permissions. */
  #isDevice(subject: string): boolean {
    const prefix = this.#devicePrefix;
    return subject.startsWith(prefix) && DEVICE_SUFFIX.test(subject.slice(prefix.length));
  }

  #accept(device: string, hello: Uint8Array): void {
    const subject = this.#prefix + randomUUID();
    const sequence = new Sequence();
    let isOpen = true;
    const connection = this.#parts.endpoint.open({
      send: (text) => {
        // After the endpoint's own call has returned.
        if (!this.#publish(device, sequence.wrap(text), subject))
          queueMicrotask(() => this.#end(subject));
      },
      close: () => {
        isOpen = false;
        this.#peers.delete(subject);
        this.#publish(device, NOTHING);
      },
      // The server does the buffering, and disconnects a device that does not read.
      bufferedBytes: 0,
      pause() {},
      resume() {},
    });
    if (!isOpen) return;
    this.#peers.set(subject, { device, sequence, connection });
    if (this.#parts.isPrivate) this.#receive(subject, hello);
    else connection.close("tls-required", "the nodes must connect to their NATS server with TLS");
  }

  #receive(subject: string, message: Uint8Array): void {
    const { sequence, connection } = this.#peers.get(subject) as Peer;
    const frame = sequence.unwrap(message);
    if (typeof frame === "string") this.#end(subject);
    else connection.receive(frame);
  }

  #end(subject: string): void {
    const peer = this.#peers.get(subject);
    if (peer === undefined) return;
    this.#peers.delete(subject);
    peer.connection.closed();
    this.#publish(peer.device, NOTHING);
  }

  #publish(subject: string, data: Uint8Array, reply?: string): boolean {
    const { nats } = this.#parts;
    try {
      nats.publish(subject, data, reply === undefined ? undefined : { reply });
      return true;
    } catch (error) {
      if (!nats.isClosed()) this.#warn(error);
      return false;
    }
  }

  /** Messages are lost while the connection is down, and the last of them leaves no gap. */
  async #watch(): Promise<void> {
    for await (const { type } of this.#parts.nats.status())
      if (type === "disconnect") for (const subject of this.#peers.keys()) this.#end(subject);
  }

  #warn(error: unknown): void {
    this.#parts.log.warn({ error: errorText(error) }, "could not serve devices through NATS");
  }
}
