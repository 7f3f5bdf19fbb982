/** The client's end of a connection: the greeting, and pings that prove it alive and measure the server's clock. */

import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import {
  type AnswerFrame,
  CLIENT_PROTOCOL_VERSION,
  type ClientWelcome,
  type EventFrame,
  type ServerFrame,
} from "../../../base/api/protocol/client-frames.ts";
import { batches } from "../frame-text.ts";
import { Reconnector } from "../reconnector.ts";
import type { Timing } from "../timers.ts";
import type { Channel, Transport } from "../transport.ts";
import type { ConnectOptions } from "./api.ts";
import { ServerClock } from "./server-clock.ts";
import { Uploads } from "./uploads.ts";
import { receivedError } from "./values.ts";

const PING_MS = 10_000;
/** Pings that follow each other after a welcome. */
const BURST_PINGS = 4;
/** A large message delays a pong by its length at this rate, characters per ms, which even a poor link reaches. */
const SLOWEST_RATE = 8;
/** Larger batches would make the two sides take turns, instead of working at the same time. */
const BATCH_BYTES = 4096;

/** The client of a connection. */
export interface MeshConnectionListener {
  welcome(welcome: ClientWelcome): void;
  frame(frame: AnswerFrame | EventFrame): void;
  /** Unless `isFinal`, another connection follows. */
  lost(error: Error, isFinal: boolean): void;
}

/** How a client reaches its server, and what makes it the same client each time. */
export interface ConnectionPorts {
  readonly transport: Transport;
  readonly timing: Timing;
  /** 32 random hex digits. */
  readonly secret: string;
}

/** A connection to `attachMesh`. */
export class MeshConnection extends Reconnector<ClientWelcome, ServerFrame> {
  readonly serverClock: ServerClock;
  /** Of the open connection, if its server reads parts. */
  uploads: Uploads | undefined;
  /** `elapsedMs` when the server last served this client. */
  servedMs = 0;
  readonly #secret: string;
  readonly #token: ConnectOptions["token"];
  readonly #listener: MeshConnectionListener;
  /** The beginnings of long frames, by line. */
  readonly #parts = new Map<number, string>();
  #greetedMs = 0;
  #sleptMs = 0;
  #pongs = 0;
  /** Time since the first ping after which nothing arrived; undefined if something has. */
  #silentMs: number | undefined;
  /** Doubles whenever silence ends a connection: a browser cannot see a large message that is arriving slowly. */
  #patienceMs = PING_MS;
  /** Characters sent since the last frame arrived. */
  #sentLength = 0;

  constructor(
    ports: ConnectionPorts,
    token: ConnectOptions["token"],
    listener: MeshConnectionListener,
  ) {
    super(ports.transport, ports.timing);
    this.serverClock = new ServerClock(ports.timing, this.sleeps);
    this.#secret = ports.secret;
    this.#token = token;
    this.#listener = listener;
  }

  /** A monotonic time that includes the machine's sleeps before the last welcome, ms. */
  get elapsedMs(): number {
    return this.timing.clock.nowMs() + this.#sleptMs;
  }

  protected async greet(channel: Channel): Promise<void> {
    try {
      const token = (typeof this.#token === "function" ? await this.#token() : this.#token) ?? null;
      if (token !== null && typeof token !== "string")
        throw new InvalidOptionError("token", typeof token, "a string");
      if (channel !== this.channel) return;
      this.#greetedMs = this.timing.clock.nowMs();
      channel.send(JSON.stringify([["hello", CLIENT_PROTOCOL_VERSION, this.#secret, token, true]]));
    } catch (error) {
      // After the first connection, the source of tokens may only be down for a while.
      if (channel === this.channel) this.lose(error as Error, Number.isFinite(this.giveUpMs));
    }
  }

  protected onFrame(frame: ServerFrame): void {
    this.#silentMs = undefined;
    this.#sentLength = 0;
    if (frame[0] === "close") {
      // A slow reader or a flood would otherwise return at once, again and again.
      if (this.welcome) this.attempt++;
      this.lose(receivedError(frame[1]), frame[1].retry !== true || Number.isFinite(this.giveUpMs));
      return;
    }
    if (frame[0] === "welcome") {
      this.#sleptMs = this.sleeps.check();
      this.welcome = frame[1];
      this.giveUpMs = Number.POSITIVE_INFINITY;
      this.#pongs = 0;
      this.#parts.clear();
      this.uploads = frame[1].readsParts && new Uploads((text) => this.send(text));
      this.serverClock.observe(this.#greetedMs, frame[2], this.heardMs);
      // A random phase, so that clients which connect together do not ping together.
      this.setTimer(PING_MS * this.timing.random(), () => this.#beat());
      this.#ping();
      this.#listener.welcome(frame[1]);
    } else if (frame[0] === "pong") {
      this.attempt = 0;
      this.serverClock.observe(frame[1], frame[2], this.heardMs);
      if (++this.#pongs < BURST_PINGS) this.#ping();
      if (this.#pongs > BURST_PINGS) this.#patienceMs = PING_MS;
    } else if (frame[0] === "part") {
      const text = (this.#parts.get(frame[1]) ?? "") + frame[2];
      if (frame[2] === null) this.#parts.delete(frame[1]);
      else if (!frame[3]) this.#parts.set(frame[1], text);
      else {
        this.#parts.delete(frame[1]);
        this.#listener.frame(JSON.parse(text));
      }
    } else if (frame[0] === "next") this.uploads?.confirm();
    else this.#listener.frame(frame);
    this.servedMs = this.heardMs + this.#sleptMs;
  }

  protected *pack(texts: readonly string[], { maxMessageBytes }: ClientWelcome): Iterable<string> {
    for (const batch of batches(texts, Math.min(BATCH_BYTES, maxMessageBytes))) {
      this.#sentLength += batch.length;
      // A batch of one comes as the frame itself.
      yield batch[1] === "[" ? batch : `[${batch}]`;
    }
  }

  protected unreachableError(text: string): Error {
    const advice = "; check the URL, and the path and origins of attachMesh";
    return new MeshError("MESH_UNREACHABLE", this.welcome ? text : text + advice);
  }

  protected onLost(error: Error, isFinal: boolean): void {
    this.#listener.lost(error, isFinal);
    this.uploads = undefined;
  }

  #beat(): void {
    this.sleeps.check();
    if (this.welcome === undefined) return;
    // Counted in beats, so that a pause of this process is not held against the server.
    this.#silentMs = (this.#silentMs ?? -PING_MS) + PING_MS;
    const uploadMs = Math.floor(this.#sentLength / SLOWEST_RATE / PING_MS) * PING_MS;
    if (this.#silentMs >= this.#patienceMs + uploadMs) {
      this.#patienceMs *= 2;
      this.unreachable(`a ping was not answered for ${this.#silentMs} ms`);
      return;
    }
    this.setTimer(PING_MS, () => this.#beat());
    this.#ping();
  }

  #ping(): void {
    this.send(`["ping",${this.timing.clock.nowMs()}]`);
  }
}
