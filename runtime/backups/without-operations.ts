/** A backup has no operations, because a restore would run them at a time that no operator has chosen. */

import type { Cut } from "../../base/api/mesh/cut.ts";
import { decodeItem, isRecord } from "../../operations/agenda/agenda-record.ts";

/** A mesh snapshot without its operations. Their sectors' parts count as handled. Cancellations stay, so that a plan cannot undo them. */
export function withoutOperations({ agenda: all = [], ...rest }: Cut): Cut {
  const agenda = all.filter(isCancellation);
  const cut = agenda.length === 0 ? rest : { ...rest, agenda };
  const { counts, operations } = cut;
  const handled = counts.handled + operations.length;
  const inFlight = counts.inFlight - operations.length;
  return { ...cut, operations: [], gathers: [], counts: { ...counts, handled, inFlight } };
}

function isCancellation(text: string): boolean {
  const item = decodeItem(Buffer.from(text, "base64"));
  return isRecord(item) && item.phase === "cancelled";
}
