/**
 * What the journal keeps of a dead letter whose call is in the store: `[agent, HEADER_VERB, header, action]`. The header
 * names the call as a call names its large arguments, so that backups, takeovers and `destroy` treat both alike.
 */

import type { Call } from "../../base/api/named/call.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { HEADER_VERB } from "../thread/names.ts";

/** The fields of a call's or a stub's header that a dead letter shows or needs. */
export interface LetterHeader {
  readonly run?: string;
  readonly signalRun?: string;
  readonly storedArguments?: string;
  /** Only in a stub: the store has the whole call, of this many bytes, instead of its arguments. */
  readonly offloadedBytes?: number;
}

/** Empty for a message without a header, or whose header is only its caller's address. */
export function letterHeaderOf(message: unknown): LetterHeader {
  const header = Array.isArray(message) && message[1] === HEADER_VERB ? message[2] : undefined;
  return typeof header === "object" && header !== null ? header : {};
}

/** The stub of `call`, which the store has under `id`. */
export function stubOf(call: Call, id: string, offloadedBytes: number): Call {
  const { run, signalRun } = letterHeaderOf(call);
  const header = { ...defined({ run, signalRun }), storedArguments: id, offloadedBytes };
  return [call[0], HEADER_VERB, header, call[1] === HEADER_VERB ? call[3] : call[1]];
}
