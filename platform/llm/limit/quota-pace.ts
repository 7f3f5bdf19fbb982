/**
 * Spaces requests for an endpoint with a quota, such as requests or tokens per minute. The quota is used up at each of
 * its refusals, so the requests accepted between two pauses give the rate at which it is renewed.
 */

/** Requests are spaced once a quota has refused this many, and more than this share. */
const MIN_REFUSED = 5;
const MIN_REFUSED_SHARE = 1 / 20;
/** After a pause, this share of what was renewed during it may start without spacing. */
const BURST_SHARE = 0.95;
/** A pause this long ends a window, so it renews all that the last period has used, ms. */
const MIN_WINDOW_PAUSE_MS = 10_000;
/** The rate then begins at this share of the measured one. */
const FIRST_SHARE = 0.97;
/** It rises ever faster. A step of that curve takes this many requests, and at least this time. */
const STEP_REQUESTS = 20;
const STEP_MS = 2_000;
const RISE_PER_STEP = 0.06;
const MAX_GAP_MS = 20_000;
/** Older measurements no longer apply, ms. */
const FORGET_MS = 120_000;

/** The time from the end of one pause to the end of the next. */
interface Period {
  readonly sinceMs: number;
  /** The number of the first request that started in it. */
  readonly first: number;
  /** The requests that the preceding pause has made room for. */
  readonly renewed: number;
  /** Its requests that were refused. */
  refused: number;
  /** When its first spaced request started, ms. */
  spacedSinceMs?: number;
}

/** The rate that one endpoint's quota allows. Requests are numbered in the order of their starts. */
export class QuotaPace {
  #period: Period | undefined;
  /** The measured time per accepted request, ms. */
  #gapMs = 0;
  #isSpacing = false;
  /** The first request that is remembered, and the quota's refusals since. */
  #first = 0;
  #refused = 0;

  /** Notes that the quota refused `request` and asked for a pause. `next` is the number of the next request to start. */
  onExhausted(request: number, next: number, pauseMs: number, nowMs: number): void {
    const period = this.#current(request, nowMs);
    this.#refused++;
    this.#isSpacing ||=
      this.#refused >= Math.max(MIN_REFUSED, MIN_REFUSED_SHARE * (next - this.#first));
    if (request < period.first) return;
    const accepted = request - period.first - period.refused;
    if (accepted <= 0) {
      // The pause was too short, so the period continues.
      period.refused++;
      return;
    }
    const measuredMs = (nowMs + pauseMs - period.sinceMs) / accepted;
    // A period in which the mesh was idle measures too long a gap. After the pause there is room for one request.
    this.#gapMs = Math.min(measuredMs, Math.max(pauseMs, 2 * this.#gapMs), MAX_GAP_MS);
    const renewed = pauseMs >= MIN_WINDOW_PAUSE_MS ? accepted : pauseMs / this.#gapMs;
    this.#period = { sinceMs: nowMs + pauseMs, first: next, renewed, refused: 0 };
  }

  /** Notes a refusal that was not the quota's. */
  onRefused(request: number): void {
    if (this.#period !== undefined && request >= this.#period.first) this.#period.refused++;
  }

  /** Notes the start of a request, and returns the minimum time until the next, ms. */
  onStart(request: number, nowMs: number): number {
    const period = this.#current(request, nowMs);
    if (!this.#isSpacing || this.#gapMs === 0) return 0;
    const spaced = request + 1 - period.first - BURST_SHARE * period.renewed;
    if (spaced < 0) return 0;
    period.spacedSinceMs ??= nowMs;
    const steps = Math.min(spaced / STEP_REQUESTS, (nowMs - period.spacedSinceMs) / STEP_MS);
    return this.#gapMs / (FIRST_SHARE * Math.exp(RISE_PER_STEP * steps ** 2));
  }

  #current(request: number, nowMs: number): Period {
    if (this.#period === undefined || nowMs - this.#period.sinceMs > FORGET_MS) {
      this.#period = { sinceMs: nowMs, first: request, renewed: 0, refused: 0 };
      this.#gapMs = 0;
      this.#isSpacing = false;
      this.#first = request;
      this.#refused = 0;
    }
    return this.#period;
  }
}
