import { MeshError } from "../../../base/api/actor/errors.ts";
import {
  CLIENT_PROTOCOL_VERSION,
  type ClientFrame,
  type ClientPartFrame,
} from "../../../base/api/protocol/client-frames.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { errorText } from "./answers.ts";
import type { Credentials } from "./api.ts";
import type { ClientEndpoint } from "./endpoint.ts";
import { IncomingParts } from "./incoming-parts.ts";
import { limitError, Rate } from "./limits.ts";
import { LongFrames, PART_LENGTH } from "./long-frames.ts";
import type { OutgoingMessage } from "./outbox.ts";
import { badFrame, parseFrames } from "./parse-frames.ts";
import type { WebSession } from "./session.ts";

/** The interval of {@link ClientConnection.tick}, ms. */
export const TICK_MS = 5000;
/** Silence that ends a connection before and after its welcome, ms. A hidden tab may run timers only once a minute. */
const [HELLO_MS, SILENCE_MS] = [15_000, 70_000];
const MAX_HELLO_LENGTH = 16 * 1024;
/** What a frame that does no work counts toward `bytesPerSecond`. */
const IDLE_FRAME_BYTES = 4096;
/** A batch of this many characters is sent without waiting for the end of the turn. */
const BATCH_LENGTH = 64 * 1024;
/** With more unsent bytes than this, a client is behind: it gets no volatile events, and its watches skip values. */
const BEHIND_BYTES = 16 * 1024;
/** The long frames that wait may have this many times `maxBufferedBytes`. */
const LONG_FRAMES_FACTOR = 16;

/** An ordered connection to a client, which may be lost at any time. */
export interface ClientTransport {
  write(message: OutgoingMessage): void;
  /** Calls `then` in a later turn, once the network has taken what was written. */
  whenSent(then: () => void): void;
  /** Ends the connection after what was written. */
  end(mayRetry: boolean): void;
  /** Written, but not yet taken by the network. */
  readonly bufferedBytes: number;
}

/** The server's end of one connection: the greeting, pings, batching, and the limits on bytes. No method throws. */
export class ClientConnection {
  readonly #host: ClientEndpoint;
  readonly #rate = new Rate();
  /** Undefined once closed. */
  #transport: ClientTransport | undefined;
  /** Kept until the greeting. */
  #headers: Credentials["headers"] | undefined;
  #session: WebSession | undefined;
  #unsent: string[] | undefined;
  #unsentLength = 0;
  #readsParts = false;
  /** Made on first use. */
  #long: LongFrames | undefined;
  /** Only while a long frame arrives. */
  #incoming: IncomingParts | undefined;
  #isDraining = false;
  #silentMs = 0;
  /** Bytes that have yet to be counted. Negative while values are smaller than the message that brought them. */
  #owedBytes = 0;

  constructor(host: ClientEndpoint, transport: ClientTransport, headers: Credentials["headers"]) {
    this.#host = host;
    this.#transport = transport;
    this.#headers = headers;
  }

  /** Handles one message. */
  receive(message: string): void {
    if (this.#transport === undefined) return;
    const { clock } = this.#host.access;
    const session = this.#session;
    this.#silentMs = 0;
    if (session === undefined) {
      this.#greet(message).catch((error) => this.close(error));
      return;
    }
    try {
      const nowMs = clock.nowMs();
      this.#count(message.length + Math.max(0, this.#owedBytes), nowMs);
      this.#owedBytes = -message.length;
      for (const frame of parseFrames(message)) {
        if (this.#transport === undefined) return;
        this.#onFrame(session, frame, nowMs);
        if (this.#owedBytes <= 0) continue;
        this.#count(this.#owedBytes, nowMs);
        this.#owedBytes = 0;
      }
    } catch (error) {
      this.close(error);
    }
  }

  /** Counts a ping or pong of the transport. */
  receiveControl(): void {
    try {
      this.#count(IDLE_FRAME_BYTES, this.#host.access.clock.nowMs());
    } catch (error) {
      this.close(error);
    }
  }

  /** Counts toward the limit on bytes a second: a decoded value of this size, or else a frame that did no work. */
  charge(size: number = IDLE_FRAME_BYTES): void {
    this.#owedBytes += size;
  }

  /** Frames with the same `agent` keep their order. Others may pass a long one. */
  send(frame: string, agent?: string): void {
    if (agent === undefined || !(this.#isLong(frame) || this.#long?.has(agent))) {
      this.#batch(frame);
      return;
    }
    const { limits } = this.#host.access;
    this.#long ??= new LongFrames();
    this.#long.add(agent, frame);
    if (this.#long.length <= LONG_FRAMES_FACTOR * limits.maxBufferedBytes) this.#drain();
    else this.close(limitError(limits, "maxBufferedBytes"));
  }

  /** Events are small enough to go whole, and count toward the ordinary limit. */
  #isLong(frame: string): boolean {
    return frame.length > PART_LENGTH && this.#readsParts && !frame.startsWith('["event"');
  }

  /** Whether a long frame of this agent, or of any, is still being sent. */
  holds(agent?: string): boolean {
    return this.#long?.has(agent) === true;
  }

  /** Stops sending the long values of a request that the client has cancelled. */
  dropValues(id: number): void {
    this.#long?.drop(id);
  }

  /** Whether the client has yet to take much. If so, {@link WebSession.catchUp} is called later. */
  isBehind(agent: string): boolean {
    const isBehind = (this.#transport?.bufferedBytes ?? 0) > BEHIND_BYTES || this.holds(agent);
    if (isBehind) this.#drain();
    return isBehind;
  }

  /** Sends more of what waits, when the network has taken the rest. */
  #drain(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    this.flush();
    this.#transport?.whenSent(() => {
      this.#isDraining = false;
      if (this.#transport === undefined) return;
      for (const frame of this.#long?.take() ?? []) this.#batch(frame);
      this.#session?.catchUp();
      if (this.holds()) this.#drain();
    });
  }

  #batch(frame: string): void {
    if (this.#unsent === undefined) {
      this.#unsent = [frame];
      this.#host.outbox.schedule(this);
    } else this.#unsent.push(frame);
    this.#unsentLength += frame.length;
    if (this.#unsentLength >= BATCH_LENGTH) this.flush();
  }

  flush(): void {
    if (this.#unsent === undefined || this.#transport === undefined) return;
    const { limits } = this.#host.access;
    if (this.#transport.bufferedBytes <= limits.maxBufferedBytes) this.#write(this.#transport);
    else this.close(limitError(limits, "maxBufferedBytes"));
  }

  /** Counts silence in ticks, so that a pause of this process is not held against the client. */
  tick(): void {
    const limitMs = this.#session === undefined ? HELLO_MS : SILENCE_MS;
    this.#silentMs += TICK_MS;
    if (this.#silentMs > limitMs)
      this.close(new MeshError("MESH_TIMEOUT", `the client sent nothing for ${limitMs} ms`));
  }

  /** Tells the client the reason, and closes the connection. */
  close(reason: unknown): void {
    const transport = this.#transport;
    if (transport === undefined) return;
    const error = this.#host.access.errors.explain(reason);
    this.closed(error.retry !== true);
    this.send(`["close",${errorText(error)}]`);
    this.#write(transport);
    transport.end(error.retry === true);
  }

  /** The transport has ended. `isFinal`: the client will not return. */
  closed(isFinal: boolean): void {
    if (this.#transport === undefined) return;
    this.#transport = undefined;
    this.#host.onClosed(this, this.#session, isFinal);
  }

  #write(transport: ClientTransport): void {
    const message = this.#host.outbox.messageOf(this.#unsent as string[]);
    this.#unsent = undefined;
    this.#unsentLength = 0;
    transport.write(message);
  }

  #count(bytes: number, nowMs: number): void {
    const { limits } = this.#host.access;
    if (!this.#rate.take(bytes, limits.bytesPerSecond, nowMs))
      throw limitError(limits, "bytesPerSecond");
  }

  #onFrame(session: WebSession, frame: ClientFrame, nowMs: number): void {
    if (frame[0] === "hello") throw badFrame("hello: expected only one");
    if (frame[0] === "ping") {
      session.reportSkipped();
      this.send(`["pong",${frame[1]},${wallNowMs(this.#host.access.clock)}]`);
      this.charge();
    } else if (frame[0] === "part") this.#onPart(session, frame, nowMs);
    else session.receive(frame, nowMs);
  }

  #onPart(session: WebSession, part: ClientPartFrame, nowMs: number): void {
    this.#incoming ??= new IncomingParts();
    const frame = this.#incoming.add(part, this.#host.access.limits.maxMessageBytes);
    this.send('["next"]');
    if (frame === undefined) return;
    // The earlier parts have been counted with their messages.
    this.#owedBytes -= part[1];
    this.#incoming = undefined;
    this.#onFrame(session, frame, nowMs);
  }

  async #greet(message: string): Promise<void> {
    const { access, welcome } = this.#host;
    const headers = this.#headers;
    this.#headers = undefined;
    if (message.length > MAX_HELLO_LENGTH)
      throw badFrame(`hello: expected at most ${MAX_HELLO_LENGTH} characters, with the token`);
    const [hello, next] = parseFrames(message);
    if (headers === undefined || hello[0] !== "hello" || next !== undefined)
      throw badFrame("expected one hello, and nothing else before the welcome");
    const [, version, secret, token, readsParts] = hello;
    this.#readsParts = readsParts === true;
    if (version !== CLIENT_PROTOCOL_VERSION)
      throw badFrame(`hello.version: expected ${CLIENT_PROTOCOL_VERSION}, got ${version}`);
    const principal = await access.authenticate({ token: token ?? undefined, headers });
    if (this.#transport === undefined) return;
    this.#session = this.#host.claim(principal, secret);
    this.#session.link = this;
    this.send(`["welcome",${welcome},${wallNowMs(access.clock)}]`);
  }
}
