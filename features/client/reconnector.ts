/** Keeps one connection to a mesh open, whatever protocol is spoken on it. */
import { type BackOff, backOffMs } from "../../base/platform/back-off.ts";
import { SleepWatch } from "./sleep-watch.ts";
import type { Cancel, Timing } from "./timers.ts";
import type { Channel, Transport } from "./transport.ts";

const RETRY: BackOff = { firstMs: 250, mostMs: 10_000, jitter: 0.75 };
/** How long a connection may take to open and be welcomed. */
const WELCOME_MS = 15_000;
/** Attempts after a silence that get only the transport's `answerMs`. Later ones allow for a mesh that is slow. */
const QUICK_ATTEMPTS = 5;
/** How long `stop` waits for the mesh to confirm. */
const GOODBYE_MS = 1_000;

/** The delay before retry number `attempt` (from 1), ms: at least what the mesh asked for, plus jitter. */
export function retryDelayMs({ random }: Timing, attempt: number, askedMs = 0): number {
  return askedMs + backOffMs(RETRY, attempt, random());
}

/** A connection that is reopened from `start` until `stop`. A subclass speaks the protocol. */
export abstract class Reconnector<Welcome, Frame, Failure extends Error = Error> {
  readonly timing: Timing;
  readonly sleeps: SleepWatch;
  /** The greeting of the open connection; undefined while there is none. */
  welcome: Welcome | undefined;
  /** When the last frame arrived. */
  heardMs = 0;
  protected channel: Channel | undefined;
  /** Consecutive failures. The subclass resets it once a connection has proved useful. */
  protected attempt = 0;
  /** When connecting is given up. The subclass makes it infinite once a mesh has answered. */
  protected giveUpMs = 0;
  readonly #transport: Transport;
  /** The one timer: for the next attempt, the greeting or the next heartbeat. Undefined while stopped. */
  #cancelTimer: Cancel | undefined;
  #onClosed: (() => void) | undefined;
  #quickAttemptsLeft = 0;
  protected outbox: string[] = [];

  constructor(transport: Transport, timing: Timing) {
    this.#transport = transport;
    this.timing = timing;
    // A new connection measures the clock again, and gets everything unfinished again.
    this.sleeps = new SleepWatch(timing, () => {
      if (this.welcome) this.unreachable("the device has slept, or its clock was set");
    });
  }

  /** Sends the first frame of a connection. */
  protected abstract greet(channel: Channel): void;
  protected abstract onFrame(frame: Frame): void;
  /** Joins encoded frames into messages. */
  protected abstract pack(texts: readonly string[], welcome: Welcome): Iterable<string>;
  protected abstract unreachableError(text: string): Failure;
  /** The connection is lost. Unless `isFinal`, another follows. */
  protected abstract onLost(error: Failure, isFinal: boolean): void;

  /** Connects, unless that has begun. Gives up if no mesh answers within `timeoutMs`. */
  start(timeoutMs: number): void {
    if (this.#cancelTimer !== undefined) return;
    this.giveUpMs = this.timing.clock.nowMs() + timeoutMs;
    this.attempt = 0;
    this.#connect();
  }

  /** Closes the connection permanently. */
  async stop(): Promise<void> {
    const wasOpen = this.welcome !== undefined;
    this.flush();
    const channel = this.detach();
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

  /** Sends a frame with the others of this moment, or drops it if there is no connection. */
  send(text: string): void {
    if (this.welcome === undefined) return;
    if (this.outbox.push(text) === 1) queueMicrotask(() => this.flush());
  }

  /** Sends the first `count` waiting frames. */
  protected flush(count: number = this.outbox.length): void {
    const texts = this.outbox.splice(0, count);
    if (this.welcome) for (const batch of this.pack(texts, this.welcome)) this.channel?.send(batch);
  }

  protected unreachable(cause: string, isFinal = false): void {
    const what = this.welcome ? "lost the connection to" : "cannot reach a mesh at";
    // A proxy may answer anything while its mesh restarts.
    const isPatient = this.giveUpMs === Number.POSITIVE_INFINITY && !this.welcome;
    const givesUp = !isPatient && (isFinal || this.timing.clock.nowMs() >= this.giveUpMs);
    this.lose(this.unreachableError(`${what} ${this.#transport.name}: ${cause}`), givesUp);
  }

  /** Replaces a connection on which nothing arrives, and whose node may therefore hang. */
  protected replaceSilent(cause: string): void {
    this.#quickAttemptsLeft = QUICK_ATTEMPTS;
    this.unreachable(cause);
  }

  protected lose(error: Failure, isFinal: boolean, retryAfterMs?: number): void {
    this.detach()?.close(false);
    if (!isFinal) {
      const delayMs = retryDelayMs(this.timing, ++this.attempt, retryAfterMs);
      const leftMs = this.giveUpMs - this.timing.clock.nowMs();
      this.setTimer(Math.min(delayMs, leftMs), () => this.#connect());
    }
    this.onLost(error, isFinal);
  }

  protected setTimer(delayMs: number, run: () => void): void {
    this.#cancelTimer?.();
    this.#cancelTimer = this.timing.after(Math.max(0, delayMs), run);
  }

  #connect(): void {
    const answerMs = this.#quickAttemptsLeft > 0 ? this.#transport.answerMs : undefined;
    if (answerMs !== undefined) this.#quickAttemptsLeft--;
    this.setTimer(answerMs ?? WELCOME_MS, () => this.unreachable("no mesh answered"));
    try {
      const channel = this.#transport.connect({
        open: () => channel === this.channel && this.greet(channel),
        frame: (text) => channel === this.channel && this.#onText(text),
        close: (message, isFinal) =>
          channel === this.channel ? this.unreachable(message, isFinal) : this.#onClosed?.(),
      });
      this.channel = channel;
    } catch (error) {
      this.unreachable((error as Error).message);
    }
  }

  #onText(text: string): void {
    this.heardMs = this.timing.clock.nowMs();
    this.#quickAttemptsLeft = 0;
    const { channel } = this;
    this.sleeps.check();
    let frames: Frame[];
    try {
      const parsed = JSON.parse(text);
      frames = Array.isArray(parsed) ? parsed : [parsed];
    } catch {
      this.unreachable("the server does not speak the mesh's protocol");
      return;
    }
    // A frame may end the connection.
    for (const frame of frames) if (channel === this.channel && frame) this.onFrame(frame);
  }

  /** Forgets the connection, and returns its channel to close. */
  protected detach(): Channel | undefined {
    const { channel } = this;
    this.#cancelTimer?.();
    this.#cancelTimer = this.channel = this.welcome = undefined;
    this.outbox = [];
    return channel;
  }
}
