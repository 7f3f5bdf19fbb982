/** A device's connection to the mesh: the greeting, pings, heartbeats and pacing. */
import type { Clock } from "../../base/api/actor/ports.ts";
import {
  type DeviceFrame,
  type MeshFrame,
  PROTOCOL_VERSION,
  type WelcomeFrame,
} from "../../base/api/protocol/frames.ts";
import {
  encodeHeartbeat,
  type HeartbeatRecord,
  recordsPerFrame,
} from "../../base/api/protocol/heartbeat.ts";
import { JoinError, refusalError } from "./errors.ts";
import { batches, encodeFrame } from "./frame-text.ts";
import { randomHex } from "./identity.ts";
import { Pacer } from "./pacer.ts";
import { Reconnector } from "./reconnector.ts";
import type { Cancel, Timing } from "./timers.ts";
import type { Channel, Transport } from "./transport.ts";

/** Checks in a row that must find nothing new. They are counted, so that a blocked device does not blame its link. */
const SILENT_CHECKS = 4;
/** How often frames that exceed the rate are tried again, ms. */
const PACE_MS = 20;
const ADVICE = "check the URL, and that the mesh is running with remote kinds";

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
export class HubConnection extends Reconnector<WelcomeFrame, MeshFrame, JoinError> {
  readonly clock: Clock;
  readonly pacer: Pacer = new Pacer();
  readonly #connectTimeoutMs: number;
  readonly #listener: ConnectionListener;
  readonly #instance = randomHex(16);
  #pingId = 0;
  #pingArrivedMs = 0;
  #maxFrameBytes = 0;
  #lastRefusal: string | undefined;
  #readsTypes = false;
  #cancelPace: Cancel | undefined;
  #cancelWatch: Cancel | undefined;
  /** Doubles after each silence, which may have been a large frame on a slow link. */
  #mostSilentChecks = SILENT_CHECKS;
  /** Waiting frames up to the calls that a join sends again. The echo of a later ping says that those were sent. */
  #beforeEcho = 0;
  #heldEcho: (() => void) | undefined;

  constructor(
    transport: Transport,
    timing: Timing,
    connectTimeoutMs: number,
    listener: ConnectionListener,
  ) {
    super(transport, timing);
    this.clock = timing.clock;
    this.#connectTimeoutMs = connectTimeoutMs;
    this.#listener = listener;
  }

  /** Connects, unless that has begun. */
  override start(): void {
    super.start(this.#connectTimeoutMs);
  }

  /** Throws MESH_UNSUPPORTED_VALUE and MESH_PAYLOAD_TOO_LARGE. */
  encode(frame: DeviceFrame): string {
    return encodeFrame(frame, this.#maxFrameBytes, this.#readsTypes);
  }

  protected override flush(): void {
    const count = this.pacer.take(this.outbox, this.clock.nowMs());
    this.#beforeEcho -= count;
    super.flush(count);
    this.#cancelPace?.();
    if (this.outbox.length > 0) this.#cancelPace = this.timing.after(PACE_MS, () => this.flush());
    if (this.#beforeEcho <= 0) this.#heldEcho?.();
  }

  protected pack(texts: readonly string[]): Iterable<string> {
    return batches(texts, this.#maxFrameBytes);
  }

  protected greet(channel: Channel): void {
    const hello = {
      type: "hello",
      version: PROTOCOL_VERSION,
      instance: this.#instance,
      schedules: true,
      queues: true,
      groups: true,
      types: true,
      keepAlive: true,
    };
    channel.send(JSON.stringify(hello));
  }

  protected onFrame(frame: MeshFrame): void {
    if (frame.type === "welcome") {
      this.welcome = frame;
      this.#maxFrameBytes = frame.maxFrameBytes;
      this.#readsTypes = frame.types === true;
      this.#watchSilence(frame.silenceMs / SILENT_CHECKS);
      this.giveUpMs = Number.POSITIVE_INFINITY;
      // A random phase, so that devices which connect together do not send heartbeats together.
      this.setTimer(frame.heartbeatMs * this.timing.random(), () => this.#beat(frame));
      this.#listener.welcome();
    } else if (frame.type === "message" && frame.agents) {
      // Each gets its own copy, because a handler may change its arguments.
      const text = JSON.stringify({ ...frame, agents: undefined }).slice(1);
      for (const agent of frame.agents) this.onFrame(JSON.parse(`{"agent":${agent},${text}`));
    } else if (frame.type === "ping") {
      const arrivedMs = this.heardMs;
      this.#heldEcho = () => {
        this.#heldEcho = undefined;
        this.#pingId = frame.id;
        this.#pingArrivedMs = arrivedMs;
        if (frame.reply) this.#sendHeartbeat([]);
      };
      if (this.#beforeEcho <= 0) this.#heldEcho();
    } else if (frame.type === "close") {
      this.giveUpMs = Number.POSITIVE_INFINITY;
      // The mesh closes after refusing the last agent. That says nothing about agents whose joins were on their way.
      const isFinal = !frame.retry && frame.reason !== this.#lastRefusal;
      this.lose(refusalError("the connection", frame), isFinal, frame.retryAfterMs);
    } else {
      if (frame.type === "joined") this.attempt = 0;
      if (frame.type === "refused") this.#lastRefusal = frame.reason;
      const waiting = this.outbox.length;
      this.pacer.credit();
      this.#listener.frame(frame);
      if (frame.type === "joined" && this.outbox.length > waiting)
        this.#beforeEcho = this.outbox.length;
    }
  }

  /** Replaces a connection on which nothing arrives any more. */
  #watchSilence(intervalMs: number): void {
    const progress = (): number => this.heardMs + (this.channel?.receivedBytes ?? 0);
    let [last, silent, checks] = [progress(), 0, 0];
    const check = (): void => {
      this.#cancelWatch = this.timing.after(intervalMs, check);
      silent = progress() === last ? silent + 1 : 0;
      last = progress();
      if (++checks > 2 && silent === 0) this.#mostSilentChecks = SILENT_CHECKS;
      if (silent < this.#mostSilentChecks) return;
      this.#mostSilentChecks = Math.min(2 * silent, 16 * SILENT_CHECKS);
      this.replaceSilent(`nothing arrived for ${silent * intervalMs} ms`);
    };
    this.#cancelWatch?.();
    this.#cancelWatch = this.timing.after(intervalMs, check);
  }

  #beat(welcome: WelcomeFrame): void {
    this.sleeps.check();
    if (welcome !== this.welcome) return;
    this.setTimer(welcome.heartbeatMs, () => this.#beat(welcome));
    const records = this.#listener.profiles();
    const most = recordsPerFrame(welcome.maxFrameBytes);
    // A heartbeat must not overtake a frame that was sent before it.
    this.flush();
    do this.#sendHeartbeat(records.splice(0, most));
    while (records.length > 0);
  }

  #sendHeartbeat(records: readonly HeartbeatRecord[]): void {
    const stamps = { pingId: this.#pingId, pingArrivedMs: this.#pingArrivedMs };
    this.channel?.send(encodeHeartbeat({ ...stamps, sentMs: this.clock.nowMs() }, records));
  }

  protected unreachableError(text: string): JoinError {
    return new JoinError("unreachable", this.welcome ? text : `${text}; ${ADVICE}`);
  }

  protected onLost(error: JoinError, isFinal: boolean): void {
    this.#listener.lost(error, isFinal);
  }

  protected override detach(): Channel | undefined {
    this.#cancelPace?.();
    this.#cancelWatch?.();
    this.#heldEcho = this.#lastRefusal = undefined;
    this.#pingId = this.#beforeEcho = 0;
    return super.detach();
  }
}
