import type { OperationFacts, SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { SKIP_MARKS } from "../../base/coordination/routing/routes.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** The routes of all traffic, as a capability bit. */
const ANY_CAPABILITY = -1;

/** The capability bits whose routes apply to an operation: those that it requires or selects. */
export function routeBitsOf({ plan }: ThreadContext, facts: OperationFacts | undefined): number[] {
  const names = [...(facts?.requiresCapabilities ?? []), ...(facts?.request?.capabilities ?? [])];
  return [ANY_CAPABILITY, ...names.map((name) => plan.capabilities.indexOf(name))];
}

/** Whether the routes keep a part's message from an agent at its send. A device was told T at the call, so its send is over. */
export function isShutAtSend(
  thread: ThreadContext,
  payloads: SharedPayloads,
  part: SectorOperation,
  agent: number,
  isDevice: boolean,
): boolean {
  const { routes, custody } = thread.view;
  // Main has applied the routes, so only a breaker that has opened or keys that were revoked since then count.
  if (isDevice || !part.has(OperationFlag.ROUTED_AT_SEND))
    return part.priority < 3 && (routes.marks[agent] & SKIP_MARKS) !== 0;
  if (routes.isClear) return false;
  // The agents' turns report a payload that is corrupted or gone.
  part.routeBits ??= routeBitsOf(
    thread,
    attempt(() => payloads.factsAt(custody.words, part.slot + SLOT_FRAME)),
  );
  return !part.routeBits.every((bit) => routes.isRoutable(agent, bit));
}
