// Synthetic latency series for the two classes without a shipped trace: serverless functions (from fitted quantiles)
// and people (from an assumed distribution). Samples are deterministic, so the same mesh replays the same waits. They
// are also independent, so they lack the runs of slow samples that measured traces have.
import type { ImpedanceClass } from "../../base/coordination/topology/impedance-class.ts";
import { QUANTILE_LEVELS, SERVERLESS_STREAMS } from "./serverless-table.ts";
import { NOTHING, type Series } from "./trace-file.ts";

/**
 * Human response time: lognormal around a per-person median, with the medians lognormal around ten minutes. Overall, a
 * quarter of answers take under 4 minutes and one in twenty over 100 minutes. This is an assumption (people take
 * seconds to hours), not a fit to data. Working hours are not modelled.
 */
export const HUMAN_RESPONSE = {
  medianMs: 600_000,
  betweenPeopleSigma: 1,
  withinPersonSigma: 1,
  minMs: 5_000,
  maxMs: 28_800_000,
} as const;

/** Samples per synthetic series, enough for the slowest 1% to occur twice before the series repeats. */
export const DRAWN_SAMPLES = 256;
const PEOPLE = 64;

/** A deterministic pseudo-random integer below 2^32. */
export function hash32(value: number, salt: number): number {
  return mixBits(mixBits(salt) ^ Math.imul(value + 1, 0x9e3779b1));
}

/** A 32-bit bijection in which each input bit flips about half of the output bits. */
function mixBits(bits: number): number {
  let mixed = bits ^ (bits >>> 16);
  mixed = Math.imul(mixed, 0x21f0aaad);
  mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a2d97);
  return (mixed ^ (mixed >>> 15)) >>> 0;
}

/** One series for each fitted serverless function. */
export function drawServerless(): readonly Series[] {
  return SERVERLESS_STREAMS.map((stream, index) => {
    const drawn = drawQuantiles(QUANTILE_LEVELS, stream.quantilesMs, DRAWN_SAMPLES, index);
    return processingSeries(stream.name, "CLASS_B_SERVERLESS", drawn);
  });
}

/** One series per simulated person, following {@link HUMAN_RESPONSE}. */
export function drawPeople(): readonly Series[] {
  const { medianMs, betweenPeopleSigma, withinPersonSigma, minMs, maxMs } = HUMAN_RESPONSE;
  return Array.from({ length: PEOPLE }, (_, person) => {
    const drawn = Float32Array.from({ length: DRAWN_SAMPLES }, (_, sample) => {
      const own = betweenPeopleSigma * normal(person, 0);
      const wait = medianMs * Math.exp(own + withinPersonSigma * normal(sample, person + 1));
      return Math.min(maxMs, Math.max(minMs, wait));
    });
    return processingSeries(`person-${person + 1}`, "CLASS_F_HUMAN", drawn);
  });
}

/**
 * Returns `count` shuffled values whose quantiles at `levels` are `quantiles`, interpolated linearly. Sampling is
 * stratified, one value per equal slice of probability, so the tails are always represented.
 */
export function drawQuantiles(
  levels: readonly number[],
  quantiles: readonly number[],
  count: number,
  salt: number,
): Float32Array {
  const drawn = new Float32Array(count);
  let above = 1;
  for (let slice = 0; slice < count; slice++) {
    const level = (slice + 0.5) / count;
    while (levels[above] < level) above++;
    const share = (level - levels[above - 1]) / (levels[above] - levels[above - 1]);
    drawn[slice] = quantiles[above - 1] + share * (quantiles[above] - quantiles[above - 1]);
  }
  return shuffle(drawn, salt);
}

function shuffle(values: Float32Array, salt: number): Float32Array {
  for (let last = values.length - 1; last > 0; last--) {
    const other = hash32(last, salt) % (last + 1);
    const value = values[last];
    values[last] = values[other];
    values[other] = value;
  }
  return values;
}

/** A deterministic standard normal value (Box-Muller). */
function normal(value: number, salt: number): number {
  // Never 0, whose logarithm is infinite.
  const radius = Math.sqrt(-2 * Math.log((hash32(2 * value, salt) + 1) / 2 ** 32));
  return radius * Math.cos((2 * Math.PI * hash32(2 * value + 1, salt)) / 2 ** 32);
}

function processingSeries(
  name: string,
  impedanceClass: ImpedanceClass,
  processingMs: Float32Array,
): Series {
  return { name, impedanceClass, rttMs: NOTHING, processingMs, weight: NOTHING, queue: NOTHING };
}
