/** The line `dead letters` of `health`. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { type CheckLine, checkLine } from "../terminal/check-line.ts";
import { formatCount, formatNumber } from "../terminal/format.ts";

/** Empty until failed calls are so many that they have moved to the store, or have reached their limit. */
export function fullLetterLines({
  deadLetters,
}: Mesh): readonly CheckLine<"attention" | "critical">[] {
  const { count, inStore, isFull } = deadLetters.summary().failedCalls;
  const calls = formatCount(count, "failed call");
  if (isFull) {
    const found = `full with ${calls}: their agents refuse one-way calls until you replay or discard some`;
    return [checkLine("dead letters", "critical", found, "dead-letters")];
  }
  if (inStore === 0) return [];
  const found = `${calls}, of which ${formatNumber(inStore)} have moved to the store`;
  return [checkLine("dead letters", "attention", found, "dead-letters")];
}
