// A fleet of devices that join, send heartbeats and answer. It speaks the protocol itself, because it has to be much
// cheaper than the server that it loads. It tells its parent when all have joined, and ends if a connection closes.
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import type { Duplex } from "node:stream";
import { WebSocket } from "ws";
import {
  type MeshFrame,
  type MessageFrame,
  PROTOCOL_VERSION,
  proofText,
} from "../../base/api/protocol/frames.ts";
import { encodeHeartbeat } from "../../base/api/protocol/heartbeat.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { seedSigner } from "../../base/trust/crypto/signatures.ts";
import { question } from "../harness/processes.ts";

/** What the fleet does. */
export interface FleetOptions {
  readonly url: string;
  readonly connections: number;
  readonly agentsEach: number;
  readonly heartbeatMs: number;
  /** Without it the devices do not join, and only send the same heartbeats. */
  readonly joinToken?: string;
  /** Each connection sends this many frames again as soon as the server has read them, instead of one a period. */
  readonly burst?: number;
}

/** Connections that are opened at once, joins in one frame, and slices of the heartbeat period. */
const OPENING = 200;
const JOINS_PER_FRAME = 200;
const SLICES = 500;
/** Below the rate at which the mesh closes a connection as a flood. Only small fleets reach it. */
const MAX_FRAMES_PER_MS = 1.5;
/** As in the client, so that the reports of one device do not delay the acts of the others. */
const REPORT_DELAY_MS = 20;
const Opcode = { BINARY: 2, PING: 9 } as const;

const options = question<FleetOptions>();
const records = Array.from({ length: options.agentsEach }, (_, agent) => ({
  agent,
  processingMs: 1,
  queueDepth: 0,
}));

/** A masked WebSocket frame of less than 64 KiB. */
function frameOf(opcode: number, payload: Uint8Array): Buffer {
  const { length } = payload;
  const size = length < 126 ? [length | 0x80] : [126 | 0x80, length >> 8, length & 0xff];
  const mask = [1, 2, 3, 4];
  const masked = payload.map((byte, i) => byte ^ mask[i & 3]);
  return Buffer.concat([Buffer.from([0x80 | opcode, ...size, ...mask]), masked]);
}

function when(atMs: number, run: () => void): void {
  const leftMs = atMs - systemClock.nowMs();
  if (leftMs > 0) setTimeout(run, leftMs);
  else run();
}

class Gateway {
  readonly #id: number;
  readonly #socket = new WebSocket(options.url, { perMessageDeflate: false });
  #stream!: Duplex;
  #ping = { pingId: 0, pingArrivedMs: 0 };
  #burst: Buffer | undefined;
  #waiting = options.joinToken === undefined ? 0 : options.agentsEach;
  isJoined = false;

  constructor(id: number) {
    this.#id = id;
  }

  async join(): Promise<void> {
    const socket = this.#socket;
    socket.once("upgrade", (response) => {
      this.#stream = response.socket;
    });
    socket.on("error", (error) => console.error(error));
    socket.on("close", (code, reason) => {
      throw new Error(`a connection was closed: ${code} ${reason}`);
    });
    socket.on("message", (text) => {
      for (const frame of [JSON.parse(String(text))].flat()) this.#receive(frame);
    });
    await once(socket, "open");
    if (this.#waiting > 0) {
      const instance = randomBytes(8).toString("hex");
      const features = { schedules: true, groups: true, keepAlive: true };
      socket.send(
        JSON.stringify({ type: "hello", version: PROTOCOL_VERSION, instance, ...features }),
      );
      await once(socket, "joined");
    }
    this.isJoined = true;
  }

  /** Reports as the client does for a plain action. */
  #answer({ id, agent, agents = [agent], prepareAt = 0, at, skipReady }: MessageFrame): void {
    const report = (fields: string): void =>
      this.#socket.send(`[${agents.map((each) => `{"agent":${each},"id":"${id}",${fields}}`)}]`);
    const act = (): string => `"type":"acted","at":${systemClock.nowMs()},"value":1`;
    if (at === undefined) return void report(act());
    const hold = (): void => when(at, () => setTimeout(report, REPORT_DELAY_MS, act()));
    if (skipReady) return void hold();
    when(prepareAt, () => {
      report('"type":"ready","processingMs":0');
      hold();
    });
  }

  #receive(frame: MeshFrame): void {
    if (frame.type === "message") this.#answer(frame);
    else if (frame.type === "welcome") this.#enrol(frame.challenge);
    else if (frame.type === "ping") {
      this.#ping = { pingId: frame.id, pingArrivedMs: systemClock.nowMs() };
      this.#burst = undefined;
      if (frame.reply || options.burst !== undefined) this.#socket.send(this.#heartbeat([]));
    } else if (frame.type !== "joined") throw new Error(`unexpected ${JSON.stringify(frame)}`);
    else if (--this.#waiting === 0) this.#socket.emit("joined");
  }

  #enrol(challenge: string): void {
    const joins = records.map(({ agent }) => {
      const key = `${this.#id}-${agent}`;
      const signer = seedSigner(randomBytes(32));
      const signature = signer.sign(Buffer.from(proofText(challenge, "lamp", key)));
      const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");
      return {
        type: "join",
        agent,
        kind: "lamp",
        key,
        joinToken: options.joinToken,
        publicKey: hex(signer.publicKey),
        signature: hex(signature),
      };
    });
    while (joins.length > 0) this.#socket.send(JSON.stringify(joins.splice(0, JOINS_PER_FRAME)));
  }

  #heartbeat(of: typeof records): Uint8Array {
    return encodeHeartbeat({ ...this.#ping, sentMs: systemClock.nowMs() }, of);
  }

  beat(): void {
    this.#socket.send(this.#heartbeat(records));
  }

  /** The pong of a WebSocket ping after the frames says that the server has read them. */
  flood(frames: number): void {
    let dueMs = 0;
    const send = (): void => {
      const nowMs = systemClock.nowMs();
      if (nowMs < dueMs) return void setTimeout(send, dueMs - nowMs);
      dueMs = nowMs + (frames + 1) / MAX_FRAMES_PER_MS;
      this.#burst ??= Buffer.concat([
        ...Array(frames).fill(frameOf(Opcode.BINARY, this.#heartbeat(records))),
        frameOf(Opcode.PING, new Uint8Array(0)),
      ]);
      this.#stream.write(this.#burst);
    };
    this.#socket.on("pong", send);
    send();
  }
}

const gateways: Gateway[] = [];
const startMs = systemClock.nowMs();
let slice = 0;
const steady = setInterval(() => {
  const due = ((systemClock.nowMs() - startMs) / options.heartbeatMs) * SLICES;
  for (slice = Math.max(slice, Math.floor(due) - SLICES); slice < due; slice++)
    for (let i = slice % SLICES; i < gateways.length; i += SLICES)
      if (gateways[i].isJoined) gateways[i].beat();
}, options.heartbeatMs / SLICES);
process.on("disconnect", () => process.exit());

async function openSome(): Promise<void> {
  while (gateways.length < options.connections) {
    const gateway = new Gateway(gateways.length);
    gateways.push(gateway);
    await gateway.join();
  }
}
await Promise.all(Array.from({ length: Math.ceil(OPENING / options.agentsEach) }, openSome));
if (options.burst !== undefined) {
  clearInterval(steady);
  for (const gateway of gateways) gateway.flood(options.burst);
}
process.send?.("joined");
