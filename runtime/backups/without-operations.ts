/** A backup has no operations, because a restore would run them at a time that no operator has chosen. */

import type { Cut } from "../../api/mesh/cut.ts";

/** A mesh snapshot without its operations. Their sectors' parts count as handled. */
export function withoutOperations({ agenda: _, ...cut }: Cut): Cut {
  const { counts, operations } = cut;
  const handled = counts.handled + operations.length;
  const inFlight = counts.inFlight - operations.length;
  return { ...cut, operations: [], gathers: [], counts: { ...counts, handled, inFlight } };
}
