import type { Clock } from "../../../api/actor/ports.ts";
import { uncertainCall } from "../../../named/calls/uncertain-call.ts";
import { pauseOn } from "../../../platform/promises.ts";
import type { Scheduler } from "../../../platform/scheduler.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";

/** Polling interval while the server's copy of the journal is incomplete, ms. */
const POLL_MS = 20;

type Endpoint = Pick<NodeEndpoint, "isCopied" | "losses" | "losing" | "lostMs" | "storeFailure">;

/** Whether another node could recover all work so far, and no takeover has undone any since `sinceMs`. */
export function isConfirmed(endpoint: Endpoint, sinceMs: number): boolean {
  return endpoint.losing === 0 && endpoint.lostMs < sinceMs && endpoint.isCopied();
}

/**
 * Returns a function that withholds the result of a named agent's call until another node could recover it. A node
 * that is cut off keeps running its sectors, but that work is void if the others take them over. The function rejects
 * with MESH_CALL_UNCERTAIN if that happens, or once `timeoutMs` have passed. `sinceMs` is when the work began, if
 * that was before the call.
 */
export function callConfirmer(
  endpoint: Endpoint,
  clock: Clock,
  later: Scheduler,
): <T>(result: Promise<T>, timeoutMs: number, sinceMs?: number) => Promise<T> {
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
