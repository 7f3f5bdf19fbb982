import type { Clock } from "../../../../base/api/actor/ports.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { uncertainCall } from "../../../named/calls/uncertain-call.ts";

/** Polling interval while the server's copy of the journal is incomplete, ms. */
const POLL_MS = 20;

/** The fields of `NodeEndpoint` that say whether this node's work counts. */
interface Endpoint {
  isCopied(): boolean;
  storeFailure(): Error | undefined;
  readonly losses: number;
  readonly losing: number;
  readonly lostMs: number;
}

/** See {@link callConfirmer}. Times are in ms, `sinceMs` of the mesh clock. */
export type Confirm = <T>(result: Promise<T>, timeoutMs: number, sinceMs?: number) => Promise<T>;

/** Whether another node could recover all work so far, and no takeover has undone any since `sinceMs`. */
export function isConfirmed(endpoint: Endpoint, sinceMs: number): boolean {
  return endpoint.losing === 0 && endpoint.lostMs < sinceMs && endpoint.isCopied();
}

/**
 * Returns a function that withholds the result of a call or an ask until another node could recover it. A node
 * that is cut off keeps running its sectors, but that work is void if the others take them over. The function rejects
 * with MESH_CALL_UNCERTAIN if that happens, or once `timeoutMs` have passed. `sinceMs` is when the work began, if
 * that was before the call.
 */
export function callConfirmer(endpoint: Endpoint, clock: Clock, later: Scheduler): Confirm {
  return async (result, timeoutMs, sinceMs = Number.POSITIVE_INFINITY) => {
    const { losses } = endpoint;
    const endMs = clock.nowMs() + timeoutMs;
    const value = await result;
    const isVoid = (): boolean => endpoint.losses !== losses || endpoint.lostMs >= sinceMs;
    // Keep waiting while lost sectors are still stopping: a caller that retried before then would only fail again.
    while (endpoint.losing > 0 || !isVoid()) {
      if (isConfirmed(endpoint, sinceMs)) return value;
      if (endpoint.storeFailure() !== undefined)
        throw uncertainCall("the database has lost commits, and this process needs a restart");
      if (clock.nowMs() >= endMs)
        throw uncertainCall("the shared store has not confirmed this node's journal");
      await pauseOn(later, POLL_MS);
    }
    throw uncertainCall("other nodes have taken over from this one");
  };
}
