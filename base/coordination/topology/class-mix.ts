/**
 * Assigns an impedance class to each agent. Counts are exact for any total (largest remainder method). Classes are
 * assigned cluster by cluster, so that each cluster has agents of similar impedance as far as the counts allow, while
 * every sector gets the full mix. Sectors are visited in rounds with a golden-ratio stride, which spreads a partial
 * round over the whole mesh.
 */

import { ArgumentError } from "../primitives/check.ts";
import { IMPEDANCE_CLASSES, type ImpedanceClass } from "./impedance-class.ts";

/** Relative shares of the classes, in any unit. An omitted class gets no agents. */
export type ClassShares = Readonly<Partial<Record<ImpedanceClass, number>>>;

/**
 * Agent counts by class index, summing to `total`. Each share is rounded down, and the rest goes to the largest
 * remainders (the lower class on a tie). Throws RangeError for a negative or non-finite share, an unknown class, or
 * shares that are all 0.
 */
export function classCounts(total: number, shares?: ClassShares): number[] {
  const weights = IMPEDANCE_CLASSES.map((entry) =>
    shares ? (shares[entry.name] ?? 0) : entry.allocation,
  );
  if (shares) checkShares(shares);
  const sum = weights.reduce((left, right) => left + right, 0);
  if (!(sum > 0 && sum < Infinity)) {
    throw new ArgumentError("classes", "shares with a positive finite sum", `a sum of ${sum}`);
  }
  // Multiply before dividing, so that integer shares have exact remainders and exact ties.
  const remainders = weights.map((weight) => (weight * total) % sum);
  const counts = weights.map((weight, index) =>
    Math.round((weight * total - remainders[index]) / sum),
  );
  const byRemainder = [...remainders.keys()].sort(
    (left, right) => remainders[right] - remainders[left] || left - right,
  );
  let missing = total - counts.reduce((left, right) => left + right, 0);
  for (let next = 0; missing > 0; next++, missing--) counts[byRemainder[next]]++;
  return counts;
}

/**
 * Class index of every agent in index order. Every sector gets its first cluster before any gets its
 * second, so two sectors never differ by more than one cluster of a class.
 */
export function assignClasses(
  sectors: number,
  clustersPerSector: number,
  agentsPerCluster: number,
  counts: readonly number[],
): Uint8Array {
  const classOf = new Uint8Array(sectors * clustersPerSector * agentsPerCluster);
  const stride = goldenStride(sectors);
  let assigned = 0;
  let current = 0;
  let until = counts[0];
  for (let step = 0; step < sectors * clustersPerSector; step++) {
    const sector = (step * stride) % sectors;
    const from = (sector * clustersPerSector + Math.floor(step / sectors)) * agentsPerCluster;
    for (let agent = 0; agent < agentsPerCluster; agent++, assigned++) {
      while (assigned >= until) until += counts[++current];
      classOf[from + agent] = current;
    }
  }
  return classOf;
}

/** The stride nearest to `count` / φ that visits all `count` positions before repeating. */
function goldenStride(count: number): number {
  const ideal = Math.max(1, Math.round(count * 0.618_033_988_749_895));
  for (let away = 0; ; away++) {
    if (greatestCommonDivisor(ideal + away, count) === 1) return ideal + away;
    if (ideal > away && greatestCommonDivisor(ideal - away, count) === 1) return ideal - away;
  }
}

function greatestCommonDivisor(left: number, right: number): number {
  return right === 0 ? left : greatestCommonDivisor(right, left % right);
}

function checkShares(shares: ClassShares): void {
  for (const [name, share] of Object.entries(shares)) {
    if (!IMPEDANCE_CLASSES.some((entry) => entry.name === name)) {
      const names = IMPEDANCE_CLASSES.map((entry) => entry.name).join(", ");
      throw new ArgumentError("classes", `names among ${names}`, name, JSON.stringify(name));
    }
    if (!(share >= 0 && share < Infinity)) {
      throw new ArgumentError(`classes.${name}`, "a share from 0 up", share);
    }
  }
}
