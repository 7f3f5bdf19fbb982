import type { DeviceClock } from "../../../base/api/named/devices.ts";
import type { PingFrame } from "../../../base/api/protocol/frames.ts";
import type { RemoteClocks } from "../../../base/coordination/clocks/remote-clocks.ts";

/** A heartbeat that comes this long after the last exchange is paired with that exchange's ping, ms. */
const REUSE_MS = 4000;
/** Times that a device has got are converted again once the estimate has moved by this much, ms. */
const TOLERANCE_MS = 2;

/** The estimate with which times were converted, as of `sinceMs`. The last of them is `untilMs`. */
interface Conversion extends DeviceClock {
  readonly sinceMs: number;
  untilMs: number;
  /** Some were converted with a later estimate, which differs from this one. */
  isMixed?: boolean;
}

/** The clock and latency of one connection, from pings and the stamps of heartbeats. One ping is open at a time. */
export class ConnectionClock {
  /** Id of the last ping, and when it was sent. */
  pingId = 0;
  pingMs = 0;
  /** What the last ping waits for. */
  awaits: "nothing" | "heartbeat" | "reply" = "nothing";
  /** Exchanges whose stamps were possible. */
  exchanges = 0;
  /** One way: the median of the last three heartbeats, ms. NaN before the first exchange. */
  latencyMs: number = Number.NaN;
  /** The last exchange: when its ping was sent and arrived, and when it ended. */
  #pingSentMs = Number.NaN;
  #pingArrivedMs = Number.NaN;
  #exchangedMs = Number.NaN;
  #lastMs = Number.NaN;
  #beforeLastMs = Number.NaN;
  #conversion: Conversion | undefined;
  readonly #clocks: RemoteClocks;
  /** Its row in the table of clocks. */
  readonly row: number;

  constructor(clocks: RemoteClocks, row: number) {
    this.#clocks = clocks;
    this.row = row;
    clocks.reset(row);
  }

  /** Whether times may be converted. A single exchange that an outage has delayed would be wrong by half of that. */
  get isMeasured(): boolean {
    return this.exchanges >= 2;
  }

  /** Forgets the estimate, because one of the two clocks may have stood still. */
  reset(): void {
    this.#clocks.reset(this.row);
    this.exchanges = 0;
    this.#exchangedMs = Number.NaN;
    this.#conversion = undefined;
  }

  /** Notes that the device is being sent times up to `untilMs`, by the current estimate. */
  noteConverted(untilMs: number, nowMs: number): void {
    const offsetMs = this.#clocks.offsetAt(this.row, nowMs);
    this.#conversion ??= { ...(this.reading() as DeviceClock), offsetMs, sinceMs: nowMs, untilMs };
    this.#conversion.untilMs = Math.max(this.#conversion.untilMs, untilMs);
    if (this.#errorMs(this.#conversion, Math.max(nowMs, untilMs)) > TOLERANCE_MS)
      this.#conversion.isMixed = true;
  }

  /** How far an earlier estimate is from the current one at `atMs`, ms. */
  #errorMs(then: Conversion, atMs: number): number {
    const expectedMs = then.offsetMs + (then.driftPpm / 1e6) * (atMs - then.sinceMs);
    return Math.abs(this.#clocks.offsetAt(this.row, atMs) - expectedMs);
  }

  /** Whether the times that the device has got are still `right`, have gone `wrong` since, or have all `passed`. */
  checkConverted(nowMs: number): "right" | "wrong" | "passed" {
    const then = this.#conversion;
    if (then === undefined) return "passed";
    if (nowMs <= then.untilMs) {
      const errorMs = this.#errorMs(then, nowMs);
      const { boundMs } = this.reading() as DeviceClock;
      // Congestion makes the estimate worse. It then counts only if it contradicts the earlier one.
      const isWorse = boundMs > 2 * then.boundMs + TOLERANCE_MS;
      if (isWorse && errorMs <= TOLERANCE_MS + boundMs + then.boundMs) return "right";
      if (errorMs <= TOLERANCE_MS && then.isMixed !== true) return "right";
    }
    this.#conversion = undefined;
    return nowMs <= then.untilMs ? "wrong" : "passed";
  }

  /** The next ping, which must be sent at once. */
  ping(nowMs: number, reply: boolean): PingFrame {
    this.pingMs = nowMs;
    this.awaits = reply ? "reply" : "heartbeat";
    return { type: "ping", id: ++this.pingId, reply: reply || undefined };
  }

  /**
   * Takes the stamps of a heartbeat. Returns whether it is the first to echo the last ping. While `isMeshBusy`, it may
   * have waited in its socket, and so cannot raise the latency.
   */
  observe(
    pingId: number,
    pingArrivedMs: number,
    sentMs: number,
    nowMs: number,
    isMeshBusy = false,
  ): boolean {
    const isEcho = this.awaits !== "nothing" && pingId === this.pingId;
    if (isEcho) {
      this.awaits = "nothing";
      this.#pingSentMs = this.pingMs;
      this.#pingArrivedMs = pingArrivedMs;
    }
    // A large fleet gets few pings, and its first ones were measured while the mesh was busy with all the joins.
    if (isEcho || nowMs - this.#exchangedMs >= REUSE_MS) {
      this.#exchangedMs = nowMs;
      if (this.#clocks.observe(this.row, this.#pingSentMs, this.#pingArrivedMs, sentMs, nowMs))
        this.exchanges++;
    }
    if (this.exchanges === 0) return isEcho;
    const a = Math.max(0, nowMs - this.toMesh(sentMs));
    if (isMeshBusy && a > this.latencyMs) return isEcho;
    const b = this.#lastMs;
    const c = this.#beforeLastMs;
    this.latencyMs = Number.isNaN(c) ? a : Math.max(Math.min(a, b), Math.min(Math.max(a, b), c));
    this.#beforeLastMs = b;
    this.#lastMs = a;
    return isEcho;
  }

  /** Undefined for no time, and for an infinite one. */
  toDevice(meshMs: number | undefined): number | undefined {
    if (meshMs === undefined || !Number.isFinite(meshMs)) return undefined;
    return this.#clocks.toRemote(this.row, meshMs);
  }

  toMesh(deviceMs: number): number {
    return this.#clocks.toMesh(this.row, deviceMs);
  }

  reading(): DeviceClock | undefined {
    return this.#clocks.reading(this.row);
  }
}
