/** Recognizes the action that an operation's payload calls at named agents. */

import type { NameTable } from "../../actors/thread/name-table.ts";
import { hashOf } from "../../actors/thread/names.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import type { KindOutline } from "../../base/api/named/named-agents.ts";

/** An action that is run at T. */
export interface TimedAction {
  /** Identifies the kind and the action in `ActionEstimates`. */
  readonly key: number;
  /** Whether anything of it runs before T: a `prepare`, or the exchange with a device. */
  readonly prepares: boolean;
}

/** The kinds do not change while a mesh runs, and parsing them takes longer than planning a small operation. */
const outlines = new WeakMap<NameTable, readonly KindOutline[]>();

/** The action of a call (`features/named/calls/calls.ts`), which is its first string after the name; undefined for other payloads. */
export function timedActionOf(
  names: NameTable | undefined,
  payload: unknown,
): TimedAction | undefined {
  if (names === undefined || !Array.isArray(payload) || typeof payload[0] !== "string")
    return undefined;
  if (!outlines.get(names)?.length) outlines.set(names, names.outline);
  const kind = outlines.get(names)?.find(({ name }) => name === kindOfName(payload[0]));
  const action = payload.find((item, at) => at > 0 && typeof item === "string");
  if (kind === undefined || action === undefined) return undefined;
  return {
    key: hashOf(`${kind.name}.${action}`) || 1,
    prepares: kind.remote === true || kind.actions[action]?.prepares === true,
  };
}
