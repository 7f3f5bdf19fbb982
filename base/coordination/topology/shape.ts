/** Picks sectors, clusters and agents for a total number of agents. */
import { ArgumentError, wholeNumber } from "../primitives/check.ts";

/** The three factors of a mesh's size. */
export interface Shape {
  readonly sectors: number;
  readonly clustersPerSector: number;
  readonly agentsPerCluster: number;
}

/** Factors that are given; the others are picked. */
export type FixedShape = { readonly [Factor in keyof Shape]?: number | undefined };

/** The default mesh, whose proportions other sizes follow. */
export const DEFAULT_SHAPE: Shape = { sectors: 100, clustersPerSector: 10, agentsPerCluster: 30 };
/** The largest value of each factor. */
export const MAX_SHAPE: Shape = {
  sectors: 65_536,
  clustersPerSector: 65_536,
  agentsPerCluster: 1_000,
};
/** Most agent slots. One process has no use for more, and the limit keeps every index a small integer. */
export const MAX_AGENTS = 10_000_000;

const FACTORS = ["sectors", "clustersPerSector", "agentsPerCluster"] as const;
const DEFAULT_TOTAL = 30_000;

/**
 * The shape of exactly `total` agents that is closest to the default proportions. It depends on nothing but its
 * arguments, and must not change between versions: stored data fits one shape only. RangeError when there is none.
 */
export function shapeFor(total: number, fixed: FixedShape = {}): Shape {
  wholeNumber("total", total, 1, MAX_AGENTS);
  const given = FACTORS.filter((factor) => fixed[factor] !== undefined);
  let product = 1;
  for (const factor of given)
    product *= wholeNumber(factor, fixed[factor] as number, 1, MAX_SHAPE[factor]);
  const shape = bestShape(total, fixed);
  if (shape !== undefined) return shape;
  const factors = given.map((factor) => `${factor} ${fixed[factor]}`).join(" × ");
  let expected = `a product of at most ${FACTORS.map((factor) => MAX_SHAPE[factor]).join(" × ")}, such as ${Math.round(total / 1000) * 1000}`;
  if (given.length === FACTORS.length) expected = `${product} (${factors})`;
  else if (given.length > 0)
    expected = `a multiple of ${product} (${factors}) within the limits of the other factors`;
  throw new ArgumentError("total", expected, total);
}

function bestShape(total: number, fixed: FixedShape): Shape | undefined {
  const scale = Math.log(total) / Math.log(DEFAULT_TOTAL);
  let best: Shape | undefined;
  let leastDistance = Number.POSITIVE_INFINITY;
  for (const sectors of divisorsOf(total)) {
    for (const clustersPerSector of divisorsOf(total / sectors)) {
      const shape = {
        sectors,
        clustersPerSector,
        agentsPerCluster: total / sectors / clustersPerSector,
      };
      let distance = 0;
      for (const factor of FACTORS) {
        const value = shape[factor];
        const fits = value <= MAX_SHAPE[factor] && value === (fixed[factor] ?? value);
        distance += fits
          ? (Math.log(value) - scale * Math.log(DEFAULT_SHAPE[factor])) ** 2
          : Number.POSITIVE_INFINITY;
      }
      if (distance < leastDistance) [best, leastDistance] = [shape, distance];
    }
  }
  return best;
}

function divisorsOf(number: number): number[] {
  const divisors: number[] = [];
  for (let small = 1; small * small <= number; small++)
    if (number % small === 0) divisors.push(small, number / small);
  return divisors;
}
