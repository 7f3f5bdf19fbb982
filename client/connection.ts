/** Keeps one connection to the mesh open: the greeting, pings, heartbeats, batching, and reconnecting. */
import type { Clock } from "../api/actor/ports.ts";
import { type BackOff, backOffMs } from "../platform/back-off.ts";
import {
  type DeviceFrame,
  type MeshFrame,
  PROTOCOL_VERSION,
  type WelcomeFrame,
} from "../protocol/frames.ts";
import { encodeHeartbeat, type HeartbeatRecord, recordsPerFrame } from "../protocol/heartbeat.ts";
import { JoinError, refusalError } from "./errors.ts";
import { batches, encodeFrame } from "./frame-text.ts";
import { randomHex } from "./identity.ts";
import { SleepWatch } from "./sleep-watch.ts";
import type { Cancel, Timing } from "./timers.ts";
import type { Channel, Transport } from "./transport.ts";

const RETRY: BackOff = { firstMs: 250, mostMs: 10_000, jitter: 0.75 };
/** How long a connection may take to open and be welcomed. */
const WELCOME_MS = 15_000;
/** How long `stop` waits for the mesh to confirm. */
const GOODBYE_MS = 1_000;
const ADVICE = "check the URL, and that the mesh is running with remote kinds";

/** The delay before retry number `attempt` (from 1), ms: at least what the mesh asked for, plus jitter. */
export function retryDelayMs({ random }: Timing, attempt: number, askedMs = 0): number {
  return askedMs + backOffMs(RETRY, attempt, random());
}

/** The frames that are about one agent. */
export type AgentFrame = Extract<MeshFrame, { agent: number }>;

/** The agents of a connection. */
export interface ConnectionListener {
  /** The mesh has answered, and agents may join. */
  welcome(): void;
  frame(frame: AgentFrame): void;
  /** The connection is lost. Unless `isFinal`, another follows. */
  lost(error: JoinError, isFinal: boolean): void;
  profiles(): HeartbeatRecord[];
}

/** A connection that is reopened from `start` until `stop`. */
export class Connection {
  readonly timing: Timing;
  readonly sleeps: SleepWatch;
  readonly clock: Clock;
  /** The greeting of the open connection; undefined while there is none. */
  welcome: WelcomeFrame | undefined;
  readonly #transport: Transport;
  readonly #connectTimeoutMs: number;
  readonly #listener: ConnectionListener;
  readonly #instance = randomHex(16);
  #channel: Channel | undefined;
  /** The one timer: for the next attempt, the greeting or the next heartbeat. Undefined while stopped. */
  #cancelTimer: Cancel | undefined;
  #onClosed: (() => void) | undefined;
  #giveUpMs = 0;
  #attempt = 0;
  #heardMs = 0;
  #pingId = 0;
  #pingArrivedMs = 0;
  #maxFrameBytes = 0;
  #lastRefusal: string | undefined;
  #outbox: string[] = [];

  constructor(
    transport: Transport,
    timing: Timing,
    connectTimeoutMs: number,
    listener: ConnectionListener,
  ) {
    this.#transport = transport;
    this.timing = timing;
    this.clock = timing.clock;
    // A new connection measures the clock again, and gets all unfinished messages again, with any release of the mesh.
    this.sleeps = new SleepWatch(timing, () => {
      if (this.welcome) this.#unreachable("the device has slept, or its clock was set");
    });
    this.#connectTimeoutMs = connectTimeoutMs;
    this.#listener = listener;
  }

  /** Connects, unless that has begun. */
  start(): void {
    if (this.#cancelTimer !== undefined) return;
    this.#giveUpMs = this.clock.nowMs() + this.#connectTimeoutMs;
    this.#attempt = 0;
    this.#connect();
  }

  /** Closes the connection, which takes all its agents offline. */
  async stop(): Promise<void> {
    const wasOpen = this.welcome !== undefined;
    this.#flush();
    const channel = this.#detach();
    channel?.close(wasOpen);
    if (!wasOpen) return;
    await new Promise<void>((resolve) => {
      const cancel = this.timing.after(GOODBYE_MS, () => {
        channel?.close(false);
        resolve();
      });
      this.#onClosed = () => resolve(cancel());
    });
  }

  /** Throws MESH_UNSUPPORTED_VALUE and MESH_PAYLOAD_TOO_LARGE. */
  encode(frame: DeviceFrame): string {
    return encodeFrame(frame, this.#maxFrameBytes);
  }

  /** Sends a frame with the others of this moment, or drops it if there is no connection. */
  send(text: string): void {
    if (this.welcome === undefined) return;
    if (this.#outbox.push(text) === 1) queueMicrotask(() => this.#flush());
  }

  #flush(): void {
    const texts = this.#outbox;
    this.#outbox = [];
    for (const batch of batches(texts, this.#maxFrameBytes)) this.#channel?.send(batch);
  }

  #connect(): void {
    this.#setTimer(WELCOME_MS, () => this.#unreachable("no mesh answered"));
    const hello = {
      type: "hello",
      version: PROTOCOL_VERSION,
      instance: this.#instance,
      schedules: true,
    };
    try {
      const channel = this.#transport.connect({
        open: () => channel === this.#channel && channel.send(JSON.stringify(hello)),
        frame: (text) => channel === this.#channel && this.#onText(text),
        close: (message, isFinal) =>
          channel === this.#channel ? this.#unreachable(message, isFinal) : this.#onClosed?.(),
      });
      this.#channel = channel;
    } catch (error) {
      this.#unreachable((error as Error).message);
    }
  }

  #onText(text: string): void {
    this.#heardMs = this.clock.nowMs();
    const channel = this.#channel;
    this.sleeps.check();
    let frames: MeshFrame[];
    try {
      frames = [JSON.parse(text)].flat();
    } catch {
      this.#unreachable("the server does not speak the join protocol");
      return;
    }
    // A frame may end the connection.
    for (const frame of frames) if (channel === this.#channel && frame) this.#onFrame(frame);
  }

  #onFrame(frame: MeshFrame): void {
    if (frame.type === "welcome") {
      this.welcome = frame;
      this.#maxFrameBytes = frame.maxFrameBytes;
      this.#giveUpMs = Number.POSITIVE_INFINITY;
      // A random phase, so that devices which connect together do not send heartbeats together.
      this.#setTimer(frame.heartbeatMs * this.timing.random(), () => this.#beat(frame));
      this.#listener.welcome();
    } else if (frame.type === "ping") {
      this.#pingId = frame.id;
      this.#pingArrivedMs = this.#heardMs;
      if (frame.reply) this.#sendHeartbeat([]);
    } else if (frame.type === "close") {
      this.#giveUpMs = Number.POSITIVE_INFINITY;
      // The mesh closes after refusing the last agent. That says nothing about agents whose joins were on their way.
      const isFinal = !frame.retry && frame.reason !== this.#lastRefusal;
      this.#lose(refusalError("the connection", frame), isFinal, frame.retryAfterMs);
    } else {
      if (frame.type === "joined") this.#attempt = 0;
      if (frame.type === "refused") this.#lastRefusal = frame.reason;
      this.#listener.frame(frame);
    }
  }

  #beat(welcome: WelcomeFrame): void {
    this.sleeps.check();
    if (welcome !== this.welcome) return;
    if (this.clock.nowMs() - this.#heardMs > welcome.silenceMs) {
      this.#unreachable(`nothing arrived for ${welcome.silenceMs} ms`);
      return;
    }
    this.#setTimer(welcome.heartbeatMs, () => this.#beat(welcome));
    const records = this.#listener.profiles();
    const most = recordsPerFrame(welcome.maxFrameBytes);
    // A heartbeat must not overtake a frame that was sent before it.
    this.#flush();
    do this.#sendHeartbeat(records.splice(0, most));
    while (records.length > 0);
  }

  #sendHeartbeat(records: readonly HeartbeatRecord[]): void {
    const stamps = { pingId: this.#pingId, pingArrivedMs: this.#pingArrivedMs };
    this.#channel?.send(encodeHeartbeat({ ...stamps, sentMs: this.clock.nowMs() }, records));
  }

  #unreachable(cause: string, isFinal = false): void {
    const { name } = this.#transport;
    const text = this.welcome
      ? `lost the connection to ${name}: ${cause}`
      : `cannot reach a mesh at ${name}: ${cause}; ${ADVICE}`;
    // A proxy may answer anything while its mesh restarts.
    const isPatient = this.#giveUpMs === Number.POSITIVE_INFINITY && !this.welcome;
    const givesUp = !isPatient && (isFinal || this.clock.nowMs() >= this.#giveUpMs);
    this.#lose(new JoinError("unreachable", text), givesUp);
  }

  #lose(error: JoinError, isFinal: boolean, retryAfterMs?: number): void {
    this.#detach()?.close(false);
    if (!isFinal) {
      const delayMs = retryDelayMs(this.timing, ++this.#attempt, retryAfterMs);
      this.#setTimer(Math.min(delayMs, this.#giveUpMs - this.clock.nowMs()), () => this.#connect());
    }
    this.#listener.lost(error, isFinal);
  }

  #detach(): Channel | undefined {
    const channel = this.#channel;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#channel = this.welcome = this.#lastRefusal = undefined;
    this.#pingId = 0;
    this.#outbox = [];
    return channel;
  }

  #setTimer(delayMs: number, run: () => void): void {
    this.#cancelTimer?.();
    this.#cancelTimer = this.timing.after(Math.max(0, delayMs), run);
  }
}
