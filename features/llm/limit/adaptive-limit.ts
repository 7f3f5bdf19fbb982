/**
 * Finds how many requests an endpoint can take at once, and how fast they may start. Like TCP's congestion window, the
 * limit grows quickly until the endpoint objects, and then stays near that level and probes above it.
 */
import { backOffMs } from "../../../base/platform/back-off.ts";
import { QueueDetector } from "./queue-detector.ts";
import { QuotaPace } from "./quota-pace.ts";

/** How a request ended. */
export type RequestOutcome =
  | { readonly type: "answered" | "timed-out" }
  /** A failure or a cancellation that says nothing about the endpoint's load. */
  | { readonly type: "other" }
  /** The endpoint refused it for lack of capacity. `waitMs` is the wait that it named. */
  | { readonly type: "busy"; readonly waitMs?: number | undefined }
  /** A status of 500 or more, which is how some servers report overload. */
  | { readonly type: "server-error" }
  /** A quota is used up, and all requests to the model pause. `why` is the endpoint's message. */
  | { readonly type: "quota"; readonly pauseMs: number; readonly why: string };

/** A request in flight. */
export interface Flight {
  /** Its place in the order of starts. */
  readonly number: number;
  readonly startedMs: number;
  /** The requests in flight at its start, including it. */
  readonly load: number;
  /** When its first token arrived, ms. */
  firstTokenAtMs: number | undefined;
}

const FIRST_LIMIT = 32;
/** Until the endpoint has reacted at all, the limit doubles at this interval, up to {@link MAX_UNTESTED_LIMIT}. */
const UNTESTED_DOUBLING_MS = 1_000;
const MAX_UNTESTED_LIMIT = 128;
/** Growth for each prompt first token. At the maximum the limit triples in the time of one answer. */
const MAX_GROWTH = 2;
/** A queue shows later than a refusal, so the limit approaches it more slowly. */
const QUEUED_GROWTH = 0.4;
/** At the minimum, an endpoint with fixed slots refuses one request in 25. */
const MIN_GROWTH = 1 / 25;
/** Starts are spread at this multiple of the rate that the limit allows, so that a refusal arrives before many more leave. */
const PACE = 1.2;
const MAX_GAP_MS = 20;
/** Starts that may leave together after a quiet time: this many, or those of {@link BURST_MS} if that is more. */
const BURST = 6;
const BURST_MS = 20;
/** After this many refusals in a row the endpoint takes no request at all, and is tried with single ones. */
const CLOSED_AFTER = 3;
/** The time between those doubles, up to the wait that the endpoint names or else to this maximum, ms. */
const FIRST_CLOSED_GAP_MS = 250;
const MAX_CLOSED_GAP_MS = 4_000;
/** When this many successive requests are refused, the next ones start a round trip apart. */
const MIN_STREAK = 2;
/** Weight of a new sample in the moving average. */
const SMOOTHING = 0.05;

/** The limit for one model at one endpoint. It has no timers: every method is given the time, in ms. */
export class AdaptiveLimit {
  readonly #maxLimit: number;
  readonly #queue = new QueueDetector();
  #quota = new QuotaPace();
  #limit = FIRST_LIMIT;
  #inFlight = 0;
  #next = 0;
  /** When the first request started; undefined before that, and once the endpoint has reacted. */
  #untestedSinceMs: number | undefined;
  /** The requests in flight when the endpoint last objected; undefined while the limit grows freely. */
  #capacity: number | undefined;
  /** Refusals since the limit last grew freely. Each makes the next probe later. */
  #objections = 0;
  /** The number of the first request after the last refusal. */
  #firstAfterRefusal = 0;
  #firstAfterTimeout = 0;
  #refusalsInRow = 0;
  /** The server errors since the last answer. `isOutage`: a request has failed alone, so load is not their cause. */
  #errors: { count: number; isOutage: boolean; readonly limitBefore: number } | undefined;
  /** The number of the first request after server errors have last lowered the limit. */
  #firstAfterErrors = 0;
  /** The latest run of successive requests that were refused, and the number of its last. */
  #streak = { length: 0, last: 0 };
  /** After such a run: the time between starts, and until when it applies, ms. */
  #caution = { gapMs: 0, untilMs: Number.NEGATIVE_INFINITY };
  #limitBeforeRefusals = FIRST_LIMIT;
  /** Moving average of the duration of answered requests, ms. */
  #durationMs = Number.POSITIVE_INFINITY;
  #nextStartMs = Number.NEGATIVE_INFINITY;

  constructor(maxLimit: number) {
    this.#maxLimit = maxLimit;
  }

  /** How many requests in a row the endpoint has refused. */
  get refusalsInRow(): number {
    return this.#refusalsInRow;
  }

  /** The earliest start of another request; Infinity if one in flight has to answer or end first. */
  nextStartMs(): number {
    const allowed = Math.min(this.#maxLimit, Math.floor(this.#limit));
    if (this.#inFlight < allowed) return this.#nextStartMs;
    const ceiling = Math.min(this.#maxLimit, MAX_UNTESTED_LIMIT);
    if (this.#untestedSinceMs === undefined || this.#inFlight >= ceiling)
      return Number.POSITIVE_INFINITY;
    const doublings = 1 + Math.floor(Math.log2(this.#inFlight / FIRST_LIMIT));
    return Math.max(this.#nextStartMs, this.#untestedSinceMs + doublings * UNTESTED_DOUBLING_MS);
  }

  /** Starts no request before `untilMs`, and no burst then. */
  holdUntil(untilMs: number): void {
    this.#nextStartMs = Math.max(this.#nextStartMs, untilMs);
  }

  /** Call it when a quota has ended its pause early. What was measured of that quota no longer applies. */
  resume(nowMs: number): void {
    this.#quota = new QuotaPace();
    this.#nextStartMs = nowMs;
  }

  /** Starts a request, at {@link nextStartMs} or later. */
  start(nowMs: number): Flight {
    const number = this.#next++;
    if (number === 0) this.#untestedSinceMs = nowMs;
    this.#limit = Math.max(this.#limit, ++this.#inFlight);
    this.#queue.onStart(number, this.#inFlight);
    const ownGapMs = Math.min(MAX_GAP_MS, this.#durationMs / (PACE * this.#limit));
    const cautionMs = nowMs < this.#caution.untilMs ? this.#caution.gapMs : 0;
    const quotaGapMs = Math.max(this.#quota.onStart(number, nowMs), this.#closedGapMs(), cautionMs);
    const creditMs = quotaGapMs > ownGapMs ? BURST_MS : Math.max(BURST_MS, BURST * ownGapMs);
    const dueMs = Math.max(this.#nextStartMs, nowMs - creditMs);
    this.#nextStartMs = dueMs + Math.max(ownGapMs, quotaGapMs);
    return { number, startedMs: nowMs, load: this.#inFlight, firstTokenAtMs: undefined };
  }

  /** Notes a first token, `timeMs` after the request was sent. The limit grows only if more requests `areWaiting`. */
  onFirstToken(flight: Flight, timeMs: number, areWaiting: boolean, nowMs: number): void {
    flight.firstTokenAtMs = nowMs;
    this.#untestedSinceMs = undefined;
    if (flight.number >= this.#firstAfterRefusal) {
      if (this.#closedGapMs() > 0) this.#nextStartMs = Math.min(this.#nextStartMs, nowMs);
      this.#refusalsInRow = 0;
    }
    this.#judgeQueue(flight, timeMs);
    if (!areWaiting || 2 * this.#inFlight < this.#limit) return;
    const mostGrowth = this.#queue.hasQueued ? QUEUED_GROWTH : MAX_GROWTH;
    const growth = this.#queue.isPrompt(timeMs) ? Math.min(mostGrowth, this.#growth()) : MIN_GROWTH;
    this.#limit = Math.min(this.#maxLimit, this.#limit + growth);
  }

  /** Ends a request. */
  end(flight: Flight, outcome: RequestOutcome, nowMs: number): void {
    const { number, startedMs, firstTokenAtMs } = flight;
    this.#inFlight--;
    if (firstTokenAtMs === undefined) this.#judgeQueue(flight, undefined);
    switch (outcome.type) {
      case "answered": {
        const tookMs = nowMs - startedMs;
        const usualMs = Number.isFinite(this.#durationMs) ? this.#durationMs : tookMs;
        this.#durationMs = usualMs + SMOOTHING * (tookMs - usualMs);
        this.#queue.onAnswered(nowMs - (firstTokenAtMs ?? nowMs));
        this.#errors = undefined;
        break;
      }
      case "busy":
        this.#countRefusal(number);
        this.#onBusy(flight, outcome.waitMs, nowMs);
        break;
      case "quota":
        this.#countRefusal(number);
        this.#onExhausted(flight, outcome.pauseMs, nowMs);
        break;
      case "server-error":
        this.#onServerError(flight);
        break;
      case "timed-out":
        if (firstTokenAtMs === undefined) this.#onTimeout(number);
        break;
      case "other":
        break;
    }
  }

  /** Slow at the level at which the endpoint objected, and faster the further the limit has passed it. */
  #growth(): number {
    if (this.#capacity === undefined) return MAX_GROWTH;
    if (this.#limit < this.#capacity) return Math.min(MAX_GROWTH, this.#capacity - this.#limit);
    const probe = Math.max(MIN_GROWTH, 2 ** -(1 + this.#objections));
    const passed = Math.max(0, Math.floor(this.#limit) - this.#capacity - 1) / this.#capacity;
    if (probe + passed < MAX_GROWTH) return probe + passed;
    this.#growFreely();
    return MAX_GROWTH;
  }

  #growFreely(): void {
    this.#capacity = undefined;
    this.#objections = 0;
  }

  #judgeQueue({ number }: Flight, timeMs: number | undefined): void {
    const enough = this.#queue.onFirstToken(number, timeMs);
    if (enough !== undefined) this.#limit = Math.min(this.#limit, Math.max(2, Math.ceil(enough)));
  }

  #countRefusal(number: number): void {
    this.#untestedSinceMs = undefined;
    // Requests that left before the last refusal was known belong to that refusal.
    if (number < this.#firstAfterRefusal) return;
    if (number > this.#firstAfterRefusal) this.#refusalsInRow = 0;
    if (this.#refusalsInRow++ === 0) this.#limitBeforeRefusals = this.#limit;
    this.#firstAfterRefusal = this.#next;
    this.#objections++;
  }

  #onBusy(flight: Flight, waitMs: number | undefined, nowMs: number): void {
    const closedMs = this.#closedGapMs(waitMs);
    if (closedMs === 0 && this.#inFlight === 0) {
      // It was the only request, so the endpoint objects to the rate, and a lower limit would not help.
      this.holdUntil(nowMs + FIRST_CLOSED_GAP_MS);
      this.#onExhausted(flight, FIRST_CLOSED_GAP_MS, nowMs);
      return;
    }
    if (closedMs === 0) {
      this.#countStreak(flight, nowMs);
      this.#quota.onRefused(flight.number);
      // The endpoint has accepted the others that are in flight, or their refusals will follow.
      this.#capacity = Math.max(1, this.#inFlight);
      this.#limit = Math.min(this.#limit, this.#capacity);
      return;
    }
    // Fewer requests have not helped, so this is an outage or a quota that the endpoint does not name.
    this.holdUntil(nowMs + closedMs);
    this.#onExhausted(flight, closedMs, nowMs);
    this.#limit = Math.max(this.#limit, this.#limitBeforeRefusals);
    this.#growFreely();
  }

  /**
   * If successive requests are refused, a quota may be used up. It takes {@link CLOSED_AFTER} round trips to find
   * that out, so only one request starts in each.
   */
  #countStreak({ number, startedMs }: Flight, nowMs: number): void {
    const { length, last } = this.#streak;
    this.#streak = { length: number === last + 1 ? length + 1 : 1, last: number };
    if (this.#streak.length < MIN_STREAK) return;
    const gapMs = nowMs - startedMs;
    this.#caution = { gapMs, untilMs: nowMs + 2 * gapMs };
  }

  #onExhausted({ number, startedMs }: Flight, pauseMs: number, nowMs: number): void {
    const roundTripMs = nowMs - startedMs;
    this.#quota.onExhausted({ request: number, next: this.#next, pauseMs, roundTripMs }, nowMs);
  }

  /** The time between single requests to an endpoint that refuses all of them, ms; otherwise 0. */
  #closedGapMs(mostMs = MAX_CLOSED_GAP_MS): number {
    const tries = this.#refusalsInRow - CLOSED_AFTER + 1;
    return tries < 1 ? 0 : backOffMs({ firstMs: FIRST_CLOSED_GAP_MS, mostMs }, tries);
  }

  /** Unlike a refusal, an error does not show how many requests the endpoint takes: llama.cpp fails all that are running. */
  #onServerError({ number, load: loadAtStart }: Flight): void {
    this.#untestedSinceMs = undefined;
    this.#errors ??= { count: 0, isOutage: false, limitBefore: this.#limit };
    const errors = this.#errors;
    if (++errors.count < CLOSED_AFTER || errors.isOutage || number < this.#firstAfterErrors) return;
    const load = Math.min(Math.floor(this.#limit), Math.max(loadAtStart, this.#inFlight + 1));
    if (load === 1) {
      errors.isOutage = true;
      this.#limit = errors.limitBefore;
      this.#growFreely();
      return;
    }
    this.#firstAfterErrors = this.#next;
    this.#objections++;
    this.#capacity = load - 1;
    this.#limit = Math.ceil(load / 2);
  }

  /** A request that timed out without a token may have waited in the endpoint's queue all that time. */
  #onTimeout(number: number): void {
    if (number < this.#firstAfterTimeout) return;
    this.#firstAfterTimeout = this.#next;
    this.#untestedSinceMs = undefined;
    this.#limit = Math.max(1, this.#limit / 2);
  }
}
