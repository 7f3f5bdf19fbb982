/** Backups whose snapshots still have operations. A restore drops them, and lists them for the operator. */

import { type OperationFacts, operationIdOf } from "../../actors/sending/shared-payloads.ts";
import type { Verb } from "../../base/api/actor/message.ts";
import type { Cut } from "../../base/api/mesh/cut.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";

/** An operation that waited or ran when the backup was taken. */
export interface DroppedOperation {
  readonly id: string;
  readonly verb: Verb;
  /** Its T, ms since the epoch; null if it had none. */
  readonly arrivalMs: number | null;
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
