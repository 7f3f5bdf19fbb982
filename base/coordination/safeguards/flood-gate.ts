/**
 * Load shedding for a thread's sends, against the `denial_of_service` threat. A thread is overloaded when its sends are
 * waiting for capacity. Until then, everything is admitted at any rate and the usual rate is learned. Under overload:
 *
 * - The fuller the thread's backlog, the higher the priority needed, so low priorities are shed first.
 * - At most ten times the usual rate is admitted, and only a share of that per sender or target cluster. Each limit is
 *   a bucket that is refilled every tenth of a second.
 *
 * Priority 3 bypasses this gate, so that control messages always get through. `urgent-share.ts` limits it per agent.
 */

/** Backlog share at which a thread becomes overloaded. Overload ends below half of this. */
const OVERLOADED_AT = 0.25;
/** Backlog shares at which messages of priority 0, 1 and 2 are rejected. */
const FULL_AT = [0.5, 0.875, 0.9375];
/** Multiple of the usual rate that counts as a flood. */
const FACTOR = 10;
/** Floor of the usual rate, in messages per slice. */
const MIN_USUAL = 6_554;
/** Share of the bucket that one sender or one target cluster may use. */
const SHARE = 0.25;
/** Length of a slice, ms. */
const SLICE_MS = 100;
/** Weight of one slice in the usual rate, which adapts within about a minute. */
const LEARNED = 1 / 600;

/** The load shedder of one thread. Allocates nothing after construction. */
export class FloodGate {
  /** Called when a sender exceeds its share, at most once per slice. */
  onCutOff: (sender: number) => void = () => {};
  readonly #leastUsual: number;
  readonly #senders: Int32Array;
  readonly #clusters: Int32Array;
  readonly #agentsPerCluster: number;
  /** The end of the senders counted in this slice. Clearing the others would touch memory that is never used. */
  #sendersEnd = 0;
  #isOverloaded = false;
  #count = 0;
  #baseline: number;
  #nextMs = 0;

  /** `rows` and `clusters` of the topology. */
  constructor(
    rows: number,
    clusters: number,
    agentsPerCluster: number,
    leastUsual: number = MIN_USUAL,
  ) {
    this.#leastUsual = leastUsual;
    this.#senders = new Int32Array(rows);
    // Spawned children, as targets, count as one extra cluster.
    this.#clusters = new Int32Array(clusters + 1);
    this.#agentsPerCluster = agentsPerCluster;
    this.#baseline = leastUsual;
  }

  /** The usual rate, in messages per slice. */
  get usual(): number {
    return this.#baseline;
  }

  get isOverloaded(): boolean {
    return this.#isOverloaded;
  }

  /** Whether to admit a message of priority 0 to 2. `fill` is how full the backlog is, 0 to 1. */
  admits(sender: number, target: number, priority: number, nowMs: number, fill: number): boolean {
    if (nowMs >= this.#nextMs) this.#turn(nowMs);
    this.#count++;
    if (fill >= OVERLOADED_AT) this.#isOverloaded = true;
    return !this.#isOverloaded || this.#shouldAdmit(sender, target, priority, fill);
  }

  /** Counts messages that were sent without asking, because the backlog was empty. */
  countAdmitted(messages: number, nowMs: number): void {
    if (nowMs >= this.#nextMs) this.#turn(nowMs);
    this.#count += messages;
    this.#isOverloaded = false;
  }

  /** Gives the next sender in a row a whole share. */
  forget(sender: number): void {
    if (sender < this.#sendersEnd) this.#senders[sender] = 0;
  }

  #shouldAdmit(sender: number, target: number, priority: number, fill: number): boolean {
    if (fill < OVERLOADED_AT / 2) {
      this.#isOverloaded = false;
      return true;
    }
    if (fill >= FULL_AT[priority]) return false;
    // Background messages get half of the bucket.
    const bucket = this.#baseline * FACTOR * (priority === 0 ? 0.5 : 1);
    const cluster = Math.min(
      Math.floor(target / this.#agentsPerCluster),
      this.#clusters.length - 1,
    );
    if (this.#count > bucket) return false;
    const most = Math.floor(bucket * SHARE);
    this.#sendersEnd = Math.max(this.#sendersEnd, sender + 1);
    // External senders cannot be told apart, so they have no per-sender limit.
    if (sender >= 0 && ++this.#senders[sender] > most) {
      if (this.#senders[sender] === most + 1) this.onCutOff(sender);
      return false;
    }
    return ++this.#clusters[cluster] <= most;
  }

  #turn(nowMs: number): void {
    if (!this.#isOverloaded && this.#nextMs > 0) {
      // Count the slices that the thread slept through as having no sends.
      const slices = Math.min(600, 1 + Math.floor((nowMs - this.#nextMs) / SLICE_MS));
      const mean = this.#count / slices;
      const learned = 1 - (1 - LEARNED) ** slices;
      this.#baseline += (mean - this.#baseline) * learned;
      this.#baseline = Math.max(this.#leastUsual, this.#baseline);
    } else if (this.#isOverloaded) {
      this.#senders.fill(0, 0, this.#sendersEnd);
      this.#sendersEnd = 0;
      this.#clusters.fill(0);
    }
    this.#count = 0;
    this.#nextMs = nowMs + SLICE_MS;
  }
}
