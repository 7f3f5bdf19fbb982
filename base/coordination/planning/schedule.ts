/**
 * Planning arithmetic: from per-agent predictions, when enough agents can be READY and with what probability.
 * Everything is linear in the number of agents, because 30,000 are planned at once.
 */
import { share, wholeNumber } from "../primitives/check.ts";

/** Up to this many uncertain agents, the quorum probability is exact, for some ten thousand multiplications. */
const EXACT_AGENTS = 200;
/** It is also exact up to this variance, where the normal approximation is too coarse. */
const EXACT_VARIANCE = 16;
/**
 * Up to that variance, more unexpected outcomes ("surprises") than this have a probability below e⁻⁸⁰. A surprise's
 * probability is at most twice its variance, so at most 32 are expected.
 */
const SURPRISES = 128;
/** Selection sorts ranges up to this length instead of partitioning them. */
const SORTED_RUN = 24;

/**
 * The smallest lead time, in ms, that suffices for ⌈share · agents⌉ of the agents. Reorders `leadsMs`. NaN (an
 * unpredictable agent) counts as never, so the result is Infinity if too few others remain. Returns 0 if no agent is
 * needed. Throws RangeError unless `readyShare` is 0 to 1.
 */
export function leadForShareMs(leadsMs: Float64Array, readyShare: number): number {
  share("readyShare", readyShare);
  const needed = agentsFor(readyShare, leadsMs.length);
  if (needed === 0) return 0;
  for (let i = 0; i < leadsMs.length; i++) {
    if (Number.isNaN(leadsMs[i])) leadsMs[i] = Number.POSITIVE_INFINITY;
  }
  return select(leadsMs, needed - 1);
}

/**
 * The earliest T by which a share of the agents can be READY, in ms of the same clock as `nowMs`. Modifies `leadsMs` as
 * {@link leadForShareMs} does.
 */
export function earliestArrivalMs(
  nowMs: number,
  leadsMs: Float64Array,
  readyShare: number,
): number {
  return nowMs + Math.max(0, leadForShareMs(leadsMs, readyShare));
}

/** How many of `agents` make up a share of them. */
export function agentsFor(readyShare: number, agents: number): number {
  const exact = share("readyShare", readyShare) * agents;
  const nearest = Math.round(exact);
  // 0.07 · 100 is 7.000000000000001 and means 7.
  return Math.abs(exact - nearest) <= 1e-9 * agents ? nearest : Math.ceil(exact);
}

/** The expected number of READY agents, given each one's probability. RangeError if one is outside 0 to 1. */
export function expectedReady(probabilities: ArrayLike<number>): number {
  let sum = 0;
  for (let i = 0; i < probabilities.length; i++) sum += share("probability", probabilities[i]);
  return sum;
}

/**
 * The probability that at least `needed` agents are READY, given their independent probabilities (the Poisson binomial
 * distribution). Exact if at most 200 agents are uncertain or the variance is at most 16. Otherwise it uses the normal
 * approximation with continuity and skewness corrections (Volkova, 1996), accurate to 0.002. Throws RangeError if a
 * probability is outside 0 to 1.
 */
export function quorumProbability(probabilities: ArrayLike<number>, needed: number): number {
  wholeNumber("needed", needed, 0, Number.MAX_SAFE_INTEGER);
  let likely = 0;
  let uncertain = 0;
  let mean = 0;
  let variance = 0;
  let thirdMoment = 0;
  for (let i = 0; i < probabilities.length; i++) {
    const p = share("probability", probabilities[i]);
    if (p > 0.5) likely++;
    if (p > 0 && p < 1) uncertain++;
    mean += p;
    variance += p * (1 - p);
    thirdMoment += p * (1 - p) * (1 - 2 * p);
  }
  if (needed === 0) return 1;
  if (needed > probabilities.length) return 0;
  if (uncertain <= EXACT_AGENTS) return exactAtLeast(probabilities, needed - likely, uncertain);
  if (variance <= EXACT_VARIANCE) return exactAtLeast(probabilities, needed - likely, SURPRISES);
  return normalAtLeast(needed, mean, variance, thirdMoment);
}

/**
 * The probability of a net gain of at least `gain` over the most likely outcome. The gain is the good surprises
 * (unlikely agents that are READY) minus the bad ones. More than `most` of either is treated as impossible.
 */
function exactAtLeast(probabilities: ArrayLike<number>, gain: number, most: number): number {
  const good = surprises(probabilities, most, false);
  const bad = surprises(probabilities, most, true);
  let probability = 0;
  let goodFrom = 0;
  // Iterate from the most bad surprises down, so that the sufficient good counts only grow and are summed once.
  for (let badOnes = most, sufficing = most + 1; badOnes >= 0; badOnes--) {
    while (sufficing > 0 && sufficing - 1 >= gain + badOnes) goodFrom += good[--sufficing];
    probability += bad[badOnes] * goodFrom;
  }
  return Math.min(1, probability);
}

/** Distribution of the number of surprises, 0 to `most`: likely agents that are not READY, or unlikely that are. */
function surprises(
  probabilities: ArrayLike<number>,
  most: number,
  ofLikely: boolean,
): Float64Array {
  const random = new Float64Array(most + 1);
  random[0] = 1;
  let reached = 0;
  for (let i = 0; i < probabilities.length; i++) {
    const p = probabilities[i];
    if (p > 0.5 !== ofLikely || p === 0 || p === 1) continue;
    const surprise = ofLikely ? 1 - p : p;
    // Smaller probabilities are negligible, and arithmetic on denormal numbers is slow.
    if (reached < most && random[reached] > 1e-200) reached++;
    // Iterate downward, so that each element is read before this agent updates it.
    for (let count = reached; count > 0; count--)
      random[count] = random[count] * (1 - surprise) + random[count - 1] * surprise;
    random[0] *= 1 - surprise;
  }
  return random;
}

function normalAtLeast(
  needed: number,
  mean: number,
  variance: number,
  thirdMoment: number,
): number {
  const deviation = Math.sqrt(variance);
  const skewness = thirdMoment / (variance * deviation);
  const x = (needed - 0.5 - mean) / deviation;
  const density = Math.exp((-x * x) / 2) / Math.sqrt(2 * Math.PI);
  const atMost = normalDistribution(x) + (skewness * (1 - x * x) * density) / 6;
  return Math.min(1, Math.max(0, 1 - atMost));
}

/** Φ; Abramowitz and Stegun 26.2.17, good to 7.5e-8. */
function normalDistribution(x: number): number {
  const t = 1 / (1 + 0.231_641_9 * Math.abs(x));
  const density = Math.exp((-x * x) / 2) / Math.sqrt(2 * Math.PI);
  const tail =
    density *
    t *
    (0.319_381_53 +
      t * (-0.356_563_782 + t * (1.781_477_937 + t * (-1.821_255_978 + t * 1.330_274_429))));
  return x >= 0 ? 1 - tail : tail;
}

/** The value at index `place` in sorted order (Hoare's quickselect). Reorders `values`. */
function select(values: Float64Array, place: number): number {
  let from = 0;
  let to = values.length - 1;
  // Fall back to sorting if adversarial input keeps the range from shrinking.
  let rounds = 4 * Math.ceil(Math.log2(values.length + 1));
  while (to - from > SORTED_RUN) {
    if (rounds-- === 0) break;
    const pivot = medianOfThree(values[from], values[(from + to) >> 1], values[to]);
    let low = from;
    let high = to;
    while (low <= high) {
      while (values[low] < pivot) low++;
      while (values[high] > pivot) high--;
      if (low > high) break;
      const value = values[low];
      values[low++] = values[high];
      values[high--] = value;
    }
    if (place <= high) to = high;
    else if (place >= low) from = low;
    else return values[place];
  }
  values.subarray(from, to + 1).sort();
  return values[place];
}

function medianOfThree(a: number, b: number, c: number): number {
  return Math.max(Math.min(a, b), Math.min(Math.max(a, b), c));
}
