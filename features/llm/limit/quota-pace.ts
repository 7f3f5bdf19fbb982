/**
 * Spaces requests for an endpoint with a quota, such as requests or tokens per minute. The quota is used up at each of
 * its refusals, so the requests accepted between two pauses give the rate at which it is renewed.
 *
 * A quota that the endpoint does not name is followed less closely: there are more refusals, and at a few requests a
 * second the rate is lower.
 */

/** A quota begins to space requests once this many, and more than this share, have been refused. */
const MIN_REFUSED = 5;
const MIN_REFUSED_SHARE = 1 / 20;
/** A pause this long ends a window, so it renews all that the last period has used, ms. */
const MIN_WINDOW_PAUSE_MS = 10_000;
/** After a pause, the rate begins at this share of the measured one. */
const FIRST_SHARE = 0.97;
/** It rises ever faster. A step of that curve takes this many requests, and at least this time. */
const STEP_REQUESTS = 30;
const STEP_MS = 2_000;
const RISE_PER_STEP = 0.06;
/**
 * A single pause may be due to another user of the key, and its measurement far too low. If no second pause follows
 * within {@link STEP_MS}, each further step takes only one request, and at least this time, ms.
 */
const UNCONFIRMED_STEP_MS = 200;
/** A quota is assumed to save up no more than it renews in this time, ms. */
export const QUOTA_WINDOW_MS = 60_000;
const MAX_GAP_MS = 20_000;
/** Older measurements no longer apply, ms. */
const FORGET_MS = 120_000;

/** The requests from the end of one pause to the beginning of the next. */
interface Period {
  readonly sinceMs: number;
  /** The number of its first request. */
  readonly first: number;
  /** Its requests that were refused. */
  refused: number;
  /** When its first spaced request started, ms. */
  spacedSinceMs?: number;
}

/** A period that a refusal has ended, with the pause after it. Refusals of its requests may still arrive. */
interface EndedPeriod extends Period {
  readonly started: number;
  readonly endedMs: number;
  /** The least and the most time per request that its measurement may give, ms. */
  readonly leastGapMs: number;
  readonly mostGapMs: number;
  /** The first period also spends what the quota had saved up, so it measures too high a rate. */
  readonly isFirst: boolean;
}

/** A refusal by the quota. */
export interface QuotaRefusal {
  readonly request: number;
  /** The number of the next request to start. */
  readonly next: number;
  readonly pauseMs: number;
  /** From the start of the request to its refusal, ms. */
  readonly roundTripMs: number;
}

/** The rate that one endpoint's quota allows. Requests are numbered in the order of their starts. */
export class QuotaPace {
  #period: Period | undefined;
  #ended: EndedPeriod | undefined;
  #isSpacing = false;
  /** The first request that is remembered, and the refusals since. */
  #first = 0;
  #refused = 0;

  /** Notes that the quota refused a request and asked for a pause. */
  onExhausted({ request, next, pauseMs, roundTripMs }: QuotaRefusal, nowMs: number): void {
    const period = this.#current(request, nowMs);
    const accepted = request - period.first - period.refused;
    this.onRefused(request);
    this.#isSpacing ||=
      this.#refused >= Math.max(MIN_REFUSED, MIN_REFUSED_SHARE * (next - this.#first));
    if (request < period.first) return;
    const sinceMs = nowMs + pauseMs;
    if (accepted <= 0) {
      // The pause was too short, so it continues.
      this.#period = { ...period, sinceMs };
      return;
    }
    const isFirst = this.#ended === undefined;
    this.#ended = {
      ...period,
      started: next - period.first,
      endedMs: nowMs,
      leastGapMs: isFirst ? Math.min(pauseMs, roundTripMs, QUOTA_WINDOW_MS / accepted) : 0,
      mostGapMs: 2 * this.#gapMs(period),
      isFirst,
    };
    this.#period = { sinceMs, first: next, refused: 0 };
  }

  /** Notes a refusal, also one that was not the quota's. */
  onRefused(request: number): void {
    this.#refused++;
    const period = [this.#period, this.#ended].find((it) => it && request >= it.first);
    if (period !== undefined) period.refused++;
  }

  /** Notes the start of a request, and returns the minimum time until the next, ms. */
  onStart(request: number, nowMs: number): number {
    const period = this.#current(request, nowMs);
    if (!this.#isSpacing || this.#ended === undefined) return 0;
    // What was renewed during the pause may start without spacing.
    const spaced = request + 1 - period.first - period.refused - this.#renewed(this.#ended, period);
    if (spaced < 0) return 0;
    period.spacedSinceMs ??= nowMs;
    const spacedMs = nowMs - period.spacedSinceMs;
    const steps = this.#ended.isFirst
      ? Math.min(spaced, Math.max(0, spacedMs - STEP_MS) / UNCONFIRMED_STEP_MS)
      : Math.min(spaced / STEP_REQUESTS, spacedMs / STEP_MS);
    return this.#gapMs(period) / (FIRST_SHARE * Math.exp(RISE_PER_STEP * steps ** 2));
  }

  /** The time per request that the last period has measured, ms; 0 without one. */
  #gapMs(period: Period): number {
    const ended = this.#ended;
    if (ended === undefined) return 0;
    const pauseMs = period.sinceMs - ended.endedMs;
    const measuredMs = (period.sinceMs - ended.sinceMs) / acceptedIn(ended);
    const leastMs = pauseMs >= MIN_WINDOW_PAUSE_MS ? 0 : ended.leastGapMs;
    // A period in which the mesh was idle measures too long a gap. After the pause there is room for one request.
    return Math.min(Math.max(measuredMs, leastMs), Math.max(pauseMs, ended.mostGapMs), MAX_GAP_MS);
  }

  /** The requests that the pause between two periods has made room for. */
  #renewed(ended: EndedPeriod, period: Period): number {
    const pauseMs = period.sinceMs - ended.endedMs;
    if (pauseMs >= MIN_WINDOW_PAUSE_MS) return acceptedIn(ended);
    return ended.isFirst ? 0 : pauseMs / this.#gapMs(period);
  }

  #current(request: number, nowMs: number): Period {
    if (this.#period === undefined || nowMs - this.#period.sinceMs > FORGET_MS) {
      this.#period = { sinceMs: nowMs, first: request, refused: 0 };
      this.#ended = undefined;
      this.#isSpacing = false;
      this.#first = request;
      this.#refused = 0;
    }
    return this.#period;
  }
}

function acceptedIn({ started, refused }: EndedPeriod): number {
  return Math.max(1, started - refused);
}
