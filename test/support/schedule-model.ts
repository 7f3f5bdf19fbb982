// The rules of docs/schedules.md for one schedule, written without the mesh's code. All times are ms since the epoch.

/** One release's schedule. `next` returns its first T after a time. */
export interface Release {
  readonly payload: string;
  readonly windowMs?: number;
  next(afterMs: number): number;
}

type Sent = { at: number; gap: number; payload: string; windowEnd: number };

export class ScheduleModel {
  /** What the agents act on, as "T payload". */
  readonly acts: string[] = [];
  /** The events, as "T ran", "T missed", "T cancelled" or "T uncertain". */
  readonly ends: string[] = [];
  lapses = 0;
  /** The gap of each cancelled T. */
  cancelled = new Map<number, number>();
  #release: Release | undefined;
  #last: number | undefined;
  /** The place in `ends` at which the schedule was declared or restored. */
  #firstEnd = 0;
  #promise: { at: number; gap: number } | undefined;
  /** The occurrence that the agents had been sent when the orchestrator ended. */
  #sent: Sent | undefined;
  readonly #hasNodes: boolean;

  constructor({ hasNodes = false } = {}) {
    this.#hasNodes = hasNodes;
  }

  /** The first T that is not cancelled; undefined if there is no schedule. */
  get next(): number | undefined {
    return this.#promise && this.#uncancelledFrom(this.#promise.at);
  }

  #uncancelledFrom(at: number): number {
    return this.cancelled.has(at) ? this.#uncancelledFrom(this.#release.next(at)) : at;
  }

  #gapOf = (at: number) => this.#release.next(at) - at;

  #windowEnd(at: number): number {
    const { windowMs = Infinity, next } = this.#release;
    return Math.min(at + windowMs, this.#uncancelledFrom(next(at)));
  }

  #promiseAfter(last: number, at = this.#release.next(last)): void {
    this.#last = last;
    this.#promise = { at, gap: this.#gapOf(at) };
  }

  #twinOf(at: number, gap: number, from = this.#last): number | undefined {
    const times = [this.#release.next(from)];
    while (times.at(-1) < at) times.push(this.#release.next(times.at(-1)));
    const [nearest] = times.toSorted((a, b) => Math.abs(a - at) - Math.abs(b - at));
    return Math.abs(nearest - at) < gap / 2 ? nearest : undefined;
  }

  #runOrMiss(at: number, payload: string, windowEnd: number, now: number): void {
    if (now < windowEnd) this.acts.push(`${at} ${payload}`);
    this.ends.push(`${at} ${now < windowEnd ? "ran" : "missed"}`);
  }

  /** The mesh can act from `from` to `to`. */
  pass(from: number, to: number): void {
    while (this.#promise?.at <= to) {
      const { at } = this.#promise;
      if (!this.cancelled.delete(at))
        this.#runOrMiss(at, this.#release.payload, this.#windowEnd(at), Math.max(from, at));
      this.#promiseAfter(at);
    }
  }

  cancel(at: number): void {
    this.cancelled.set(at, this.#gapOf(at));
    this.ends.push(`${at} cancelled`);
  }

  /** The orchestrator ends. It had sent the next occurrence if that is not after `sentUntil`. */
  end(sentUntil = -Infinity): void {
    const at = this.next;
    const sent = at <= sentUntil && {
      at,
      gap: this.#gapOf(at),
      payload: this.#release.payload,
      windowEnd: this.#windowEnd(at),
    };
    this.#sent = sent || undefined;
  }

  /** A backup keeps only cancellations. */
  restore(cancelled: Map<number, number>): void {
    this.#last = this.#promise = this.#sent = undefined;
    this.cancelled = new Map(cancelled);
    this.#firstEnd = this.ends.length;
  }

  /** A new orchestrator begins. Without a `release`, it does not declare the schedule. */
  begin(release: Release | undefined, now: number): void {
    const sent = this.#sent?.at <= now ? this.#sent : undefined;
    this.#sent = undefined;
    this.#release = release;
    if (release === undefined) this.#remove(sent, now);
    else this.#adopt(release, sent, now);
  }

  #adopt(release: Release, sent: Sent | undefined, now: number): void {
    if (sent !== undefined) {
      this.#runOrMiss(sent.at, sent.payload, sent.windowEnd, now);
      this.#last = sent.at;
      this.#promise = { at: sent.at + sent.gap, gap: sent.gap };
    }
    const last = this.#last ?? now;
    const { at, gap } = this.#promise ?? { at: Infinity, gap: 0 };
    const nearest = gap === 0 ? undefined : this.#twinOf(at, gap, last);
    const twin = Math.abs(nearest - at) < nearest - last ? nearest : undefined;
    const isOverdue = at <= now;
    const hasPassed = !isOverdue && release.next(last) <= now;
    if (isOverdue) this.#promiseAfter(twin === undefined ? at : last, twin);
    else this.#promiseAfter(hasPassed ? now : last);
    const isNew = this.ends.slice(this.#firstEnd).every((end) => end.endsWith("cancelled"));
    const movedTo = isNew && gap > 0 ? this.#twinOf(at, gap, Math.min(last, at - gap / 2)) : twin;
    const isMiss = isOverdue ? twin === undefined : movedTo <= now;
    if (isMiss && !this.cancelled.has(at)) this.ends.push(`${at} missed`);
    const moved = [...this.cancelled].filter(
      ([at, gap]) => at > last && !(this.#twinOf(at, gap, last) <= this.#last),
    );
    const twins = moved.map(([at, gap]) => [at, gap, this.#twinOf(at, gap)]);
    this.lapses += twins.filter(([, , twin]) => twin === undefined).length;
    const kept = twins.filter(([, , twin]) => twin !== undefined);
    this.cancelled = new Map(
      kept.map(([at, gap, twin]) => [twin, twin === at ? gap : this.#gapOf(twin)]),
    );
  }

  #remove(sent: Sent | undefined, now: number): void {
    const promised = this.#promise?.at;
    const due =
      sent?.at ?? (promised <= now && !this.cancelled.has(promised) ? promised : undefined);
    // Several nodes cannot tell whether the others were down at T too.
    const outcome = this.#hasNodes && sent !== undefined ? "uncertain" : "cancelled";
    if (due !== undefined) this.ends.push(`${due} ${outcome}`);
    this.lapses += [...this.cancelled.keys()].filter((at) => at > (this.#last ?? now)).length;
    this.restore(new Map());
  }
}
