/** A backup has no operations, because a restore would run them at a time that no operator has chosen. */

import { type OperationFacts, operationIdOf } from "../../actors/sending/shared-payloads.ts";
import type { Verb } from "../../api/actor/message.ts";
import type { Cut } from "../../api/mesh/cut.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";

/** An operation that waited or ran when a backup of version 0.9.0 or earlier was taken. */
export interface DroppedOperation {
  readonly id: string;
  readonly verb: Verb;
  /** Its T, ms since the epoch; null if it had none. */
  readonly arrivalMs: number | null;
}

/** A mesh snapshot without its operations. Their sectors' parts count as handled. */
export function withoutOperations({ agenda: _, ...cut }: Cut): Cut {
  const { counts, operations } = cut;
  const handled = counts.handled + operations.length;
  const inFlight = counts.inFlight - operations.length;
  return { ...cut, operations: [], gathers: [], counts: { ...counts, handled, inFlight } };
}

/** The operations of a mesh snapshot. */
export function operationsOf({ gathers, shapes, wallOffsetMs = 0 }: Cut): DroppedOperation[] {
  const codec = PayloadCodec.ofShapes(shapes, { mode: "forward" });
  return gathers.map(({ payload, arrivalMs }) => {
    const [, facts] = codec.decodeBytes(payload) as [unknown, OperationFacts];
    const dateMs = arrivalMs === 0 ? null : Math.round(arrivalMs + wallOffsetMs);
    return { id: operationIdOf(facts), verb: facts.verb, arrivalMs: dateMs };
  });
}
