/** The connection to a broker, through the optional package `mqtt`. */

import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import type { MqttClient } from "mqtt";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { MqttOptions } from "../../../../base/api/named/mqtt.ts";
import { trackImport } from "../../../../base/platform/lazy-imports.ts";

/** The client replaces a connection after one and a half times this silence, s. */
const KEEP_ALIVE_SECONDS = 10;
const [CONNECT_MS, RECONNECT_MS] = [5000, 1000];
/** The codes of a refused login, and those of Node for a certificate. */
const REFUSED = /^[45]$|CERT|SELF_SIGNED|UNABLE_TO_|^ERR_(TLS|SSL)/;

/** What a connection reports. */
export interface BrokerListener {
  /** `isRetained`: it was published before the subscription. */
  message(topic: string, payload: Buffer, isRetained: boolean): void;
  /** The retained messages have arrived. */
  synced(): void;
  /** The connection has ended, or an attempt has failed. Another follows. */
  lost(reason: string): void;
}

/** A connection that is reopened until it is closed. */
export interface Broker {
  /**
   * Resolves when the retained messages have arrived, or the broker has not been reached. Rejects with MESH_MQTT if it
   * refuses the login or a subscription, or a certificate is not valid.
   */
  readonly firstAttempt: Promise<void>;
  /** With QoS 0, because a command must be neither repeated nor kept for later. */
  publish(topic: string, payload: string | Buffer): void;
  close(): void;
}

/** Connects, and subscribes to `filters` each time. `at` names the option in errors. Rejects with MESH_MQTT. */
export async function connectBroker(
  at: string,
  { url, username, password, tls = {} }: MqttOptions,
  filters: readonly string[],
  listener: BrokerListener,
): Promise<Broker> {
  const failure = (text: string, cause: unknown): MeshError =>
    new MeshError("MESH_MQTT", `${at}: ${text}`, { cause });
  const { connect } = await trackImport(import("mqtt")).catch((cause) => {
    throw failure("the package mqtt is missing; run `npm install mqtt`", cause);
  });
  let client: MqttClient;
  try {
    client = connect(url, {
      ...Object.fromEntries(Object.entries(tls).map(([name, pem]) => [name, pem && readPem(pem)])),
      ...(username !== undefined && { username }),
      ...(password !== undefined && { password }),
      clientId: `mesh30k${randomBytes(8).toString("hex")}`,
      keepalive: KEEP_ALIVE_SECONDS,
      connectTimeout: CONNECT_MS,
      reconnectPeriod: RECONNECT_MS,
      reconnectOnConnackError: true,
      resubscribe: false,
      queueQoSZero: false,
    });
  } catch (cause) {
    throw failure((cause as Error).message, cause);
  }
  let reason = "";
  let isClosed = false;
  const firstAttempt = new Promise<void>((resolve, reject) => {
    const refused = (error: Error): void =>
      reject(failure(`${new URL(url).host}: ${error.message}; check the login and tls`, error));
    client.on("connect", () => {
      reason = "the broker closed the connection";
      (client.stream as Partial<Socket>).setNoDelay?.(true);
      // A broker answers in order, so this answer follows the retained messages.
      const sync = (): unknown =>
        client.unsubscribe("mesh-30k/none", (error) => {
          if (error) return;
          listener.synced();
          resolve();
        });
      if (filters.length === 0) return void sync();
      client.subscribe([...filters], (error) => {
        if (!error) return void sync();
        if (!client.connected) return;
        reason = error.message;
        refused(error);
        client.stream.destroy();
      });
    });
    client.on("error", (error) => {
      reason = error.message || Object(error).code;
      if (REFUSED.test(Object(error).code)) refused(error);
    });
    client.on("close", () => {
      resolve();
      if (!isClosed) listener.lost(reason);
    });
  });
  client.on("message", (topic, payload, { retain }) => listener.message(topic, payload, retain));
  return {
    firstAttempt,
    publish: (topic, payload) => void client.publish(topic, payload),
    close() {
      isClosed = true;
      client.end(true);
    },
  };
}

function readPem(pem: string | Uint8Array): Buffer {
  return typeof pem === "string" && !pem.includes("-----") ? readFileSync(pem) : Buffer.from(pem);
}
