/**
 * The link to one other node. Payloads are sent in frames, kept until acknowledged, and delivered once and in order.
 * Does no I/O. The clock offset is measured only by ping exchanges, and no frame is accepted before it is known.
 */
import {
  ClockOffset,
  type ClockReading,
} from "../../../../base/coordination/clocks/clock-offset.ts";
import { type Acknowledgement, type LinkFrame, LinkReceiver, LinkSender } from "./link.ts";

/** Ping interval for measuring the clock offset, ms. */
const PING_MS = 1_000;
/** Ping interval until the first reply, ms. */
const FIRST_PING_MS = 100;

/** A message on a link; `T` is the frame payload. Times are in ms, by the clock of the node that wrote them. */
export type LinkPacket<T> =
  | { readonly kind: "frame"; readonly frame: LinkFrame<T>; readonly ack: Acknowledgement | null }
  | { readonly kind: "ack"; readonly ack: Acknowledgement }
  | { readonly kind: "ping"; readonly t0Ms: number }
  | { readonly kind: "pong"; readonly t0Ms: number; readonly t1Ms: number; readonly t2Ms: number };

/** One end of a link. */
export class NodeLink<T> {
  readonly #sender: LinkSender<T>;
  readonly #receiver = new LinkReceiver<T>();
  readonly #clock = new ClockOffset();
  /** Number of frames received but not yet acknowledged. */
  unacknowledged = 0;
  #pingAtMs = 0;

  /** `arrived` is called when the other end acknowledges a payload. */
  constructor(arrived?: (payload: T) => void) {
    this.#sender = new LinkSender<T>(1, { firstRetryMs: 250 }, arrived);
  }

  /** The estimate of the other node's clock; undefined before the first ping exchange. */
  get clock(): ClockReading | undefined {
    return this.#clock.reading;
  }

  /**
   * The other node's clock minus ours, ms; 0 unless the pings prove that they differ. A moving sector's calls are sorted
   * by time, and the pings of a busy node can be off by far more than synchronised clocks are.
   */
  get offsetMs(): number {
    const { clock } = this;
    return clock !== undefined && Math.abs(clock.offsetMs) > clock.boundMs ? clock.offsetMs : 0;
  }

  /** Number of sent frames that are unacknowledged. */
  get waiting(): number {
    return this.#sender.waiting;
  }

  /** Whether the window has room for another frame. */
  get hasRoom(): boolean {
    return this.#sender.hasRoom;
  }

  /** Returns the pings and retransmissions that are due. */
  tick(nowMs: number): LinkPacket<T>[] {
    const packets: LinkPacket<T>[] = [];
    if (nowMs >= this.#pingAtMs) {
      this.#pingAtMs = nowMs + (this.#clock.reading === undefined ? FIRST_PING_MS : PING_MS);
      packets.push({ kind: "ping", t0Ms: nowMs });
    }
    for (const frame of this.#sender.retry(nowMs))
      packets.push({ kind: "frame", frame, ack: null });
    return packets;
  }

  /**
   * Builds frames from `next` until it is exhausted or the window is full. A pending acknowledgement goes in the first
   * frame, or alone if there is none. Call this soon whenever {@link unacknowledged} is above 0.
   */
  pump(nowMs: number, next: () => T | undefined): LinkPacket<T>[] {
    const packets: LinkPacket<T>[] = [];
    while (this.#sender.hasRoom) {
      const payload = next();
      if (payload === undefined) break;
      const frame = this.#sender.send(payload, nowMs) as LinkFrame<T>;
      packets.push({ kind: "frame", frame, ack: this.takeAck() });
    }
    const ack = this.takeAck();
    if (ack !== null) packets.push({ kind: "ack", ack });
    return packets;
  }

  /** Takes the pending acknowledgement, which the caller must send; null if there is none. */
  takeAck(): Acknowledgement | null {
    if (this.unacknowledged === 0) return null;
    this.unacknowledged = 0;
    return this.#receiver.acknowledgement;
  }

  /** Handles a message from the other end. Returns the replies to send now, and the delivered payloads in order. */
  take(packet: LinkPacket<T>, nowMs: number): { packets: LinkPacket<T>[]; payloads: readonly T[] } {
    if (packet.kind === "ping") {
      const { t0Ms } = packet;
      return { packets: [{ kind: "pong", t0Ms, t1Ms: nowMs, t2Ms: nowMs }], payloads: [] };
    }
    if (packet.kind === "pong") this.#clock.observe(packet.t0Ms, packet.t1Ms, packet.t2Ms, nowMs);
    else if (packet.ack) this.#sender.acknowledge(packet.ack, nowMs);
    // A frame that arrives before the clock offset is known is dropped. When it is resent, its times can be converted.
    if (packet.kind !== "frame" || this.clock === undefined) return { packets: [], payloads: [] };
    this.unacknowledged++;
    return { packets: [], payloads: this.#receiver.take(packet.frame) };
  }
}
