import { RemoteClocks } from "../../../../base/coordination/clocks/remote-clocks.ts";
import type { Stamps } from "../../../../base/platform/http/http-answer.ts";

/** One contradiction may be a step of the clock. After a second within this time, the estimate is unused as long, ms. */
const DISTRUST_MS = 600_000;
/** At most one slow exchange is recorded in this time, so that a burst does not displace the fast ones, ms. */
const SLOW_EVERY_MS = 1000;
/** Allowance for whole-millisecond stamps, and for drift since the last exchange, ms. */
const TOLERANCE_MS = 5;
const TOLERATED_DRIFT = 500e-6;

/**
 * The clock behind an endpoint, on the assumption that all of its agents have the same one. Where that is so, it is the
 * better estimate: an agent that is always late in a server's queue never sees a fast exchange of its own.
 */
export class SharedClock {
  readonly #clocks = new RemoteClocks(64);
  #recordedMs = Number.NEGATIVE_INFINITY;
  #contradictedMs = Number.NEGATIVE_INFINITY;
  #distrustedUntilMs = Number.NEGATIVE_INFINITY;

  /** Records an exchange of any agent; `sentMs` and `heardMs` are by the mesh clock. */
  observe(sentMs: number, { receivedMs, answeredMs }: Stamps, heardMs: number): void {
    const { boundMs } = this;
    const sinceMs = heardMs - this.#recordedMs;
    const offsetMs = this.#clocks.offsetAt(0, heardMs);
    const offByMs = Math.max(answeredMs - heardMs - offsetMs, offsetMs - (receivedMs - sentMs));
    const contradicts = offByMs > boundMs + TOLERANCE_MS + TOLERATED_DRIFT * sinceMs;
    if (contradicts && heardMs - this.#contradictedMs < DISTRUST_MS) this.distrust(heardMs);
    if (contradicts) this.#contradictedMs = heardMs;
    const isFast = heardMs - sentMs - (answeredMs - receivedMs) <= 4 * boundMs;
    if (!contradicts && !isFast && sinceMs < SLOW_EVERY_MS) return;
    if (this.#clocks.observe(0, sentMs, receivedMs, answeredMs, heardMs))
      this.#recordedMs = heardMs;
  }

  /** Notes evidence that the endpoint is several systems. */
  distrust(nowMs: number): void {
    this.#distrustedUntilMs = nowMs + DISTRUST_MS;
  }

  /** Whether nothing has recently shown that the endpoint is several systems. */
  isTrusted(nowMs: number): boolean {
    return nowMs >= this.#distrustedUntilMs;
  }

  /** Maximum error of the estimate, ms; Infinity without one. */
  get boundMs(): number {
    return this.#clocks.reading(0)?.boundMs ?? Number.POSITIVE_INFINITY;
  }

  /** Whether it may be the same clock as one that is `offsetMs` ahead at `nowMs`, give or take `boundMs`. */
  agreesWith(offsetMs: number, boundMs: number, nowMs: number): boolean {
    const apartMs = Math.abs(this.#clocks.offsetAt(0, nowMs) - offsetMs);
    return apartMs <= boundMs + this.boundMs + TOLERANCE_MS;
  }

  toRemote(meshMs: number): number {
    return this.#clocks.toRemote(0, meshMs);
  }

  toMesh(remoteMs: number): number {
    return this.#clocks.toMesh(0, remoteMs);
  }
}
