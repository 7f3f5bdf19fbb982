/**
 * The link to one other node: what is to be said goes out in frames, is kept until that node has it, and comes out
 * there once and in order. Pure. Both clocks are compared by exchanges only: nothing is taken in before the offset
 * between them is known.
 */
import { ClockOffset, type ClockReading } from "../coordination/clock-offset.ts";
import { type Acknowledgement, type LinkFrame, LinkReceiver, LinkSender } from "./link.ts";

/** How often the other clock is asked, ms. */
const PING_MS = 1_000;
/** A first ping that was not answered is sent again after this time, ms. */
const FIRST_PING_MS = 100;

/** What goes over a link, T in a frame. Times are ms of the clock of whoever wrote them. */
export type LinkWord<T> =
  | { readonly kind: "frame"; readonly frame: LinkFrame<T>; readonly ack: Acknowledgement | null }
  | { readonly kind: "ack"; readonly ack: Acknowledgement }
  | { readonly kind: "ping"; readonly t0Ms: number }
  | { readonly kind: "pong"; readonly t0Ms: number; readonly t1Ms: number; readonly t2Ms: number };

/** One node's end. */
export class NodeLink<T> {
  readonly #sender: LinkSender<T>;
  readonly #receiver = new LinkReceiver<T>();
  readonly #clock = new ClockOffset();
  /** Frames have come that the other end has not been told of. */
  #untold = 0;
  #pingAtMs = 0;

  /** `arrived`: a payload has come to the other end. */
  constructor(arrived?: (payload: T) => void) {
    this.#sender = new LinkSender<T>(1, { firstRetryMs: 250 }, arrived);
  }

  /** What is known of the other clock; undefined before the first exchange. */
  get clock(): ClockReading | undefined {
    return this.#clock.reading;
  }

  /** Frames that are not acknowledged. */
  get waiting(): number {
    return this.#sender.waiting;
  }

  /** Frames that have come, and the other end has not been told so. */
  get untold(): number {
    return this.#untold;
  }

  /** Whether it takes another frame. */
  get hasRoom(): boolean {
    return this.#sender.hasRoom;
  }

  /** What is due: pings, and frames once more. */
  tick(nowMs: number): LinkWord<T>[] {
    const words: LinkWord<T>[] = [];
    if (nowMs >= this.#pingAtMs) {
      this.#pingAtMs = nowMs + (this.#clock.reading === undefined ? FIRST_PING_MS : PING_MS);
      words.push({ kind: "ping", t0Ms: nowMs });
    }
    for (const frame of this.#sender.retry(nowMs)) words.push({ kind: "frame", frame, ack: null });
    return words;
  }

  /**
   * Frames of what `next` gives, as long as it gives something and the window has room. The first one, or a word of its
   * own, says what has come from the other end: call it soon while there is something {@link untold}.
   */
  pump(nowMs: number, next: () => T | undefined): LinkWord<T>[] {
    const words: LinkWord<T>[] = [];
    while (this.#sender.hasRoom) {
      const payload = next();
      if (payload === undefined) break;
      const frame = this.#sender.send(payload, nowMs) as LinkFrame<T>;
      words.push({ kind: "frame", frame, ack: this.owedWord() });
    }
    const ack = this.owedWord();
    if (ack !== null) words.push({ kind: "ack", ack });
    return words;
  }

  /** What has come and the other end has not been told, for who says so now; null when there is nothing. */
  owedWord(): Acknowledgement | null {
    if (this.#untold === 0) return null;
    this.#untold = 0;
    return this.#receiver.acknowledgement;
  }

  /** Takes a word of the other end; what is to be said at once, and what has come, in order. */
  take(word: LinkWord<T>, nowMs: number): { words: LinkWord<T>[]; payloads: readonly T[] } {
    switch (word.kind) {
      case "ping":
        return {
          words: [{ kind: "pong", t0Ms: word.t0Ms, t1Ms: nowMs, t2Ms: nowMs }],
          payloads: [],
        };
      case "pong":
        this.#clock.observe(word.t0Ms, word.t1Ms, word.t2Ms, nowMs);
        return { words: [], payloads: [] };
      case "ack":
        this.#sender.acknowledge(word.ack, nowMs);
        return { words: [], payloads: [] };
      case "frame":
        if (word.ack !== null) this.#sender.acknowledge(word.ack, nowMs);
        // It comes again, and by then the times in it can be read.
        if (this.#clock.reading === undefined) return { words: [], payloads: [] };
        this.#untold++;
        return { words: [], payloads: this.#receiver.take(word.frame) };
      default:
        word satisfies never;
        return { words: [], payloads: [] };
    }
  }
}
