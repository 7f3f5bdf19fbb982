// A device that speaks the join protocol frame by frame, so that tests can also break it.
import { generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { onTestFinished } from "vitest";
import { WebSocket } from "ws";
import { proofText } from "../../base/api/protocol/frames.ts";
import { encodeHeartbeat } from "../../base/api/protocol/heartbeat.ts";
import { serveMesh } from "../../dist/index.js";
import { until } from "./mesh.ts";
import { startNamed } from "./named.ts";

export const JOIN_TOKEN = "the-join-token-of-the-tests";

/** A served mesh with the remote kind `bulb` and the kinds of `named-kinds.mjs`. It stops after the test. */
export async function startJoinable(options = {}, serve = {}) {
  const mesh = await startNamed({ remoteKinds: { bulb: { joinToken: JOIN_TOKEN } }, ...options });
  const server = await serveMesh(mesh, serve);
  const stop = async () => {
    await server.close();
    await mesh.stop({ deadlineMs: 500 });
  };
  onTestFinished(stop);
  return { mesh, server, stop, url: `${server.origin.replace("http", "ws")}/join` };
}

/** An Ed25519 key pair, with the public key as hex. */
export function newIdentity() {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const hex = publicKey.export({ type: "spki", format: "der" }).subarray(-32).toString("hex");
  return { publicKey: hex, privateKey };
}

/** One connection. It answers pings, and keeps all other frames for `next`. */
export class RawDevice {
  frames = [];
  /** Resolves to the WebSocket's code and reason. */
  closed;
  #ping = { pingId: 0, pingArrivedMs: 0 };

  /** `offsetMs` is how wrong its clock is. Other options are those of `ws`. */
  constructor(url, { instance = randomUUID(), offsetMs = 0, ...options } = {}) {
    this.instance = instance;
    this.now = () => performance.timeOrigin + performance.now() + offsetMs;
    this.socket = new WebSocket(url, options);
    this.socket.on("error", () => {});
    this.socket.on("message", (data) => {
      for (const frame of [JSON.parse(data)].flat()) {
        if (frame.type !== "ping") this.frames.push(frame);
        else {
          this.#ping = { pingId: frame.id, pingArrivedMs: this.now() };
          this.heartbeat();
        }
      }
    });
    this.opened = new Promise((resolve) => this.socket.once("open", resolve));
    this.closed = new Promise((resolve) =>
      this.socket.once("close", (code, reason) => resolve({ code, reason: String(reason) })),
    );
    onTestFinished(() => this.socket.terminate());
  }

  /** A connection that has been welcomed. */
  static async connect(url, options) {
    const device = new RawDevice(url, options);
    await device.opened;
    device.send({ type: "hello", version: 1, instance: device.instance });
    device.welcome = await device.next("welcome");
    return device;
  }

  /** A connection with the agent `bulb:key` in slot 0. */
  static async joined(url, key, identity = newIdentity(), options = {}) {
    const device = await RawDevice.connect(url, options);
    const answer = await device.join(key, identity);
    if (answer.type !== "joined") throw new Error(`bulb:${key}: ${JSON.stringify(answer)}`);
    return Object.assign(device, { identity, ticket: answer.ticket });
  }

  send(frame) {
    this.socket.send(JSON.stringify(frame));
  }

  heartbeat(...records) {
    this.socket.send(encodeHeartbeat({ ...this.#ping, sentMs: this.now() }, records));
  }

  proof(key, { publicKey, privateKey }, kind = "bulb") {
    const text = proofText(this.welcome.challenge, kind, key);
    return { publicKey, signature: sign(null, Buffer.from(text), privateKey).toString("hex") };
  }

  joinFrame(key, identity, more = {}) {
    const proof = identity && this.proof(key, identity, more.kind);
    return { type: "join", agent: 0, kind: "bulb", key, joinToken: JOIN_TOKEN, ...proof, ...more };
  }

  /** Resolves to `joined` or `refused`. */
  join(key, identity, more) {
    this.send(this.joinFrame(key, identity, more));
    return this.next("joined", "refused");
  }

  /** Takes the first frame of one of these types. */
  async next(...types) {
    const find = () => this.frames.find(({ type }) => types.includes(type));
    const frame = await until(`a frame of type ${types}`, find);
    this.frames.splice(this.frames.indexOf(frame), 1);
    return frame;
  }

  /** Answers the next message, acts if it has no T, and returns it. */
  async answer(value) {
    const message = await this.next("message");
    const { agent, id, act, at } = message;
    this.send({ type: "ready", agent, id, value });
    if (act && at === undefined) this.send({ type: "acted", agent, id, at: this.now() });
    return message;
  }
}

/** The reason for which a new connection's join is refused, or "joined". */
export async function tryJoin(url, key, identity, more) {
  const device = await RawDevice.connect(url);
  const answer = await device.join(key, identity, more);
  return answer.reason ?? answer.type;
}
