import { seededRandom } from "../../base/platform/clock.ts";

const LAYERS = 9;

/**
 * The keys of chains that share agents. An agent calls only agents of the next layer, so no more than eight calls await
 * each other, even through a busy agent.
 */
export function layeredChains(count: number, width: number, seed: number): string[][] {
  const random = seededRandom(seed);
  const below = (end: number): number => Math.floor(random.next() * end);
  return Array.from({ length: count }, () =>
    Array.from({ length: LAYERS }, (_, layer) => `${layer}.${below(width)}`).slice(
      below(LAYERS - 1),
    ),
  );
}
