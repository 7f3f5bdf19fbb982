/** The prototype's model of load for one class: tables of cost and spread by queue length and by weight. */

const LAST_QUEUE = 15;
const WEIGHT_KNOTS = 33;

interface Knot {
  /** In multiples of the agent's mean delay. */
  cost: number;
  spread: number;
  seen: number;
}

/** `lnWeight` is relative to the agent's usual weight, and undefined for a message without one. */
export class LoadTables {
  readonly #queues = Array.from({ length: LAST_QUEUE + 1 }, (_, queued) => knot(queued));
  readonly #weights = Array.from({ length: WEIGHT_KNOTS }, () => knot(0));
  /** Discounted error with the tables, minus that without them. */
  #regret = 0;

  get isUseful(): boolean {
    return this.#regret <= 0;
  }

  cost(queued: number, lnWeight: number | undefined): number {
    const waiting = this.#queue(queued).cost * Math.max(1, queued / LAST_QUEUE);
    if (lnWeight === undefined) return waiting;
    const [low, high, share] = this.#around(lnWeight);
    return waiting + low.cost + share * (high.cost - low.cost);
  }

  spread(queued: number, lnWeight: number | undefined): number {
    const ofWeight = lnWeight === undefined ? 1 : this.#around(lnWeight)[0].spread;
    return this.#queue(queued).spread * ofWeight;
  }

  /** Learns from a message that took `excessMs` longer than the agent's centre. */
  observe(
    queued: number,
    lnWeight: number | undefined,
    excessMs: number,
    meanMs: number,
    scaleMs: number,
  ): void {
    const error = excessMs - meanMs * this.cost(queued, lnWeight);
    const capped = (ms: number): number => Math.min(Math.abs(ms), 8 * scaleMs + 1);
    this.#regret = 0.998 * this.#regret + (capped(error) - capped(excessMs)) / (scaleMs + 0.001);
    /** Moves a knot's spread, and returns the step for its cost. */
    const learn = (at: Knot, leastSpread: number): number => {
      const others = this.spread(queued, lnWeight) / at.spread;
      const distance = Math.min(12, Math.abs(error) / others / scaleMs);
      at.seen++;
      const moved = at.spread + (distance - at.spread) * Math.max(0.01, 1 / (at.seen + 4));
      at.spread = Math.max(leastSpread, moved);
      const rate = Math.max(0.02, 0.5 / Math.sqrt(at.seen));
      return (error > 0 ? 0.5 : -0.5) * rate * Math.max(0.2, scaleMs / meanMs);
    };
    if (queued >= 1) this.#queue(queued).cost += learn(this.#queue(queued), 0.3);
    if (lnWeight === undefined) return;
    const [low, high, share] = this.#around(lnWeight);
    const step = learn(low, 0.2);
    low.cost += step * (1 - share);
    high.cost += step * share;
  }

  #queue(queued: number): Knot {
    return this.#queues[Math.min(LAST_QUEUE, Math.floor(queued))];
  }

  #around(lnWeight: number): [low: Knot, high: Knot, share: number] {
    const position = Math.max(0, Math.min(WEIGHT_KNOTS - 1.001, 16 + 4 * lnWeight));
    const below = Math.floor(position);
    return [this.#weights[below], this.#weights[below + 1], position - below];
  }
}

function knot(cost: number): Knot {
  return { cost, spread: 1, seen: 0 };
}
