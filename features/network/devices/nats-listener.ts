import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Log } from "../../../base/api/actor/ports.ts";
import type { DeviceConnection, DeviceEndpoint } from "../../../base/api/named/device-access.ts";
import { joinSubjects, Sequence } from "../../../base/api/protocol/nats.ts";
import { errorText } from "../../../base/coordination/primitives/values.ts";
import type { NatsConnection } from "../../../base/platform/nats-transport.ts";

const NOTHING = new Uint8Array(0);
/** How long `close` waits for the server to take the last frames, ms. */
const FLUSH_MS = 1000;
/** What a device's subject may have after its prefix. */
const DEVICE_SUFFIX = /^[\w-]{1,64}(?:\.[\w-]{1,64}){0,3}$/;

/** The dependencies of {@link natsListener}. */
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

/**
 * Accepts devices that join through NATS. The nodes form a queue group, so each connection goes to one of them. Returns
 * a function that ends this; call it after the endpoint has closed its connections.
 */
export function natsListener(parts: NatsListenerParts): () => Promise<void> {
  /** By their subjects, which cannot be guessed. */
  const peers = new Map<string, Peer>();
  const { nats, isPrivate, endpoint, log } = parts;
  const subjects = joinSubjects(parts.mesh);
  /** The start of this node's subjects. */
  const nodePrefix = `${subjects.node}${randomUUID()}.`;
  listen(`${nodePrefix}*`, undefined, (subject, data, reply) => {
    if (peers.has(subject)) receive(subject, data);
    else if (data.length > 0 && isDevice(reply)) publish(reply, NOTHING);
  });
  listen(subjects.connect, "nodes", (_, data, reply) => {
    if (isDevice(reply)) accept(reply, data);
  });
  watch().catch((error) => warn(error));

  function listen(
    subject: string,
    queue: string | undefined,
    take: (subject: string, data: Uint8Array, reply: string) => void,
  ): void {
    nats.subscribe(subject, {
      ...(queue !== undefined && { queue }),
      callback: (error, message) => {
        if (error !== null) warn(error);
        else take(message.subject, message.data, message.reply ?? "");
      },
    });
  }

  /** A device must not be able to make this node publish on other subjects, with the node's permissions. */
  function isDevice(subject: string): boolean {
    const prefix = subjects.device;
    return subject.startsWith(prefix) && DEVICE_SUFFIX.test(subject.slice(prefix.length));
  }

  function accept(device: string, hello: Uint8Array): void {
    const subject = nodePrefix + randomUUID();
    const sequence = new Sequence();
    let isOpen = true;
    const connection = endpoint.open({
      send: (text) => {
        // After the endpoint's own call has returned.
        if (!publish(device, sequence.wrap(text), subject)) queueMicrotask(() => end(subject));
      },
      close: () => {
        isOpen = false;
        peers.delete(subject);
        publish(device, NOTHING);
      },
      // The server does the buffering, and disconnects a device that does not read.
      bufferedBytes: 0,
      pause() {},
      resume() {},
    });
    if (!isOpen) return;
    peers.set(subject, { device, sequence, connection });
    if (isPrivate) receive(subject, hello);
    else connection.close("tls-required", "the nodes must connect to their NATS server with TLS");
  }

  function receive(subject: string, message: Uint8Array): void {
    const { sequence, connection } = peers.get(subject) as Peer;
    const frame = sequence.unwrap(message);
    if (typeof frame === "string") end(subject);
    else connection.receive(frame);
  }

  function end(subject: string): void {
    const peer = peers.get(subject);
    if (peer === undefined) return;
    peers.delete(subject);
    peer.connection.closed();
    publish(peer.device, NOTHING);
  }

  function publish(subject: string, data: Uint8Array, reply?: string): boolean {
    try {
      nats.publish(subject, data, reply === undefined ? undefined : { reply });
      return true;
    } catch (error) {
      if (!nats.isClosed()) warn(error);
      return false;
    }
  }

  /** Messages are lost while the connection is down, and the last of them leaves no gap. */
  async function watch(): Promise<void> {
    for await (const { type } of nats.status())
      if (type === "disconnect") for (const subject of peers.keys()) end(subject);
  }

  function warn(error: unknown): void {
    log.warn({ error: errorText(error) }, "could not serve devices through NATS");
  }

  return async function close(): Promise<void> {
    const flushed = nats.flush().catch(() => {});
    await Promise.race([flushed, sleep(FLUSH_MS, undefined, { ref: false })]);
    await nats.close();
  };
}
