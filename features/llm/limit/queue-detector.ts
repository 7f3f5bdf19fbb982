/**
 * Detects that an endpoint queues requests, from the time to their first tokens. That time also depends on the prompts,
 * so the detector compares groups of requests, and checks afterwards that a lower limit has shortened it.
 */

/** One request's time to the first token. */
interface Sample {
  /** Its place in its group. */
  readonly place: number;
  readonly timeMs: number;
}

/** Requests that started one after another. Groups formed by arrival would favor fast requests. */
interface Group {
  readonly first: number;
  /** By place, the requests in flight at its start. */
  readonly loads: number[];
  readonly samples: Sample[];
  /** Requests that ended without a token. */
  ended: number;
}

const GROUP_SIZE = 20;
/** A group is judged without its slowest requests, which may hang. */
const JUDGED_AT = 15;
/** The place, by time, of the sample that stands for a group. */
const TYPICAL = 5;
/** Waits at the endpoint, as shares of the time that it works on a request. */
const SHORT_WAIT = 0.2;
const TARGET_WAIT = 0.3;
const LONG_WAIT = 0.6;
const CLEAR_LEAD = 3;
/** Shorter times are dominated by the network and by this process, ms. */
const MIN_WORK_MS = 100;
/** One group lowers the limit to no less than this share. */
const MIN_FACTOR = 0.5;
/** A reduction has helped if it saved this share of the time that it should have saved. */
const MIN_EFFECT = 1 / 3;
/** Weight of a new sample in the moving average. */
const SMOOTHING = 0.05;

/** One endpoint's times to the first token. Requests are numbered in the order of their starts. */
export class QueueDetector {
  /** The time to the first token without a queue, ms. */
  #baselineMs = Number.POSITIVE_INFINITY;
  /** Moving average of the time from the first token to the end, ms. */
  #writingMs: number | undefined;
  #group: Group | undefined;
  #hasBaseline = false;
  #hasQueued = false;
  /** The typical request of the last group, if that lowered the limit. `totalMs` is its wait plus the work. */
  #reduced:
    | { readonly timeMs: number; readonly totalMs: number; readonly load: number }
    | undefined;

  /** Whether the endpoint is known to queue. */
  get hasQueued(): boolean {
    return this.#hasQueued;
  }

  /** Notes a start, with the number of requests in flight including it. */
  onStart(request: number, inFlight: number): void {
    this.#group ??= { first: request, loads: [], samples: [], ended: 0 };
    if (this.#group.loads.length < GROUP_SIZE) this.#group.loads.push(inFlight);
  }

  /**
   * Notes a request's time to the first token, or with undefined that it has none. If the endpoint turns out to queue,
   * returns the number of requests in flight that keeps it busy.
   */
  onFirstToken(request: number, timeMs: number | undefined): number | undefined {
    if (!this.#hasBaseline && timeMs !== undefined)
      this.#baselineMs = Math.min(this.#baselineMs, timeMs);
    const group = this.#group;
    if (group === undefined || request < group.first || request >= group.first + GROUP_SIZE)
      return undefined;
    if (timeMs === undefined) group.ended++;
    else group.samples.push({ place: request - group.first, timeMs });
    if (group.ended + group.samples.length < JUDGED_AT) return undefined;
    this.#group = undefined;
    return group.samples.length > group.ended ? this.#judge(group) : undefined;
  }

  /** Notes the time from a request's first token to its end. */
  onAnswered(writingMs: number): void {
    this.#writingMs ??= writingMs;
    this.#writingMs += SMOOTHING * (writingMs - this.#writingMs);
  }

  /** Whether a request with this time to the first token has hardly waited at the endpoint. */
  isPrompt(timeMs: number): boolean {
    const tolerated = this.#hasQueued ? SHORT_WAIT : LONG_WAIT;
    return timeMs - this.#baselineMs <= tolerated * this.#workMs;
  }

  get #workMs(): number {
    return Math.max(MIN_WORK_MS, this.#baselineMs + (this.#writingMs ?? 0));
  }

  #judge({ samples, loads }: Group): number | undefined {
    samples.sort((a, b) => a.timeMs - b.timeMs);
    const [fastest, typical] = [samples[0], samples[TYPICAL]];
    const load = loads[typical.place];
    const isSlowByItself = this.#hasNotHelped(typical, load) || this.#overtakes(fastest, typical);
    this.#reduced = undefined;
    const isFirst = !this.#hasBaseline;
    this.#hasBaseline = true;
    if (isSlowByItself) {
      this.#baselineMs = typical.timeMs;
      this.#hasQueued = false;
      return undefined;
    }
    this.#baselineMs = Math.min(this.#baselineMs, typical.timeMs);
    // The first group began at an idle endpoint, so its loads say little about the limit.
    if (isFirst) return undefined;
    const workMs = this.#workMs;
    // In a standing queue even the fastest request waits, whereas long prompts delay only themselves.
    if (fastest.timeMs - this.#baselineMs <= LONG_WAIT * workMs) return undefined;
    const totalMs = workMs + typical.timeMs - this.#baselineMs;
    const factor = Math.max(MIN_FACTOR, ((1 + TARGET_WAIT) * workMs) / totalMs);
    this.#reduced = { timeMs: typical.timeMs, totalMs, load };
    this.#hasQueued = true;
    return factor * load;
  }

  /** Whether fewer requests in flight have failed to shorten the time, as they would in a queue. */
  #hasNotHelped({ timeMs }: Sample, load: number): boolean {
    const before = this.#reduced;
    if (before === undefined || load >= before.load) return false;
    return before.timeMs - timeMs < MIN_EFFECT * (1 - load / before.load) * before.totalMs;
  }

  /** A queue serves its first requests first, so a late request that did not wait shows that there is none. */
  #overtakes(fastest: Sample, typical: Sample): boolean {
    const workMs = this.#workMs;
    if (fastest.place < TYPICAL || fastest.timeMs - this.#baselineMs > SHORT_WAIT * workMs)
      return false;
    // A short queue empties now and then.
    return !this.#hasQueued || typical.timeMs - fastest.timeMs > CLEAR_LEAD * workMs;
  }
}
