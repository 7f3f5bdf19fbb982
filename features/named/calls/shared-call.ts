import { actionOf, agentOf, argumentsOf, type Call } from "../../../base/api/named/call.ts";
import { type CallHeader, fieldsOf } from "./call-header.ts";
import { Verb } from "./protocol.ts";

/** An operation's payload, taken apart once for all agents of the thread. */
export interface SharedCall {
  readonly payload: Call;
  /** By sector: when the operation listed the sector's agents, ms; undefined if the operation made no list. */
  readonly listedMs: readonly number[] | undefined;
  readonly header: CallHeader | undefined;
  /** The payload as a plain call. Its name may be just the kind. */
  readonly call: Call;
  readonly action: string;
  readonly args: readonly unknown[];
  /** Whether the arguments are too large for the payload, and have to be read from the store. */
  readonly hasStoredArguments: boolean;
}

/** Takes a payload apart. The arrays are copied because the payload is frozen, and V8 reads frozen arrays slowly. */
export function sharedCall(payload: Call): SharedCall {
  const isListed = actionOf(payload) === Verb.LISTED;
  const [action, ...args] = payload.slice(isListed ? 3 : 1) as [string, ...unknown[]];
  const listedMs = isListed ? [...(payload[2] as number[])] : undefined;
  const header =
    typeof listedMs?.at(-1) === "number" ? undefined : (listedMs?.pop() as unknown as CallHeader);
  const call: Call = [agentOf(payload), action, ...args];
  const hasStoredArguments = fieldsOf(header).storedArguments !== undefined;
  // `argumentsOf` slices, which gives V8 the same array type for any arguments, so code optimized during warm-up stays
  // valid.
  return { payload, listedMs, header, call, action, args: argumentsOf(call), hasStoredArguments };
}
